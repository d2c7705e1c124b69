package lua

import (
	"math"
	"unsafe"
)

// Kind is the type of a value.
type Kind uint8

const (
	KindNil Kind = iota // the zero Value
	KindBoolean
	KindNumber
	KindString
	KindTable
	KindFunction
	KindUserdata // a constant of a library, such as cjson.null
	KindThread
	kindCell // not a value: the register of a captured local points to its cell
)

// String returns the name that type() returns.
func (k Kind) String() string {
	return [...]string{"nil", "boolean", "number", "string", "table", "function", "userdata", "thread"}[k]
}

// objectHeader is the beginning of every object that a value points to.
type objectHeader struct {
	kind             Kind
	memoryCountEpoch uint8 // sharedEpoch, or together with memoryCountMark the number of the last memory count that visited the object
	memoryCountMark  uint16
}

// Value is a Lua value: a pointer that determines the kind, and 64 bits. All numbers point to one
// shared header, and so do all booleans, so they are never allocated. The zero Value is nil.
type Value struct {
	object *objectHeader
	bits   uint64
}

// The headers of the kinds that need no object of their own.
var (
	booleanHeader  = objectHeader{kind: KindBoolean}
	numberHeader   = objectHeader{kind: KindNumber}
	userdataHeader = objectHeader{kind: KindUserdata}
)

// Nil, True and False are the values of these names.
var (
	Nil   = Value{}
	True  = Value{&booleanHeader, 1}
	False = Value{&booleanHeader, 0}
)

// Number is the value of a number.
func Number(f float64) Value { return Value{&numberHeader, math.Float64bits(f)} }

// Int returns a number value for an integer.
func Int(n int) Value { return Number(float64(n)) }

// Bool returns a boolean value.
func Bool(b bool) Value {
	if b {
		return True
	}
	return False
}

// Userdata returns a constant that is equal only to itself. There is one for each n. Null is
// Userdata(0).
func Userdata(n uint64) Value { return Value{&userdataHeader, n} }

// Kind returns the kind of the value.
func (v Value) Kind() Kind {
	if v.object == nil {
		return KindNil
	}
	return v.object.kind
}

// IsNil reports whether the value is nil.
func (v Value) IsNil() bool { return v.object == nil }

// Truth reports whether the value counts as true in a condition. Only nil and false do not.
func (v Value) Truth() bool { return v.object != nil && (v.object != &booleanHeader || v.bits != 0) }

// Number returns the number if the value is one. It does not convert strings: see ToNumber.
func (v Value) Number() (f float64, ok bool) {
	return math.Float64frombits(v.bits), v.object == &numberHeader
}

// Text returns the string if the value is one. It does not convert numbers: see ToText.
func (v Value) Text() (s string, ok bool) {
	if v.Kind() != KindString {
		return "", false
	}
	return v.str().text, true
}

// Table returns the table, or nil if the value is not a table.
func (v Value) Table() *Table {
	if v.Kind() != KindTable {
		return nil
	}
	return v.table()
}

// These methods do not check the kind.
func (v Value) str() *stringObject { return (*stringObject)(unsafe.Pointer(v.object)) }
func (v Value) table() *Table      { return (*Table)(unsafe.Pointer(v.object)) }
func (v Value) float() float64     { return math.Float64frombits(v.bits) }
func (v Value) isNumber() bool     { return v.object == &numberHeader }
func (v Value) isString() bool     { return v.object != nil && v.object.kind == KindString }
func (v Value) cell() *upvalueCell { return (*upvalueCell)(unsafe.Pointer(v.object)) }
func (v Value) thread() *coroutine { return (*coroutine)(unsafe.Pointer(v.object)) }
func (v Value) fn() *function      { return (*function)(unsafe.Pointer(v.object)) }
func (v Value) isTable() bool      { return v.object != nil && v.object.kind == KindTable }
func (v Value) isClosure() bool    { return v.object != nil && v.object.kind == KindFunction }

// RawEqual compares as rawequal does, without metamethods.
func RawEqual(a, b Value) bool {
	if a.object == b.object {
		return a.bits == b.bits && !a.isNumber() || a.isNumber() && a.float() == b.float()
	}
	return a.isString() && b.isString() && a.str().equal(b.str())
}
