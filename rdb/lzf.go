package rdb

// LZF, as LibLZF writes it. Compressed data are a sequence of
//
//	000LLLLL, then L+1 bytes               those bytes
//	LLLooooo oooooooo                      L+2 bytes (L < 7) that came o+1 bytes before
//	111ooooo LLLLLLLL oooooooo             L+9 bytes that came o+1 bytes before
const (
	lzfLiteralMax = 32
	lzfOffsetMax  = 8192
	lzfMatchMax   = 264 // the longest copy

	lzfTableBits = 16
)

// lzfMin is the shortest string that is compressed, and lzfGain the bytes that must be saved. Both
// are Redis'.
const (
	lzfMin  = 21
	lzfGain = 4
)

// lzfCompressor compresses. Its table serves all strings and is not cleared between them. Positions
// in the table grow by the length of each string, so those at or below basePosition belong to
// earlier strings.
type lzfCompressor struct {
	hashTable    []uint32
	basePosition uint32
	out          []byte
}

// compress returns the compressed form of in, or nil if that saves fewer than lzfGain bytes. The
// slice is valid until the next call. The result equals LibLZF's, byte for byte: compress never
// refers to the first byte, looks for a match of three bytes only at the last position with the
// same hash, and ends a match where LibLZF does.
func (c *lzfCompressor) compress(in []byte) []byte {
	if len(in) < lzfMin || uint64(len(in)) >= 1<<31 {
		return nil
	}
	if c.hashTable == nil {
		c.hashTable = make([]uint32, 1<<lzfTableBits)
	}
	if c.basePosition > 1<<32-1-uint32(len(in)) {
		clear(c.hashTable)
		c.basePosition = 0
	}
	base := c.basePosition
	c.basePosition += uint32(len(in))

	end := len(in) - lzfGain
	if cap(c.out) < end+lzfLiteralMax {
		c.out = make([]byte, end+lzfLiteralMax)
	}
	out := c.out[:cap(c.out)]
	at, run, pos := 1, 0, 0 // run is the length of the literal before at; its count goes to at-run-1
	for pos < len(in)-2 {
		slot := &c.hashTable[lzfHash(in[pos:])]
		ref := int(*slot) - int(base)
		*slot = base + uint32(pos)
		if ref > 0 && ref < pos && pos-ref <= lzfOffsetMax && in[ref] == in[pos] && in[ref+1] == in[pos+1] && in[ref+2] == in[pos+2] {
			if run == 0 {
				at--
			} else {
				out[at-run-1] = byte(run - 1)
			}
			if at+4 >= end {
				return nil
			}
			n := lzfMatch(in, ref, pos)
			at = lzfCopy(out, at, pos-ref-1, n)
			at++
			run = 0
			pos += n
			if pos >= len(in)-2 {
				break
			}
			for p := pos - 2; p < pos; p++ {
				c.hashTable[lzfHash(in[p:])] = base + uint32(p)
			}
			continue
		}
		if at >= end {
			return nil
		}
		at, run, pos = lzfLiteral(out, in, at, run, pos)
	}
	if at+3 > end {
		return nil
	}
	for pos < len(in) {
		at, run, pos = lzfLiteral(out, in, at, run, pos)
	}
	if run == 0 {
		at--
	} else {
		out[at-run-1] = byte(run - 1)
	}
	return out[:at]
}

func lzfHash(b []byte) uint32 {
	h := uint32(b[0])<<16 | uint32(b[1])<<8 | uint32(b[2])
	return (h>>(24-lzfTableBits) - h*5) & (1<<lzfTableBits - 1)
}

// lzfLiteral adds one byte to the literal, and begins another when it is full.
func lzfLiteral(out, in []byte, at, run, pos int) (int, int, int) {
	out[at] = in[pos]
	at++
	run++
	pos++
	if run == lzfLiteralMax {
		out[at-run-1] = byte(run - 1)
		at, run = at+1, 0
	}
	return at, run, pos
}

// lzfMatch returns the length of the match between ref and pos, whose first three bytes are equal.
// Like LibLZF it stops two bytes before the end of the input; only the loop over the first bytes,
// which LibLZF unrolls, may go further.
func lzfMatch(in []byte, ref, pos int) int {
	limit := min(len(in)-pos-2, lzfMatchMax)
	n := 3
	if limit > 16 {
		for ; n <= 18; n++ {
			if in[ref+n] != in[pos+n] {
				return n
			}
		}
	}
	if n < limit && string(in[ref+n:ref+limit]) == string(in[pos+n:pos+limit]) { // as in the gaps of a bitmap
		return limit
	}
	for n < limit && in[ref+n] == in[pos+n] {
		n++
	}
	return n
}

func lzfCopy(out []byte, at, offset, n int) int {
	if n < 9 {
		out[at] = byte(offset>>8 | (n-2)<<5)
		at++
	} else {
		out[at], out[at+1] = byte(offset>>8|7<<5), byte(n-9)
		at += 2
	}
	out[at] = byte(offset)
	return at + 1
}

// lzfExpand decompresses in, which must give n bytes. It allocates nothing if in cannot expand to
// as many.
func lzfExpand(in []byte, n uint64) ([]byte, error) {
	if n > uint64(len(in))*lzfMatchMax {
		return nil, corrupt("%d compressed bytes cannot hold %d", len(in), n)
	}
	out := make([]byte, 0, n)
	for len(in) > 0 {
		c := int(in[0])
		if c < lzfLiteralMax {
			if len(in) < c+2 {
				return nil, corrupt("a literal of compressed data is cut short")
			}
			out = append(out, in[1:c+2]...)
			in = in[c+2:]
		} else {
			size, head := c>>5, 2
			if size == 7 {
				head = 3
			}
			if len(in) < head {
				return nil, corrupt("a copy of compressed data is cut short")
			}
			if head == 3 {
				size += int(in[1])
			}
			from := len(out) - (c&0x1f<<8 | int(in[head-1])) - 1
			if from < 0 {
				return nil, corrupt("a copy of compressed data comes from before their beginning")
			}
			if uint64(len(out)+size+2) > n {
				return nil, corrupt("compressed data are longer than they say")
			}
			for range size + 2 {
				out = append(out, out[from])
				from++
			}
			in = in[head:]
		}
		if uint64(len(out)) > n {
			return nil, corrupt("compressed data are longer than they say")
		}
	}
	if uint64(len(out)) != n {
		return nil, corrupt("compressed data are shorter than they say")
	}
	return out, nil
}
