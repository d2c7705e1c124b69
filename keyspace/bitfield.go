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
	OverflowFail                 // nothing is written and the reply is null
)

// FieldAction says what a FieldOp does.
type FieldAction uint8

const (
	FieldGet FieldAction = iota + 1
	FieldSet
	FieldIncrement
)

// FieldOp is one operation on a field of bits inside a string.
type FieldOp struct {
	Action   FieldAction
	Signed   bool
	Bits     uint  // width: 1 to 64 if signed, 1 to 63 if unsigned
	Offset   int64 // first bit
	Value    int64 // to set or to add
	Overflow Overflow
}

// FieldResult is the result of a FieldOp.
type FieldResult struct {
	Value  int64 // the old value for FieldGet and FieldSet, the sum for FieldIncrement
	Failed bool  // because of OverflowFail
}

// Bitfield runs FieldGet operations on the string at key.
func (v *View) Bitfield(key []byte, ops []FieldOp) ([]FieldResult, error) {
	s, _, err := v.String(key)
	if err != nil {
		return nil, err
	}
	return readFields(s, ops), nil
}

func readFields(s []byte, ops []FieldOp) []FieldResult {
	out := make([]FieldResult, len(ops))
	for i := range ops {
		out[i].Value = ops[i].read(s)
	}
	return out
}

// Bitfield runs the operations in order on the string at key. As in Redis, it first extends the
// string to fit every operation that writes, even one that then fails.
func (tx *Tx) Bitfield(key []byte, ops []FieldOp) ([]FieldResult, error) {
	end := int64(0) // end of the last field that is written, in bits
	for _, op := range ops {
		if op.Action != FieldGet {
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
	oldLen := it.Len
	it = tx.prepareSparseWrite(key, it, length)
	if tx.shouldSplice(&it) && fieldSpanBytes(ops) > spliceMin {
		return tx.sparseBitfield(key, it, ops, length), nil
	}
	b, from := tx.bitfieldWindow(&it, ops, length)
	grown := length > oldLen || !ok
	wrote := false
	out := make([]FieldResult, len(ops))
	for i, op := range ops {
		var changed bool
		op.Offset -= int64(from) * 8
		out[i], changed = op.apply(b)
		wrote = wrote || changed || grown && op.Action != FieldGet && !out[i].Failed
	}
	switch {
	case !grown && !wrote:
	case tx.shouldSplice(&it):
		tx.splice(key, it, from, b)
	default:
		tx.putEdited(key, it, b)
	}
	if wrote { // no event if the string only grew for an operation that failed, as in Redis
		tx.Notify(ClassString, "setbit", key) // Redis' name for it
	}
	return out, nil
}

// fieldSpanBytes returns the distance in bytes between the first and the last field.
func fieldSpanBytes(ops []FieldOp) int64 {
	from, to := ops[0].Offset, ops[0].Offset
	for _, op := range ops {
		from, to = min(from, op.Offset), max(to, op.Offset)
	}
	return (to - from) / 8
}

// sparseBitfield runs operations on fields that lie far apart in a long string, such as the bits of
// a Bloom filter. Each operation writes only its own bytes, not those between the fields.
func (tx *Tx) sparseBitfield(key []byte, it mvcc.Item, ops []FieldOp, length int) []FieldResult {
	grown, wrote := length > it.Len, false
	write := func(at int, part []byte) {
		tx.splice(key, it, at, part)
		it, _ = tx.mv.Lookup(tx.ks, key)
	}
	it.Value, it.Cold = tx.Value(it), false
	if grown {
		write(length-1, []byte{0})
	}
	out := make([]FieldResult, len(ops))
	for i, op := range ops {
		from := min(int(op.Offset/8), length)
		b := bytes.Clone(it.Value[from:min(int(op.Offset+int64(op.Bits)+7)/8, length)])
		op.Offset -= int64(from) * 8
		changed := false
		if out[i], changed = op.apply(b); changed {
			write(from, b)
		}
		wrote = wrote || changed || grown && op.Action != FieldGet && !out[i].Failed
	}
	if wrote {
		tx.Notify(ClassString, "setbit", key)
	}
	return out
}

// bitfieldWindow returns a copy of the string, extended to length. For a long string it copies only
// the part that the operations use, which starts at offset from.
func (tx *Tx) bitfieldWindow(it *mvcc.Item, ops []FieldOp, length int) (b []byte, from int) {
	if !tx.shouldSplice(it) {
		return tx.copyForEdit(*it, length), 0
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
func (op *FieldOp) apply(b []byte) (f FieldResult, changed bool) {
	old := op.read(b)
	if op.Action == FieldGet {
		return FieldResult{Value: old}, false
	}
	var next int64
	var over bool
	if op.Action == FieldSet {
		next, over = op.fit(op.Value, 0)
	} else {
		next, over = op.fit(old, op.Value)
	}
	if over && op.Overflow == OverflowFail {
		return FieldResult{Failed: true}, false
	}
	storeBits(b, op.Offset, op.Bits, uint64(next))
	if op.Action == FieldSet {
		return FieldResult{Value: old}, old != next
	}
	return FieldResult{Value: next}, old != next
}

func (op *FieldOp) read(b []byte) int64 {
	n := loadBits(b, op.Offset, op.Bits)
	if op.Signed {
		return int64(n<<(64-op.Bits)) >> (64 - op.Bits)
	}
	return int64(n)
}

// fit returns value + delta after overflow handling, and whether the sum overflowed.
func (op *FieldOp) fit(value, delta int64) (n int64, over bool) {
	lo, hi := int64(0), int64(math.MaxInt64)
	if op.Signed {
		hi >>= 64 - op.Bits
		lo = -hi - 1
	} else {
		hi >>= 63 - op.Bits
	}
	sum := value + delta
	high := delta > 0 && sum < value || sum > hi && !(delta < 0 && sum > value)
	low := delta < 0 && sum > value || sum < lo && !(delta > 0 && sum < value)
	if op.tooHigh(value, hi) {
		high, low = true, false
	}
	switch {
	case !high && !low:
		return sum, false
	case op.Overflow == OverflowSat && high:
		return hi, true
	case op.Overflow == OverflowSat:
		return lo, true
	case op.Signed:
		return sum << (64 - op.Bits) >> (64 - op.Bits), true
	}
	return sum & hi, true
}

// tooHigh reports whether Redis treats a negative value as too high. It does so for every negative
// value in an unsigned field, and for a value so low that its distance to the top of a signed field
// does not fit 64 bits. Saturating then gives the highest value.
func (op *FieldOp) tooHigh(value, hi int64) bool {
	if !op.Signed {
		return value < 0
	}
	return op.Bits < 64 && value < 0 && int64(uint64(hi)-uint64(value)) < 0
}

// loadBits reads up to 64 bits of s, most significant first. Bits beyond the end of s are 0.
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
