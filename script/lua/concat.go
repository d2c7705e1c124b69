package lua

import (
	"strconv"
	"unsafe"
)

// concat joins values from the right. It joins neighbouring strings and numbers in one step. It may
// change the slice.
func (c *Call) concat(values []Value, names []operandName) Value {
	for len(values) > 1 {
		last := len(values) - 1
		a, b := values[last-1], values[last]
		if isText(a) && isText(b) {
			from := last - 1
			for from > 0 && isText(values[from-1]) {
				from--
			}
			values[from] = c.join(values[from:])
			values = values[:from+1]
			continue
		}
		f := c.metatable(a).event(eventConcat)
		if f.IsNil() {
			f = c.metatable(b).event(eventConcat)
		}
		if f.IsNil() {
			wrong := last - 1
			if isText(a) {
				wrong = last
			}
			var o operandName
			if wrong < len(names) && len(values) == len(names) || wrong < last {
				o = names[wrong]
			}
			c.failOperand("concatenate", o, values[wrong])
		}
		values[last-1] = c.invoke1(f, a, b)
		values = values[:last]
	}
	return values[0]
}

func isText(v Value) bool { return v.isNumber() || v.isString() }

// join makes one string of several strings and numbers.
func (c *Call) join(values []Value) Value {
	size := 0
	for _, v := range values {
		if v.isString() {
			size += len(v.str().text)
		} else {
			c.ChargeStrict(workOfText + FormatSteps(v.float()))
			size += numberBytesMax
		}
	}
	c.Grow(size)
	c.chargeCopy(size)
	c.chargeAlloc(size / 4) // copying a long string delays the garbage collector
	b := make([]byte, 0, size)
	for _, v := range values {
		if v.isString() {
			b = append(b, v.str().text...)
		} else {
			b = appendNumber(b, v.float())
		}
	}
	c.Charge(stepsNewString + len(b)/bytesPerStep)
	c.Grow(bytesString)
	return newString(compactString(b))
}

const numberBytesMax = 24 // of a number as text

// appendNumber appends the text of FormatNumber.
func appendNumber(b []byte, f float64) []byte {
	if i := int64(f); float64(i) == f && i > 0 && i < 1e14 {
		return strconv.AppendInt(b, i, 10)
	}
	return append(b, FormatNumber(f)...)
}

// textOf returns a string that shares the memory of b. Nobody may change b afterwards.
func textOf(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
