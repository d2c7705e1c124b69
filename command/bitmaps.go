package command

import (
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

const (
	errBitOffset Error = "ERR bit offset is not an integer or out of range"
	errBit       Error = "ERR bit is not an integer or out of range"
	errBitArg    Error = "ERR The bit argument must be 1 or 0."
	errBitNot    Error = "ERR BITOP NOT must be called with a single source key."
)

// Bitmaps are the commands on the bits of strings.
func Bitmaps() []Spec {
	const (
		ranged    = "[start end [BYTE | BIT]]"
		operation = "[GET encoding offset | [OVERFLOW WRAP | SAT | FAIL] SET encoding offset value | INCRBY encoding offset increment " +
			"[GET encoding offset | [OVERFLOW WRAP | SAT | FAIL] SET encoding offset value | INCRBY encoding offset increment ...]]"
	)
	return []Spec{
		{Name: "SETBIT", SinceVersion: "2.2.0", DocGroup: "bitmap",
			Syntax:     "key offset value",
			Summary:    "Write one bit of a string, and return the bit that was there.",
			Complexity: "O(1)",
			Arity:      Exactly(4), Keys: KeyAt(1).As("RW access update"), Flags: DenyOOM, ACLCategories: acl.Bitmap,
			Write: setBit, WriteSize: Bounded(), IsIdempotent: withAnyArgs},
		{Name: "GETBIT", SinceVersion: "2.2.0", DocGroup: "bitmap",
			Syntax:     "key offset",
			Summary:    "Read one bit of a string; bits past its end are 0.",
			Complexity: "O(1)",
			Arity:      Exactly(3), Keys: KeyAt(1), Flags: Fast, ACLCategories: acl.Bitmap,
			Read: getBit, ReadSize: ReadSize{Strings: ReadsStrings}},
		{Name: "BITCOUNT", SinceVersion: "2.6.0", DocGroup: "bitmap",
			Syntax:     "key " + ranged,
			Summary:    "Tell how many bits are 1 in a string, or in a range of it.",
			Complexity: "O(B) for B bytes in the range.",
			Arity:      AtLeast(2), Keys: KeyAt(1), ACLCategories: acl.Bitmap,
			Read: bitCount, ReadSize: ReadSize{Strings: ReadsStrings}},
		{Name: "BITPOS", SinceVersion: "2.8.7", DocGroup: "bitmap",
			Syntax:     "key bit [start [end [BYTE | BIT]]]",
			Summary:    "Locate the first 0 or 1 in a string, or in a range of it.",
			Complexity: "O(B) for B bytes in the range.",
			Arity:      AtLeast(3), Keys: KeyAt(1), ACLCategories: acl.Bitmap,
			Read: bitPos, ReadSize: ReadSize{Strings: ReadsStrings}},
		{Name: "BITOP", SinceVersion: "2.6.0", DocGroup: "bitmap",
			Syntax:     "<AND | OR | XOR | NOT | DIFF | DIFF1 | ANDOR | ONE> destkey key [key ...]",
			Summary:    "Combine strings bit by bit into a destination key.",
			Complexity: "O(B) for B bytes in all sources.",
			Arity:      AtLeast(4),
			Keys: KeysFromTo(2, -1, 1).WithSpecs(
				KeySpec{BeginIndex: 2, AccessFlags: "OW update"}, KeySpec{BeginIndex: 3, LastKeyOffset: -1, AccessFlags: "RO access"}),
			Flags: DenyOOM, ACLCategories: acl.Bitmap,
			Write: bitOp, WriteSize: DataDependent()},
		{Name: "BITFIELD", SinceVersion: "3.2.0", DocGroup: "bitmap",
			Syntax:          "key " + operation,
			Summary:         "Read, write and increment integers of any width that are packed into a string.",
			Complexity:      "O(M) for M operations.",
			RedisDifference: servedAsRead("GET alone"),
			Arity:           AtLeast(2),
			Keys: KeyAt(1).As("RW access update variable_flags").
				WithNotes("The key is written only with SET or INCRBY.").WithAccessFunc(bitFieldAccess),
			Flags: DenyOOM, ACLCategories: acl.Bitmap,
			Read: bitFieldRO, Write: bitField, WriteSize: Bounded(), WritesIf: bitFieldStores,
			ReadSize: ReadSize{Strings: ReadsStrings}},
		{Name: "BITFIELD_RO", SinceVersion: "6.0.0", DocGroup: "bitmap",
			Syntax:     "key [GET encoding offset [GET encoding offset ...]]",
			Summary:    "Read integers of any width that are packed into a string.",
			Complexity: "O(M) for M operations.",
			Arity:      AtLeast(2), Keys: KeyAt(1), Flags: Fast, ACLCategories: acl.Bitmap,
			Read: bitFieldRO, ReadSize: ReadSize{Strings: ReadsStrings}},
	}
}

// bitFieldAccess returns what a BITFIELD does with its key.
func bitFieldAccess(args [][]byte) string {
	if bitFieldStores(args) {
		return "RW access update"
	}
	return "RO access"
}

// bitFieldStores reports whether a BITFIELD writes, which it does unless all its operations are
// GET.
func bitFieldStores(args [][]byte) bool {
	for i := 2; i < len(args); {
		switch rest := len(args) - i - 1; {
		case equalFold(args[i], "GET") && rest >= 2:
			i += 3
		case equalFold(args[i], "OVERFLOW") && rest >= 1:
			i += 2
		default:
			return true
		}
	}
	return false
}

// BitOffset parses argument i as a bit offset.
func (a args) BitOffset(i int) (int64, error) {
	n, ok := parseInt(a[i])
	if !ok || n < 0 || n > keyspace.BitOffsetMax {
		return 0, errBitOffset
	}
	return n, nil
}

func setBit(c *WriteCall) (resp.Value, error) {
	offset, err := c.BitOffset(2)
	if err != nil {
		return resp.None, err
	}
	bit, ok := parseInt(c.At(3))
	if !ok || bit != 0 && bit != 1 {
		return resp.None, errBit
	}
	old, err := c.Tx.SetBit(c.At(1), offset, byte(bit))
	return resp.Int(int64(old)), err
}

func getBit(c *ReadCall) (resp.Value, error) {
	offset, err := c.BitOffset(2)
	if err != nil {
		return resp.None, err
	}
	bit, err := c.View.Bit(c.At(1), offset)
	return resp.Int(int64(bit)), err
}

// bitCount looks the key up first, as Redis does: the reply for an absent key is 0, whatever the
// range.
func bitCount(c *ReadCall) (resp.Value, error) {
	s, ok, err := c.View.Text(c.At(1))
	if err != nil || !ok {
		return resp.Int(0), err
	}
	if c.Len() == 2 {
		c.View.ChargeRead(s.Len())
		return resp.Int(s.CountBits(0, int64(s.Len())*8-1)), nil
	}
	if c.Len() != 4 && c.Len() != 5 {
		return resp.None, errSyntax
	}
	start, err := c.Int(2)
	if err != nil {
		return resp.None, err
	}
	end, err := c.Int(3)
	if err != nil {
		return resp.None, err
	}
	if start < 0 && end < 0 && start > end {
		return resp.Int(0), nil
	}
	unit, err := c.bitUnit(4)
	if err != nil {
		return resp.None, err
	}
	from, to := bitRange(start, end, s.Len(), unit)
	c.View.ChargeRead(int(max(to-from, 0) / 8))
	return resp.Int(s.CountBits(from, to)), nil
}

// bitUnit returns the unit of a range, in bits: 1 if argument i is BIT, and 8 for BYTE or without
// the argument.
func (a args) bitUnit(i int) (int64, error) {
	switch {
	case i >= len(a), a.Is(i, "BYTE"):
		return 8, nil
	case a.Is(i, "BIT"):
		return 1, nil
	}
	return 0, errSyntax
}

// bitRange converts the range start..end, in units, into the bits from..to of n bytes. Negative
// numbers count from the end.
func bitRange(start, end int64, n int, unit int64) (from, to int64) {
	size := int64(n) * 8 / unit
	if start < 0 {
		start = max(start+size, 0)
	}
	if end < 0 {
		end = max(end+size, 0)
	}
	if end = min(end, size-1); start > end {
		return 0, -1
	}
	return start * unit, end*unit + unit - 1
}

func bitPos(c *ReadCall) (resp.Value, error) {
	bit, err := c.Int(2)
	if err != nil {
		return resp.None, err
	}
	if bit != 0 && bit != 1 {
		return resp.None, errBitArg
	}
	s, ok, err := c.View.Text(c.At(1))
	if err != nil {
		return resp.None, err
	}
	if !ok { // a missing key counts as infinitely many zeros, whatever the range
		return resp.Int(-bit), nil
	}
	if c.Len() > 6 {
		return resp.None, errSyntax
	}
	start, end, unit, err := c.bitPosRange()
	if err != nil {
		return resp.None, err
	}
	from, to := bitRange(start, end, s.Len(), unit)
	pos := s.FirstBit(byte(bit), from, to)
	if pos < 0 {
		c.View.ChargeRead(int(max(to-from, 0) / 8))
	} else {
		c.View.ChargeRead(int((pos - from) / 8))
	}
	if pos < 0 && bit == 0 && c.Len() < 5 && from <= to {
		pos = int64(s.Len()) * 8 // the string is padded with zeros, unless the range has an end
	}
	return resp.Int(pos), nil
}

func (a args) bitPosRange() (start, end, unit int64, err error) {
	end, unit = -1, 8
	if len(a) > 3 {
		if start, err = a.Int(3); err != nil {
			return
		}
	}
	if unit, err = a.bitUnit(5); err != nil {
		return
	}
	if len(a) > 4 {
		end, err = a.Int(4)
	}
	return
}

func bitOp(c *WriteCall) (resp.Value, error) {
	op := c.bitOp(1)
	switch one := c.Len() == 4; {
	case op == 0:
		return resp.None, errSyntax
	case op == keyspace.BitNot && !one:
		return resp.None, errBitNot
	case op.ComparesFirst() && one:
		return resp.None, Error("ERR BITOP " + strings.ToUpper(string(c.At(1))) + " must be called with at least two source keys.")
	}
	n, err := c.Tx.BitOp(op, c.At(2), c.From(3))
	return resp.Int(int64(n)), err
}

// bitOp returns the operation that argument i names, or 0 if it names none.
func (a args) bitOp(i int) keyspace.BitOp {
	switch {
	case a.Is(i, "AND"):
		return keyspace.BitAnd
	case a.Is(i, "OR"):
		return keyspace.BitOr
	case a.Is(i, "XOR"):
		return keyspace.BitXor
	case a.Is(i, "NOT"):
		return keyspace.BitNot
	case a.Is(i, "DIFF"):
		return keyspace.BitDiff
	case a.Is(i, "DIFF1"):
		return keyspace.BitDiff1
	case a.Is(i, "ANDOR"):
		return keyspace.BitAndOr
	case a.Is(i, "ONE"):
		return keyspace.BitOne
	}
	return 0
}
