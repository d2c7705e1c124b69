package keyspace

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/redoubt-db/redoubt/mvcc"
)

// Overflow says what happens to a value that does not fit its field.
type Overflow uint8

const (
	OverflowWrap Overflow = iota // the low bits are kept
	OverflowSat                  // the nearest value that fits
	OverflowFail                 // nothing is written and the answer is null
)

// FieldAct says what a FieldOp does.
type FieldAct uint8

const (
	FieldGet FieldAct = iota + 1
	FieldSet
	FieldIncrement
)

// FieldOp is one operation on a field of bits inside a string.
type FieldOp struct {
	Act      FieldAct
	Signed   bool
	Bits     uint  // width: 1 to 64 if signed, to 63 if not
	Offset   int64 // first bit
	Value    int64 // to set or to add
	Overflow Overflow
}

// Field is the result of a FieldOp.
type Field struct {
	Value  int64 // the old value for FieldGet and FieldSet, the sum for FieldIncrement
	Failed bool  // because of OverflowFail
}

// Fields runs FieldGets on the string at key.
func (v *View) Fields(key []byte, ops []FieldOp) ([]Field, error) {
	s, _, err := v.String(key)
	if err != nil {
		return nil, err
	}
	return readFields(s, ops), nil
}

func readFields(s []byte, ops []FieldOp) []Field {
	out := make([]Field, len(ops))
	for i := range ops {
		out[i].Value = ops[i].read(s)
	}
	return out
}

// Fields runs the operations in order on the string at key. First the string becomes long enough for all operations that write, even for those
// that fail later, as in Redis.
func (tx *Tx) Fields(key []byte, ops []FieldOp) ([]Field, error) {
	end := int64(0) // of the last bit written
	for _, op := range ops {
		if op.Act != FieldGet {
			end = max(end, op.Offset+int64(op.Bits))
		}
	}
	if end == 0 {
		s, _, err := tx.ReadString(key)
		if err != nil {
			return nil, err
		}
		return readFields(s, ops), nil
	}
	it, ok, err := tx.str(key)
	if err != nil {
		return nil, err
	}
	if !ok {
		it = mvcc.Item{}
	}
	length := max(it.Len, int((end+7)/8))
	if length > max(it.Len, tx.stringMax()) {
		return nil, ErrTooLong
	}
	had := it.Len
	it = tx.stretch(key, it, length)
	if tx.splices(&it) && reach(ops) > spliceLeast {
		return tx.fieldsApart(key, it, ops, length), nil
	}
	b, from := tx.window(&it, ops, length)
	grown := length > had || !ok
	wrote := false
	out := make([]Field, len(ops))
	for i, op := range ops {
		var other bool
		op.Offset -= int64(from) * 8
		out[i], other = op.apply(b)
		wrote = wrote || other || grown && op.Act != FieldGet && !out[i].Failed
	}
	switch {
	case !grown && !wrote:
	case tx.splices(&it):
		tx.splice(key, it, from, b)
	default:
		tx.putGrown(key, it, b)
	}
	if wrote { // no event if the string only grew for an operation that failed, as in Redis
		tx.Notify(ClassString, "setbit", key) // Redis' name for it
	}
	return out, nil
}

// reach returns how many bytes lie between the first and the last field.
func reach(ops []FieldOp) int64 {
	from, to := ops[0].Offset, ops[0].Offset
	for _, op := range ops {
		from, to = min(from, op.Offset), max(to, op.Offset)
	}
	return (to - from) / 8
}

// fieldsApart runs operations on fields that lie far apart in a long string, such as the bits of a Bloom filter. Each operation writes its own
// bytes, and not those between the fields.
func (tx *Tx) fieldsApart(key []byte, it mvcc.Item, ops []FieldOp, length int) []Field {
	grown, wrote := length > it.Len, false
	write := func(at int, part []byte) {
		tx.splice(key, it, at, part)
		it, _ = tx.mv.Lookup(tx.ks, key)
	}
	it.Value, it.Cold = tx.Value(it), false
	if grown {
		write(length-1, []byte{0})
	}
	out := make([]Field, len(ops))
	for i, op := range ops {
		from := min(int(op.Offset/8), length)
		b := bytes.Clone(it.Value[from:min(int(op.Offset+int64(op.Bits)+7)/8, length)])
		op.Offset -= int64(from) * 8
		changed := false
		if out[i], changed = op.apply(b); changed {
			write(from, b)
		}
		wrote = wrote || changed || grown && op.Act != FieldGet && !out[i].Failed
	}
	if wrote {
		tx.Notify(ClassString, "setbit", key)
	}
	return out
}

// window returns a copy of the string, extended to length. For a long string it copies only the part that the operations use, which begins at
// from.
func (tx *Tx) window(it *mvcc.Item, ops []FieldOp, length int) (b []byte, from int) {
	if !tx.splices(it) {
		return tx.grown(*it, length), 0
	}
	from, to := length, 0
	for _, op := range ops {
		from, to = min(from, int(op.Offset/8)), max(to, int((op.Offset+int64(op.Bits)+7)/8))
	}
	b = make([]byte, min(to, length)-from)
	if from < it.Len {
		tx.text(*it).Read(b[:min(len(b), it.Len-from)], from)
	}
	return b, from
}

// apply runs the operation on b, which must be long enough, and reports whether b has changed.
func (op *FieldOp) apply(b []byte) (f Field, changed bool) {
	old := op.read(b)
	if op.Act == FieldGet {
		return Field{Value: old}, false
	}
	var next int64
	var over bool
	if op.Act == FieldSet {
		next, over = op.fit(op.Value, 0)
	} else {
		next, over = op.fit(old, op.Value)
	}
	if over && op.Overflow == OverflowFail {
		return Field{Failed: true}, false
	}
	storeBits(b, op.Offset, op.Bits, uint64(next))
	if op.Act == FieldSet {
		return Field{Value: old}, old != next
	}
	return Field{Value: next}, old != next
}

func (op *FieldOp) read(b []byte) int64 {
	n := loadBits(b, op.Offset, op.Bits)
	if op.Signed {
		return int64(n<<(64-op.Bits)) >> (64 - op.Bits)
	}
	return int64(n)
}

// fit returns value + delta as the field can hold it, and whether the sum did not fit.
func (op *FieldOp) fit(value, delta int64) (n int64, over bool) {
	least, most := int64(0), int64(math.MaxInt64)
	if op.Signed {
		most >>= 64 - op.Bits
		least = -most - 1
	} else {
		most >>= 63 - op.Bits
	}
	sum := value + delta
	high := delta > 0 && sum < value || sum > most && !(delta < 0 && sum > value)
	low := delta < 0 && sum > value || sum < least && !(delta > 0 && sum < value)
	if op.tooHigh(value, most) {
		high, low = true, false
	}
	switch {
	case !high && !low:
		return sum, false
	case op.Overflow == OverflowSat && high:
		return most, true
	case op.Overflow == OverflowSat:
		return least, true
	case op.Signed:
		return sum << (64 - op.Bits) >> (64 - op.Bits), true
	}
	return sum & most, true
}

// tooHigh reports whether Redis treats a negative value as too high. It does so for every negative value in an unsigned field, and for a value
// so low that its distance to the top of a signed field does not fit 64 bits. Saturating then gives the highest value.
func (op *FieldOp) tooHigh(value, most int64) bool {
	if !op.Signed {
		return value < 0
	}
	return op.Bits < 64 && value < 0 && int64(uint64(most)-uint64(value)) < 0
}

// loadBits reads up to 64 bits of s, most significant first. Bits behind its end are 0.
func loadBits(s []byte, offset int64, width uint) uint64 {
	var w [9]byte
	if at := offset / 8; at < int64(len(s)) {
		copy(w[:], s[at:])
	}
	shift := uint(offset % 8)
	n := binary.BigEndian.Uint64(w[:])<<shift | uint64(w[8])>>(8-shift)
	return n >> (64 - width)
}

// storeBits writes the low bits of n into s, which must be long enough.
func storeBits(s []byte, offset int64, width uint, n uint64) {
	var w [9]byte
	at, shift := offset/8, uint(offset%8)
	copy(w[:], s[at:])
	mask := ^uint64(0) << (64 - width)
	n <<= 64 - width
	binary.BigEndian.PutUint64(w[:], binary.BigEndian.Uint64(w[:])&^(mask>>shift)|n>>shift)
	w[8] = w[8]&^byte(mask<<(8-shift)) | byte(n<<(8-shift))
	copy(s[at:], w[:])
}
