package lua

import "strings"

// StringBuilder builds a string piece by piece. It charges for memory before it allocates it.
type StringBuilder struct {
	*Call
	Bytes        []byte // after Reserve, callers may append to it
	chargedBytes int
	extraBytes   int // other memory that the function holds
}

// bufferBytesPerStep is less than bytesPerStep, since the smaller buffers before the last one had
// to be filled too.
const bufferBytesPerStep = 8

const (
	bufferMin   = 64 // size of a buffer when it first grows
	bufferSpare = 32 // a string may have this much unused capacity, plus half of its length
)

// NewBuffer returns an empty StringBuilder.
func (c *Call) NewBuffer() StringBuilder { return StringBuilder{Call: c} }

// Reserve makes sure that n more bytes fit.
func (b *StringBuilder) Reserve(n int) {
	if need := len(b.Bytes) + n; need > b.chargedBytes {
		if b.chargedBytes > 0 {
			need = max(need, 2*b.chargedBytes, bufferMin)
		}
		b.Pin(b.extraBytes + b.chargedBytes)
		b.Grow(need - b.chargedBytes)
		b.Charge((need - b.chargedBytes) / bufferBytesPerStep)
		b.chargeAlloc(3 * b.chargedBytes) // the buffer doubles, and the earlier one is copied
		b.chargedBytes = need
		if b.limits.StrictAccounting {
			b.Pin(b.extraBytes + need)
		}
		b.Bytes = append(make([]byte, 0, need), b.Bytes...)
	}
}

// Add adds a text.
func (b *StringBuilder) Add(s string) {
	b.Reserve(len(s))
	b.Bytes = append(b.Bytes, s...)
}

// AddByte adds a byte.
func (b *StringBuilder) AddByte(c byte) {
	b.Reserve(1)
	b.Bytes = append(b.Bytes, c)
}

// Value returns the string. The buffer must not be used afterwards.
func (b *StringBuilder) Value() Value {
	b.Charge(stepsNewString)
	b.Grow(bytesString)
	return newString(compactString(b.Bytes))
}

// compactString is textOf, but copies b if it has much unused capacity, which would not be counted
// for the string.
func compactString(b []byte) string {
	if cap(b)-len(b) > len(b)/2+bufferSpare {
		return string(b)
	}
	return textOf(b)
}

// NewSubstring creates a string from a part of another one. It copies the part, which would
// otherwise keep the whole string in memory while counting only its own length.
func (s *State) NewSubstring(text string) Value {
	s.Charge(stepsNewString + len(text)/bytesPerStep)
	s.Grow(bytesString + len(text))
	s.chargeCopy(len(text))
	return newString(strings.Clone(text))
}
