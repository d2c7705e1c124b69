// Package resp holds replies as values, encodes them in RESP2 and RESP3, and reads requests under
// limits.
//
// redcon encodes the types of RESP2: simple strings, errors, integers, bulk strings, arrays and
// null. The rest is our own:
//   - RESP3, and doubles in Redis' notation, which redcon does not have.
//   - AppendBulk, for the elements of long replies: it writes lengths of two digits without
//     strconv.
//   - Reader. The parser of redcon has no limits, and clients can tell it from that of Redis: see
//     reader.go.
package resp

import (
	"bytes"
	"math"
	"strconv"
	"strings"
	"unsafe"

	"github.com/tidwall/redcon"
)

// Protocol is the version of RESP a connection speaks.
type Protocol uint8

const (
	RESP2 Protocol = 2 // what a connection speaks until HELLO 3
	RESP3 Protocol = 3 // typed replies: maps, sets, doubles, booleans, pushes
)

type valueKind uint8

const (
	kindNone valueKind = iota // no reply at all (CLIENT REPLY OFF, a reply already written)
	kindNull
	kindNullArray
	kindSimple
	kindError
	kindInt
	kindBulk
	kindArray
	kindMap
	kindSet
	kindPush
	kindDouble
	kindShortDouble
	kindDoubleText
	kindBool
	kindBigNumber
	kindVerbatim
	kindRaw
	kindJoined
)

// Value is one reply. It is created by the constructors below and encoded by Append; the zero Value
// encodes as nothing. Byte slices are aliased, not copied, so a Value is only valid as long as the
// data it was created from.
//
// Every command returns a Value through half a dozen functions. The compiler keeps a struct of up
// to four words in registers. A Value with two slices would be written to memory and read again on
// each return.
type Value struct {
	kind        valueKind
	numberOrLen int64          // the value of Int, Bool (0 or 1) and Double (its bits); the length of data for all other kinds
	data        unsafe.Pointer // points to Values for Array, Set, Push, Joined and Map (key, value, key, value ...), otherwise to bytes
}

func ofBytes(k valueKind, b []byte) Value {
	return Value{kind: k, numberOrLen: int64(len(b)), data: unsafe.Pointer(unsafe.SliceData(b))}
}

func ofText(k valueKind, s string) Value {
	return Value{kind: k, numberOrLen: int64(len(s)), data: unsafe.Pointer(unsafe.StringData(s))} // nothing writes to the bytes of a reply
}

func ofList(k valueKind, list []Value) Value {
	return Value{kind: k, numberOrLen: int64(len(list)), data: unsafe.Pointer(unsafe.SliceData(list))}
}

func (v Value) bytes() []byte { return unsafe.Slice((*byte)(v.data), v.numberOrLen) }
func (v Value) text() string  { return unsafe.String((*byte)(v.data), v.numberOrLen) }
func (v Value) list() []Value { return unsafe.Slice((*Value)(v.data), v.numberOrLen) }

// None is the absence of a reply.
var None = Value{}

// Null is the null bulk string of RESP2 and the null of RESP3.
func Null() Value { return Value{kind: kindNull} }

// NullArray is the null array of RESP2 and the null of RESP3.
func NullArray() Value { return Value{kind: kindNullArray} }

// OK is the simple string "OK".
func OK() Value { return Simple("OK") }

// Simple is a simple string; it must hold no CR or LF.
func Simple(s string) Value { return ofText(kindSimple, s) }

// Error is an error reply. The text begins with its code, as in "ERR syntax error", and has no
// dash.
func Error(text string) Value { return ofText(kindError, text) }

// Int is an integer.
func Int(n int64) Value { return Value{kind: kindInt, numberOrLen: n} }

// Bulk is a bulk string that aliases b; a nil slice is the empty string, not null.
func Bulk(b []byte) Value { return ofBytes(kindBulk, b) }

// BulkString is a bulk string.
func BulkString(s string) Value { return ofText(kindBulk, s) }

// Array is an array of values; it keeps the slice.
func Array(list ...Value) Value { return ofList(kindArray, list) }

// Map is a map in RESP3 and an array of twice the length in RESP2; pairs are key, value, key,
// value.
func Map(pairs ...Value) Value { return ofList(kindMap, pairs) }

// Set is a set in RESP3 and an array in RESP2.
func Set(list ...Value) Value { return ofList(kindSet, list) }

// Push is an out-of-band message in RESP3 and an array in RESP2.
func Push(list ...Value) Value { return ofList(kindPush, list) }

// Double is a double in RESP3 and a bulk string in RESP2, in the form of FormatDouble.
func Double(f float64) Value { return Value{kind: kindDouble, numberOrLen: int64(math.Float64bits(f))} }

// ShortDouble is Double in the form of FormatShortDouble.
func ShortDouble(f float64) Value {
	return Value{kind: kindShortDouble, numberOrLen: int64(math.Float64bits(f))}
}

// DoubleText is Double for a number that is given by its digits, which may be more than a float64
// holds.
func DoubleText(digits []byte) Value { return ofBytes(kindDoubleText, digits) }

// Bool is a boolean in RESP3 and 1 or 0 in RESP2.
func Bool(b bool) Value {
	v := Value{kind: kindBool}
	if b {
		v.numberOrLen = 1
	}
	return v
}

// BigNumber is a big number in RESP3 and a bulk string in RESP2.
func BigNumber(digits string) Value { return ofText(kindBigNumber, digits) }

// Verbatim is text with format "txt" in RESP3 and a bulk string in RESP2.
func Verbatim(text string) Value { return ofText(kindVerbatim, text) }

// Raw is bytes already encoded for the connection they go to.
func Raw(encoded []byte) Value { return ofBytes(kindRaw, encoded) }

// Joined concatenates parts without any framing. Together they must form one reply.
func Joined(parts ...Value) Value { return ofList(kindJoined, parts) }

// IsError reports whether v is an error reply.
func (v Value) IsError() bool { return v.kind == kindError }

// ErrorCode returns the first word of an error's text if that is a code, such as WRONGTYPE, or else
// "". The errors of Redis' modules often have none.
func ErrorCode(text string) string {
	if end := strings.IndexAny(text, " \r\n"); end >= 0 {
		text = text[:end]
	}
	if strings.Trim(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZ_") != "" {
		return ""
	}
	return text
}

// IsNull reports whether v is a null or a null array.
func (v Value) IsNull() bool { return v.kind == kindNull || v.kind == kindNullArray }

// Integer returns the number of an integer reply. It returns false for any other reply.
func (v Value) Integer() (int64, bool) {
	if v.kind != kindInt {
		return 0, false
	}
	return v.numberOrLen, true
}

// IsNone reports whether v is the absence of a reply.
func (v Value) IsNone() bool { return v.kind == kindNone }

// Text returns the text of a simple, error, bulk or verbatim value, and nil for other kinds.
func (v Value) Text() []byte {
	switch v.kind {
	case kindSimple, kindError, kindBulk, kindVerbatim:
		return v.bytes()
	}
	return nil
}

// headBytes is about the length of a value's header and line end.
const headBytes = 16

// Longer reports whether v takes more than about n bytes when it is encoded. It stops counting at
// n.
func (v Value) Longer(n int64) bool { return v.remaining(n) < 0 }

// remaining returns about how many of n bytes are left after v was encoded, or a negative number if
// v takes more.
func (v Value) remaining(n int64) int64 {
	switch v.kind {
	case kindArray, kindSet, kindPush, kindMap, kindJoined:
		n -= headBytes
		for _, item := range v.list() {
			if n = item.remaining(n); n < 0 {
				break
			}
		}
		return n
	case kindSimple, kindError, kindBulk, kindVerbatim, kindRaw, kindBigNumber, kindDoubleText:
		return n - headBytes - int64(len(v.bytes()))
	}
	return n - headBytes
}

// null3 is the only null of RESP3.
const null3 = "_\r\n"

// Append appends the encoding of v in protocol p to dst, and returns the extended slice.
func (v Value) Append(dst []byte, p Protocol) []byte {
	switch v.kind {
	case kindNull:
		if p == RESP3 {
			return append(dst, null3...)
		}
		return redcon.AppendNull(dst)
	case kindNullArray:
		if p == RESP3 {
			return append(dst, null3...)
		}
		return redcon.AppendArray(dst, -1)
	case kindSimple:
		return redcon.AppendString(dst, v.text())
	case kindError:
		return redcon.AppendError(dst, v.text()) // it replaces CR and LF, which would end the reply early
	case kindInt:
		return redcon.AppendInt(dst, v.numberOrLen)
	case kindBulk:
		return redcon.AppendBulk(dst, v.bytes())
	case kindRaw:
		return append(dst, v.bytes()...)
	case kindArray, kindSet, kindPush, kindMap, kindJoined:
		return v.appendList(dst, p)
	case kindDouble, kindShortDouble, kindDoubleText, kindBool, kindBigNumber, kindVerbatim:
		return v.appendTyped(dst, p)
	}
	return dst
}

// Encode returns the encoding of v, without a copy if v is encoded already.
func (v Value) Encode(p Protocol) []byte {
	if v.kind == kindRaw {
		return v.bytes()
	}
	return v.Append(nil, p)
}

func (v Value) appendList(dst []byte, p Protocol) []byte {
	dst = v.appendListHead(dst, p)
	list := v.list()
	for i := range list {
		dst = list[i].Append(dst, p)
	}
	return dst
}

func (v Value) appendListHead(dst []byte, p Protocol) []byte {
	if v.kind == kindJoined {
		return dst
	}
	mark, n := byte('*'), int(v.numberOrLen)
	if p == RESP3 {
		switch v.kind {
		case kindMap:
			mark, n = '%', n/2
		case kindSet:
			mark = '~'
		case kindPush:
			mark = '>'
		}
	}
	return AppendHeader(dst, mark, n)
}

func (v Value) appendTyped(dst []byte, p Protocol) []byte {
	switch v.kind {
	case kindDouble:
		return AppendDouble(dst, math.Float64frombits(uint64(v.numberOrLen)), p)
	case kindShortDouble:
		var buf [32]byte
		return appendDigits(dst, FormatShortDouble(buf[:0], math.Float64frombits(uint64(v.numberOrLen))), p)
	case kindBool:
		if p == RESP3 {
			return append(dst, '#', "ft"[v.numberOrLen], '\r', '\n')
		}
		return redcon.AppendInt(dst, v.numberOrLen)
	case kindBigNumber, kindDoubleText:
		if p == RESP3 {
			mark := byte('(')
			if v.kind == kindDoubleText {
				mark = ','
			}
			return append(append(append(dst, mark), v.bytes()...), '\r', '\n')
		}
		return redcon.AppendBulk(dst, v.bytes())
	}
	if p == RESP3 {
		dst = AppendHeader(dst, '=', len(v.bytes())+len("txt:"))
		return append(append(append(dst, "txt:"...), v.bytes()...), '\r', '\n')
	}
	return redcon.AppendBulk(dst, v.bytes())
}

// AppendHeader writes the head of an aggregate: its mark ('*', '%', '~', '>', '=') and count.
func AppendHeader(dst []byte, mark byte, n int) []byte {
	if mark == '*' {
		return redcon.AppendArray(dst, n)
	}
	dst = append(dst, mark)
	dst = strconv.AppendInt(dst, int64(n), 10)
	return append(dst, '\r', '\n')
}

// AppendDouble writes f as Redis does: a double in RESP3, a bulk string in RESP2.
func AppendDouble(dst []byte, f float64, p Protocol) []byte {
	var buf [32]byte
	return appendDigits(dst, FormatDouble(buf[:0], f), p)
}

func appendDigits(dst, digits []byte, p Protocol) []byte {
	if p == RESP3 {
		return append(append(append(dst, ','), digits...), '\r', '\n')
	}
	return redcon.AppendBulk(dst, digits)
}

// FormatDouble appends f as C's %.17g, which is what Redis 7.0 replies with: 0.1 is
// 0.10000000000000001.
func FormatDouble(dst []byte, f float64) []byte {
	const (
		digits   = 17
		exactMax = 1e17 // integers from here on have an exponent
	)
	switch {
	case math.IsInf(f, 1):
		return append(dst, "inf"...)
	case math.IsInf(f, -1):
		return append(dst, "-inf"...)
	case math.IsNaN(f):
		return append(dst, "nan"...)
	case f != 0 && f == math.Trunc(f) && math.Abs(f) < exactMax:
		return strconv.AppendInt(dst, int64(f), 10)
	}
	return strconv.AppendFloat(dst, f, 'g', digits, 64)
}

// FormatShortDouble appends the fewest digits that read back as f, laid out as by Redis 7.2 and
// later:
//
//	19.99   0.000015   1.5e-6   0.00123456789   1.234e-4   1.234567812345679e+7   1e+19
func FormatShortDouble(dst []byte, f float64) []byte {
	switch {
	case f == 0 || math.IsInf(f, 0) || math.IsNaN(f):
		return FormatDouble(dst, f)
	case f == math.Trunc(f) && math.Abs(f) <= 1<<62:
		return strconv.AppendInt(dst, int64(f), 10)
	}
	const (
		zerosMax    = 7 // after the last digit of an integer
		decimalsMax = 6 // more are written only if the exponent is small
		exponentMax = 3
	)
	var buf [32]byte
	text := strconv.AppendFloat(buf[:0], math.Abs(f), 'e', -1, 64)
	e := bytes.IndexByte(text, 'e')
	exponent, _ := strconv.Atoi(string(text[e+1:]))
	decimals, magnitude := max(0, e-len("0."))-exponent, max(exponent, -exponent)
	if -zerosMax <= decimals && decimals <= decimalsMax || magnitude <= exponentMax {
		return strconv.AppendFloat(dst, f, 'f', -1, 64)
	}
	if f < 0 {
		dst = append(dst, '-')
	}
	return strconv.AppendInt(append(dst, text[:e+len("e+")]...), int64(magnitude), 10)
}
