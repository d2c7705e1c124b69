package keyspace

import (
	"bytes"
	"math/big"
	"math/rand/v2"
	"testing"
)

// slowBits returns the bits of a string as a list.
func slowBits(s []byte) []byte {
	var out []byte
	for _, c := range s {
		for i := 7; i >= 0; i-- {
			out = append(out, c>>i&1)
		}
	}
	return out
}

func randomString(r *rand.Rand, max int) []byte {
	s := make([]byte, r.IntN(max)+1)
	fill := []byte{0, 0xff, 0x10, byte(r.Uint32())}[r.IntN(4)]
	for i := range s {
		if s[i] = fill; r.IntN(20) == 0 {
			s[i] = byte(r.Uint32())
		}
	}
	return s
}

func TestCountAndFirstBit(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		s := randomString(r, 100)
		slow := slowBits(s)
		from, to := r.IntN(len(slow)), r.IntN(len(slow))
		bit := byte(r.IntN(2))
		count, first := int64(0), int64(-1)
		for i := from; i <= to; i++ {
			count += int64(slow[i])
			if first < 0 && slow[i] == bit {
				first = int64(i)
			}
		}
		if got := CountBits(s, int64(from), int64(to)); got != count {
			t.Fatalf("CountBits(%x, %d, %d) = %d, want %d", s, from, to, got, count)
		}
		if got := FirstBit(s, bit, int64(from), int64(to)); got != first {
			t.Fatalf("FirstBit(%x, %d, %d, %d) = %d, want %d", s, bit, from, to, got, first)
		}
	}
}

func TestLoadAndStoreBits(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for range 20_000 {
		s := randomString(r, 20)
		slow := slowBits(s)
		width := r.IntN(min(64, len(slow))) + 1
		offset := r.IntN(len(slow) - width + 1)
		value, want := r.Uint64()>>(64-width), uint64(0)
		for i := range width {
			want = want<<1 | uint64(slow[offset+i])
			slow[offset+i] = byte(value >> (width - 1 - i) & 1)
		}
		if got := loadBits(s, int64(offset), uint(width)); got != want {
			t.Fatalf("loadBits(%x, %d, %d) = %x, want %x", s, offset, width, got, want)
		}
		if storeBits(s, int64(offset), uint(width), value); !bytes.Equal(slowBits(s), slow) {
			t.Fatalf("storeBits(%d, %d, %x) left %v, want %v", offset, width, value, slowBits(s), slow)
		}
	}
}

func TestFieldOverflow(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for range 50_000 {
		op := BitfieldOp{Action: FieldIncrement, Signed: r.IntN(2) == 0, Overflow: BitfieldOverflow(r.IntN(2))}
		op.WidthBits = uint(r.IntN(63) + 1)
		if op.Signed {
			op.WidthBits = uint(r.IntN(64) + 1)
		}
		lo, hi := new(big.Int), new(big.Int).Lsh(big.NewInt(1), op.WidthBits)
		if op.Signed {
			hi.Rsh(hi, 1)
			lo.Neg(hi)
		}
		modulus := new(big.Int).Lsh(big.NewInt(1), op.WidthBits)
		hi.Sub(hi, big.NewInt(1))
		value := op.read(bytes.Repeat([]byte{byte(r.Uint32())}, 8)) // some value that fits the field
		delta := int64(r.Uint64()) >> r.IntN(64)
		want := new(big.Int).Add(big.NewInt(value), big.NewInt(delta))
		over := want.Cmp(lo) < 0 || want.Cmp(hi) > 0
		switch {
		case over && op.Overflow == OverflowWrap:
			want.Mod(want.Sub(want, lo), modulus).Add(want, lo)
		case over && want.Sign() < 0:
			want = lo
		case over:
			want = hi
		}
		if got, gotOver := op.fit(value, delta); got != want.Int64() || gotOver != over {
			t.Fatalf("%+v: fit(%d, %d) = %d %t, want %d %t", op, value, delta, got, gotOver, want, over)
		}
	}
}

func TestBitOpWords(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 8))
	for range 5_000 {
		a := randomString(r, 70)
		b := randomString(r, len(a))
		for _, op := range []BitOp{BitAnd, BitOr, BitXor} {
			got, want := bytes.Clone(a), make([]byte, len(a))
			combine(op, got, b)
			for i := range a {
				other := byte(0)
				if i < len(b) {
					other = b[i]
				}
				want[i] = map[BitOp]byte{BitAnd: a[i] & other, BitOr: a[i] | other, BitXor: a[i] ^ other}[op]
			}
			if !bytes.Equal(got, want) {
				t.Fatalf("%d of %x and %x = %x, want %x", op, a, b, got, want)
			}
		}
	}
}

// TestBitOpOfMany compares each operation with a count of the strings that have the bit.
func TestBitOpOfMany(t *testing.T) {
	r := rand.New(rand.NewPCG(9, 10))
	for range 5_000 {
		sources, n := make([][]byte, r.IntN(4)+2), 0
		for i := range sources {
			sources[i] = randomString(r, 40)
			n = max(n, len(sources[i]))
		}
		others := make([]int, n*8)
		for _, s := range sources[1:] {
			for i, bit := range slowBits(s) {
				others[i] += int(bit)
			}
		}
		first := make([]byte, n*8)
		copy(first, slowBits(sources[0]))
		for op, has := range map[BitOp]func(first bool, others int) bool{
			BitAnd:   func(first bool, others int) bool { return first && others == len(sources)-1 },
			BitOr:    func(first bool, others int) bool { return first || others > 0 },
			BitDiff:  func(first bool, others int) bool { return first && others == 0 },
			BitDiff1: func(first bool, others int) bool { return !first && others > 0 },
			BitAndOr: func(first bool, others int) bool { return first && others > 0 },
			BitOne:   func(first bool, others int) bool { return first && others == 0 || !first && others == 1 },
		} {
			out := make([]byte, n)
			op.compute(out, sources)
			for i, bit := range slowBits(out) {
				if want := has(first[i] == 1, others[i]); (bit == 1) != want {
					t.Fatalf("operation %d of %x: bit %d is %d, want %v", op, sources, i, bit, want)
				}
			}
		}
	}
}

// In pieces, each operation has the same result as on whole strings, wherever these end.
func TestBitOpInPieces(t *testing.T) {
	chance := rng{1}
	for round := range 80 {
		op, n := BitAnd+BitOp(round%8), 0
		var texts []StringReader
		var whole [][]byte
		for len(whole) == 0 || op != BitNot && len(whole) < 2+round%3 {
			s := bytes.Repeat([]byte{byte(chance.next()), 0, byte(chance.next())}, chance.below(textPiece))
			texts, whole, n = append(texts, StringReader{value: s}), append(whole, s), max(n, len(s))
		}
		want := make([]byte, n)
		if op.compute(want, whole); !bytes.Equal(op.computeInPieces(texts, n, nil), want) {
			t.Errorf("round %d: operation %d differs", round, op)
		}
	}
}

func TestFirstBitAfterLongRuns(t *testing.T) {
	const n = 3100
	for bit := range byte(2) {
		for at := range int64(n) {
			s := bytes.Repeat([]byte{bit - 1}, n)
			for i := at; i < n; i++ {
				s[i] ^= 0x10
			}
			if got := FirstBit(s, bit, 0, 8*n-1); got != 8*at+3 {
				t.Fatalf("the first %d is at %d, want %d", bit, got, 8*at+3)
			}
		}
	}
}
