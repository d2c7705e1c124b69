package rdb

import (
	"encoding/binary"
	"strconv"

	"github.com/redoubt-db/redoubt/resp/integer"
)

// A listpack is
//
//	bytes of it all (4), how many items (2; 0xFFFF for that many and more), the items, 0xFF
//
// little endian. An item is its encoding, its bytes, and the length of both once more, to be read
// backwards. Encodings are
//
//	0vvvvvvv                 the number v
//	10nnnnnn                 a string of n bytes
//	110vvvvv vvvvvvvv        the signed number v
//	1110nnnn nnnnnnnn        a string of n bytes
//	11110000 and 4 bytes     a string of that many bytes
//	11110001 to 11110100     a signed number of 2, 3, 4 or 8 bytes, which follow
const (
	packHead     = 6
	packEnd      = 0xff
	packCountMax = 0xffff // items are not counted from here on
)

// packWidths holds the bytes of the numbers whose encodings begin with 0xF1 to 0xF4.
var packWidths = [...]int{2, 3, 4, 8}

// listpackWriter writes a listpack into a reusable buffer.
type listpackWriter struct {
	buf       []byte
	itemCount int
}

func (w *listpackWriter) reset() {
	w.buf = append(w.buf[:0], 0, 0, 0, 0, 0, 0)
	w.itemCount = 0
}

// size returns the length of the listpack if it ended here.
func (w *listpackWriter) size() int { return len(w.buf) + 1 }

// add adds a string, as a number if it is the decimal form of one.
func (w *listpackWriter) add(s []byte) {
	if v, ok := integer.Parse(s); ok {
		w.addInt(v)
		return
	}
	start := len(w.buf)
	switch n := len(s); {
	case n < 1<<6:
		w.buf = append(w.buf, 0x80|byte(n))
	case n < 1<<12:
		w.buf = append(w.buf, 0xe0|byte(n>>8), byte(n))
	default:
		w.buf = appendLittleEndian(append(w.buf, 0xf0), int64(n), 4)
	}
	w.buf = append(w.buf, s...)
	w.end(start)
}

func (w *listpackWriter) addInt(v int64) {
	start := len(w.buf)
	switch {
	case v >= 0 && v < 1<<7:
		w.buf = append(w.buf, byte(v))
	case v >= -1<<12 && v < 1<<12:
		w.buf = append(w.buf, 0xc0|byte(v>>8)&0x1f, byte(v))
	default:
		i := 0
		for !fits(v, packWidths[i]) {
			i++
		}
		w.buf = appendLittleEndian(append(w.buf, 0xf1+byte(i)), v, packWidths[i])
	}
	w.end(start)
}

func (w *listpackWriter) end(start int) {
	w.buf = appendBackLength(w.buf, len(w.buf)-start)
	w.itemCount++
}

// finish returns the listpack, which is valid until the next reset.
func (w *listpackWriter) finish() []byte {
	w.buf = append(w.buf, packEnd)
	binary.LittleEndian.PutUint32(w.buf, uint32(len(w.buf)))
	binary.LittleEndian.PutUint16(w.buf[4:], uint16(min(w.itemCount, packCountMax)))
	return w.buf
}

// backLengths[i] is the smallest length that takes i+2 bytes. Redis' limits are not powers of two.
var backLengths = [...]int{1 << 7, 1<<14 - 1, 1<<21 - 1, 1<<28 - 1}

// appendBackLength appends n in groups of seven bits, the most significant first. All but that one
// have their high bit set.
func appendBackLength(dst []byte, n int) []byte {
	more := 0
	for more < len(backLengths) && n >= backLengths[more] {
		more++
	}
	dst = append(dst, byte(n>>(7*more)))
	for more > 0 {
		more--
		dst = append(dst, byte(n>>(7*more))|0x80)
	}
	return dst
}

// listpackItem is one item of a listpack or ziplist.
type listpackItem struct {
	text   []byte
	number int64
	isInt  bool
}

func (it listpackItem) bytes() []byte {
	if it.isInt {
		return strconv.AppendInt(nil, it.number, 10)
	}
	return it.text
}

// int returns the item as a number, even if the item is stored as text.
func (it listpackItem) int() (int64, bool) {
	if it.isInt {
		return it.number, true
	}
	return integer.Parse(it.text)
}

// listpackReader parses a listpack.
type listpackReader struct {
	unread        []byte // the items, without head and end
	declaredCount int    // the number of items according to the header
	itemsRead     int
}

// openPack checks the head and the end of a listpack.
func openPack(b []byte) (listpackReader, error) {
	if len(b) < packHead+1 {
		return listpackReader{}, corrupt("a listpack is cut short")
	}
	if n := binary.LittleEndian.Uint32(b); uint64(n) != uint64(len(b)) {
		return listpackReader{}, corrupt("a listpack of %d bytes says that it has %d", len(b), n)
	}
	if b[len(b)-1] != packEnd {
		return listpackReader{}, corrupt("a listpack does not end")
	}
	return listpackReader{unread: b[packHead : len(b)-1], declaredCount: int(binary.LittleEndian.Uint16(b[4:]))}, nil
}

// more reports whether there is another item.
func (r *listpackReader) more() bool { return len(r.unread) > 0 }

// next takes the next item. There must be one.
func (r *listpackReader) next() (listpackItem, error) {
	if len(r.unread) == 0 {
		return listpackItem{}, corrupt("a listpack ends too early")
	}
	it, n, err := packItem(r.unread)
	if err != nil {
		return listpackItem{}, err
	}
	var buf [len(backLengths) + 1]byte
	back := appendBackLength(buf[:0], n)
	if len(r.unread)-n < len(back) || string(r.unread[n:n+len(back)]) != string(back) {
		return listpackItem{}, corrupt("an item of a listpack has two lengths")
	}
	r.unread = r.unread[n+len(back):]
	r.itemsRead++
	return it, nil
}

// close checks the rest after the last item.
func (r *listpackReader) close() error {
	if r.more() {
		return corrupt("a listpack goes on after its last item")
	}
	if r.declaredCount != packCountMax && r.declaredCount != r.itemsRead {
		return corrupt("a listpack of %d items says that it has %d", r.itemsRead, r.declaredCount)
	}
	return nil
}

// packItem reads an item without its second length; n is how many bytes it has.
func packItem(b []byte) (it listpackItem, n int, err error) {
	var size uint64
	switch c := b[0]; {
	case c < 0x80:
		return listpackItem{number: int64(c), isInt: true}, 1, nil
	case c < 0xc0:
		n, size = 1, uint64(c&0x3f)
	case c < 0xe0:
		if len(b) < 2 {
			break
		}
		v := int64(c&0x1f)<<8 | int64(b[1])
		return listpackItem{number: v << 51 >> 51, isInt: true}, 2, nil
	case c < 0xf0:
		if len(b) < 2 {
			break
		}
		n, size = 2, uint64(c&0x0f)<<8|uint64(b[1])
	case c == 0xf0:
		if len(b) < 5 {
			break
		}
		n, size = 5, uint64(binary.LittleEndian.Uint32(b[1:]))
	case c <= 0xf4:
		width := packWidths[c-0xf1]
		if len(b) <= width {
			break
		}
		return listpackItem{number: readLittleEndian(b[1 : 1+width]), isInt: true}, 1 + width, nil
	default:
		return listpackItem{}, 0, corrupt("no item of a listpack begins with %#x", c)
	}
	if n == 0 || uint64(len(b)-n) < size {
		return listpackItem{}, 0, corrupt("an item of a listpack is cut short")
	}
	end := n + int(size)
	return listpackItem{text: b[n:end:end]}, end, nil
}

// readListpack returns all items.
func readListpack(b []byte, mem *keyMemoryBudget) ([][]byte, error) {
	r, err := openPack(b)
	if err != nil {
		return nil, err
	}
	out := make([][]byte, 0, min(r.declaredCount, len(r.unread)/2))
	for r.more() {
		it, err := r.next()
		if err != nil {
			return nil, err
		}
		if err := mem.spend(elementBytes); err != nil {
			return nil, err
		}
		out = append(out, it.bytes())
	}
	return out, r.close()
}
