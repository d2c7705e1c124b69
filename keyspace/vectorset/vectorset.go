// Package vectorset has the computations of vector sets: how a vector is quantized and stored, the
// distance between two vectors, and the filter expressions of VSIM. It knows nothing of keys.
//
// Every result is the same on all processors. Each product of floats is converted explicitly,
// because Go may otherwise fuse it with a sum, as it does on arm64.
package vectorset

import (
	"encoding/binary"
	"math"
)

// Limits of a Format, as in Redis.
const (
	DimMax   = 1 << 16
	LinksMin = 4
	LinksMax = 4096
)

// Quantization says how the components of a vector are stored. The numbers are on disk, and are
// those of Redis' RDB files.
type Quantization uint8

const (
	Float32 Quantization = iota // four bytes each
	Int8                        // one byte each, relative to the largest component
	Binary                      // one bit each: whether it is positive
)

// String returns the name that VINFO shows.
func (q Quantization) String() string { return [...]string{"f32", "int8", "bin"}[q] }

// Format is what all members of a set have in common.
type Format struct {
	Quantization Quantization
	Dim          int // components of a stored vector
	InputDim     int // components before the projection of REDUCE; 0 without one
	Links        int // the option M. It only decides how many neighbors VLINKS returns
}

// Widths in bits of the fields of a packed Format.
const (
	dimBits          = 17
	linksBits        = 13
	quantizationBits = 2
)

// Pack returns the format as one number, which is stored on disk.
func (f Format) Pack() uint64 {
	return ((uint64(f.InputDim)<<dimBits|uint64(f.Dim))<<linksBits|uint64(f.Links))<<quantizationBits | uint64(f.Quantization)
}

// Unpack is the inverse of Format.Pack.
func Unpack(n uint64) Format {
	take := func(bits int) int {
		field := n & (1<<bits - 1)
		n >>= bits
		return int(field)
	}
	return Format{Quantization: Quantization(take(quantizationBits)), Links: take(linksBits), Dim: take(dimBits), InputDim: take(dimBits)}
}

// Member is the value of one member. It is stored as
//
//	Norm (4 bytes), Range (4 bytes, only for Int8), Components, Attributes
type Member struct {
	Norm       float32 // length of the original vector; 1 for a zero vector, and infinite if the length was not finite
	Range      float32 // for Int8, the value of the component 127
	Components []byte  // the vector with length 1, quantized
	Attributes []byte  // normally a JSON object; empty if there are none
}

func (f Format) headerLen() int {
	if f.Quantization == Int8 {
		return 8
	}
	return 4
}

func (f Format) componentsLen() int {
	switch f.Quantization {
	case Int8:
		return f.Dim
	case Binary:
		return (f.Dim + 63) / 64 * 8
	}
	return 4 * f.Dim
}

// VectorLen returns the length of a stored member without attributes.
func (f Format) VectorLen() int { return f.headerLen() + f.componentsLen() }

// Append appends the stored form of a member.
func (f Format) Append(dst []byte, m Member) []byte {
	if dst = AppendFloats(dst, m.Norm); f.Quantization == Int8 {
		dst = AppendFloats(dst, m.Range)
	}
	return append(append(dst, m.Components...), m.Attributes...)
}

// Decode returns a stored member, which aliases its argument.
func (f Format) Decode(stored []byte) Member {
	m := Member{Norm: floatAt(stored), Components: stored[f.headerLen():f.VectorLen()], Attributes: stored[f.VectorLen():]}
	if f.Quantization == Int8 {
		m.Range = floatAt(stored[4:])
	}
	return m
}

// Quantize returns a member with a vector of Dim components, which it overwrites. It rounds as
// Redis does on amd64, so VEMB returns the same numbers.
func (f Format) Quantize(vector []float32) Member {
	m := Member{Norm: normalize(vector)}
	switch f.Quantization {
	case Float32:
		m.Components = AppendFloats(make([]byte, 0, f.componentsLen()), vector...)
	case Int8:
		m.Components, m.Range = quantizeInt8(vector)
	case Binary:
		m.Components = make([]byte, f.componentsLen())
		for i, x := range vector {
			if x > 0 {
				m.Components[i/8] |= 1 << (i % 8)
			}
		}
	}
	return m
}

// normalize scales a vector to the length 1, and returns Member.Norm. A vector without a finite
// length has no direction, and becomes zero. Redis accepts such vectors, so refusing them would
// stop replication from it.
func normalize(vector []float32) float32 {
	var sum float32
	rest := vector
	for ; len(rest) >= 4; rest = rest[4:] {
		sum += float32(rest[0]*rest[0]) + float32(rest[1]*rest[1]) + float32(rest[2]*rest[2]) + float32(rest[3]*rest[3])
	}
	for _, x := range rest {
		sum += float32(x * x)
	}
	if sum == 0 {
		return 1
	}
	if !isFinite(sum) {
		clear(vector)
		return float32(math.Inf(1))
	}
	norm := float32(math.Sqrt(float64(sum)))
	for i := range vector {
		vector[i] /= norm
	}
	return norm
}

func quantizeInt8(vector []float32) (components []byte, largest float32) {
	components = make([]byte, len(vector))
	for _, x := range vector {
		largest = max(largest, x, -x)
	}
	scale := math.MaxInt8 / largest
	if !isFinite(scale) { // converting an infinite product to an integer would depend on the processor
		return components, 0
	}
	for i, x := range vector {
		components[i] = byte(int8(math.Round(float64(float32(x * scale)))))
	}
	return components, largest
}

// Vector returns the vector of a member, as far as quantization has preserved it. The components of
// a Binary one are 1 and -1.
func (f Format) Vector(m Member) []float32 {
	vector := make([]float32, f.Dim)
	for i := range vector {
		switch f.Quantization {
		case Float32:
			vector[i] = floatAt(m.Components[4*i:]) * m.Norm
		case Int8:
			vector[i] = float32(int8(m.Components[i])) * m.Range / math.MaxInt8 * m.Norm
		case Binary:
			vector[i] = float32(int(m.Components[i/8]>>(i%8)&1)*2 - 1)
		}
		if math.IsNaN(float64(vector[i])) {
			vector[i] = math.Float32frombits(quietNaN)
		}
	}
	return vector
}

// quietNaN replaces every NaN in a result, because processors differ in the sign that they give it.
const quietNaN = 0x7fc00000

// Project reduces a vector of InputDim components to Dim components. Like Redis, it multiplies with
// the first rows of a Hadamard matrix: the entry (i, j) is negative if i&j has an odd number of
// bits. The fast Walsh-Hadamard transform does that in O(n log n), without storing the matrix.
func (f Format) Project(vector []float32) []float32 {
	n := 1
	for n < len(vector) {
		n *= 2
	}
	sums := make([]float64, n)
	for i, x := range vector {
		sums[i] = float64(x)
	}
	for half := 1; half < n; half *= 2 {
		for block := 0; block < n; block += 2 * half {
			for i := block; i < block+half; i++ {
				sums[i], sums[i+half] = sums[i]+sums[i+half], sums[i]-sums[i+half]
			}
		}
	}
	projected, scale := make([]float32, f.Dim), math.Sqrt(float64(len(vector)))
	for i := range projected {
		projected[i] = float32(sums[i%n] / scale)
	}
	return projected
}

// AppendFloats appends floats in the form that the argument FP32 has: little endian.
func AppendFloats(dst []byte, floats ...float32) []byte {
	for _, x := range floats {
		dst = binary.LittleEndian.AppendUint32(dst, math.Float32bits(x))
	}
	return dst
}

// Floats is the inverse of AppendFloats.
func Floats(blob []byte) []float32 {
	floats := make([]float32, len(blob)/4)
	for i := range floats {
		floats[i] = floatAt(blob[4*i:])
	}
	return floats
}

func floatAt(b []byte) float32 { return math.Float32frombits(binary.LittleEndian.Uint32(b)) }

func isFinite(x float32) bool { return x >= -math.MaxFloat32 && x <= math.MaxFloat32 }
