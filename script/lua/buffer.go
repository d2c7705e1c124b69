package lua

import "strings"

// Buffer builds a string piece by piece. It charges for memory before it allocates it.
type Buffer struct {
	*Call
	Bytes   []byte // after Room, callers may append to it
	charged int
	beside  int // bytes that the function holds in addition
}

// bytesMadePerStep is less than bytesPerStep, since the smaller buffers before the last one had to be filled too.
const bytesMadePerStep = 8

const (
	bufferMin   = 64 // size of a buffer when it first grows
	bufferSpare = 32 // a string may have this much unused room, in addition to half of its length
)

// NewBuffer returns an empty one.
func (c *Call) NewBuffer() Buffer { return Buffer{Call: c} }

// Room makes sure that n more bytes fit.
func (b *Buffer) Room(n int) {
	if need := len(b.Bytes) + n; need > b.charged {
		if b.charged > 0 {
			need = max(need, 2*b.charged, bufferMin)
		}
		b.Hold(b.beside + b.charged)
		b.Grow(need - b.charged)
		b.Charge((need - b.charged) / bytesMadePerStep)
		b.fresh(3 * b.charged) // the buffer doubles, and the earlier one is copied
		b.charged = need
		if b.limits.Strict {
			b.Hold(b.beside + need)
		}
		b.Bytes = append(make([]byte, 0, need), b.Bytes...)
	}
}

// Add adds a text.
func (b *Buffer) Add(s string) {
	b.Room(len(s))
	b.Bytes = append(b.Bytes, s...)
}

// AddByte adds a byte.
func (b *Buffer) AddByte(c byte) {
	b.Room(1)
	b.Bytes = append(b.Bytes, c)
}

// Value is the string. The buffer must not be used any more.
func (b *Buffer) Value() Value {
	b.Charge(stepsNewString)
	b.Grow(bytesString)
	return newString(fitted(b.Bytes))
}

// fitted is textOf, but makes a copy if b has much unused room, for which the string would not count.
func fitted(b []byte) string {
	if cap(b)-len(b) > len(b)/2+bufferSpare {
		return string(b)
	}
	return textOf(b)
}

// NewPart makes a string from a part of another one. It copies the part, which would otherwise keep the whole string in memory, and count
// only for its own length.
func (s *State) NewPart(text string) Value {
	s.Charge(stepsNewString + len(text)/bytesPerStep)
	s.Grow(bytesString + len(text))
	s.copies(len(text))
	return newString(strings.Clone(text))
}
