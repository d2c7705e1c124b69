package vectorset

import (
	"encoding/binary"
	"math"
	"math/bits"
	"unsafe"

	"github.com/redoubt-db/redoubt/internal/dot"
)

// Target is a vector that is prepared for comparison with many members.
type Target struct {
	format Format
	floats []float32 // for Float32
	ints   []int16   // for Int8
	step   float32   // for Int8: the value of the component 1
	bits   []byte    // for Binary
}

// Target prepares a vector of Dim components, which it overwrites. The vector is quantized like a
// member, as in Redis.
func (f Format) Target(vector []float32) *Target {
	m, t := f.Quantize(vector), &Target{format: f}
	switch f.Quantization {
	case Float32:
		t.floats = vector
	case Int8:
		t.ints, t.step = make([]int16, f.Dim), m.Range/math.MaxInt8
		for i, c := range m.Components {
			t.ints[i] = int16(int8(c))
		}
	case Binary:
		t.bits = m.Components
	}
	return t
}

// Distance returns the cosine distance to a stored member: 0 for the same direction, and 2 for the
// opposite one. For Binary it is twice the share of bits that differ.
func (t *Target) Distance(stored []byte) float32 {
	var d float32
	switch components := stored[t.format.headerLen():t.format.VectorLen()]; t.format.Quantization {
	case Float32:
		d = 1 - floatProduct(t.floats, components)
	case Int8:
		product := dot.Product(t.ints, unsafe.Slice((*int8)(unsafe.Pointer(&components[0])), len(components)))
		d = 1 - float32(float32(product)*float32(t.step*float32(floatAt(stored[4:])/math.MaxInt8)))
	case Binary:
		differing := 0
		for i := 0; i < len(components); i += 8 {
			differing += bits.OnesCount64(binary.LittleEndian.Uint64(components[i:]) ^ binary.LittleEndian.Uint64(t.bits[i:]))
		}
		d = float32(2*differing) / float32(t.format.Dim)
	}
	if math.IsNaN(float64(d)) { // a member from a dump may have any bits
		return 1
	}
	return min(max(d, 0), 2)
}

// floatProduct has four sums, so that an addition need not wait for the previous one.
func floatProduct(a []float32, b []byte) float32 {
	var s0, s1, s2, s3 float32
	for ; len(a) >= 4 && len(b) >= 16; a, b = a[4:], b[16:] {
		s0 += float32(a[0] * floatAt(b[0:4]))
		s1 += float32(a[1] * floatAt(b[4:8]))
		s2 += float32(a[2] * floatAt(b[8:12]))
		s3 += float32(a[3] * floatAt(b[12:16]))
	}
	for i, x := range a {
		s0 += float32(x * floatAt(b[4*i:]))
	}
	return (s0 + s1) + (s2 + s3)
}

// Score converts a distance to the similarity that clients see: 1 for the same direction, and 0 for
// the opposite one.
func Score(distance float32) float64 { return 1 - float64(float64(distance)/2) }
