package rdb

import (
	"bytes"
	"math"
	"math/bits"
	"slices"
)

// Redis saves a vector set with its search graph:
//
//	dimensions, members, quantization and M, flags, [input dimensions, projection matrix]
//	for each member: name, [attributes], components, n, and n numbers
//
// The last of these numbers holds the norm and the range. The others describe the graph, and are
// dropped. Redis would load a set without a graph, and then find nothing in it. So a set is written
// under another type name, which Redis refuses. That form has no matrix, and n is 1.
const (
	nameVectorSet      = "vectorset"
	nameBareVectorSet  = "redoubt-v"
	vectorSetVersion   = 0
	vectorGraphVersion = 1 // the newest known layout of a member's numbers

	vectorHasProjection = 1 << 0
	vectorHasAttributes = 1 << 1
)

// Limits and defaults of Redis.
const (
	vectorDimMax       = 1 << 16
	vectorLinksMax     = 4096
	vectorLinksDefault = 16
)

// Values of VectorSetValue.Quantization.
const (
	vectorFloat32 = 0
	vectorInt8    = 1
	vectorBinary  = 2
)

// VectorSetValue is a vector set.
type VectorSetValue struct {
	Quantization uint8          // 0 for 32-bit floats, 1 for bytes, and 2 for bits
	Dim          int            // components of a stored vector
	InputDim     int            // components before the projection with a Hadamard matrix; 0 without one
	Links        int            // the option M
	Members      []VectorMember // by name
}

// VectorMember is one member of a vector set.
type VectorMember struct {
	Name       []byte
	Components []byte  // the normalized and quantized vector
	Attributes []byte  // empty if there are none
	Norm       float32 // length of the original vector
	Range      float32 // the value of the byte 127; 0 for other quantizations
}

// vectorSet reads a vector set, which has a graph if it is from Redis. It returns nil, and may stop
// early, if the set is in an unknown form.
func (r *moduleReader) vectorSet(hasGraph bool) *VectorSetValue {
	dim := r.number()
	n := r.number()
	config := r.number()
	flags := r.number()
	inputDim := uint64(0)
	quantization := config & 0xff
	links := config >> 8
	if flags&vectorHasProjection != 0 {
		inputDim = r.number()
	}
	switch {
	case r.err != nil:
		return nil
	case dim == 0 || n == 0 || flags&vectorHasProjection != 0 && inputDim == 0:
		r.err = corrupt("a vector set has %d members with %d dimensions, projected from %d", n, dim, inputDim)
		return nil
	case r.s.file == nil && n > r.s.itemsLeft:
		r.err = ErrLimit
		return nil
	case max(dim, inputDim) > vectorDimMax, quantization > vectorBinary, links > vectorLinksMax,
		flags > vectorHasProjection|vectorHasAttributes:
		return nil
	case links == 0:
		links = vectorLinksDefault
	}
	set := &VectorSetValue{Quantization: uint8(quantization), Dim: int(dim), InputDim: int(inputDim), Links: int(links)}
	if hasGraph && inputDim != 0 && !isHadamard(r.string(), set.Dim, set.InputDim) {
		return nil
	}
	for ; n > 0 && r.err == nil; n-- {
		m, known := r.vectorMember(set, flags)
		if !known {
			return nil
		}
		set.Members = append(set.Members, m)
	}
	slices.SortFunc(set.Members, func(a, b VectorMember) int { return bytes.Compare(a.Name, b.Name) })
	for i := 1; i < len(set.Members) && r.err == nil; i++ {
		if name := set.Members[i].Name; bytes.Equal(name, set.Members[i-1].Name) {
			r.err = corrupt("%.200q is there twice", name)
		}
	}
	return set
}

func (r *moduleReader) vectorMember(set *VectorSetValue, flags uint64) (m VectorMember, known bool) {
	m.Name = r.string()
	if flags&vectorHasAttributes != 0 {
		m.Attributes = r.string()
	}
	m.Components = r.string()
	n, last := r.number(), uint64(0)
	want := [...]int{vectorFloat32: 4 * set.Dim, vectorInt8: set.Dim, vectorBinary: (set.Dim + 63) / 64 * 8}[set.Quantization]
	if r.err == nil && (len(m.Components) != want || n == 0) {
		r.err = corrupt("the vector %.200q has %d bytes instead of %d, and %d numbers", m.Name, len(m.Components), want, n)
	}
	for i := uint64(0); i < n && r.err == nil; i++ {
		if last = r.number(); i == 1 && last>>24 > vectorGraphVersion {
			return m, false
		}
	}
	m.Norm = math.Float32frombits(uint32(last))
	if set.Quantization == vectorInt8 {
		m.Range = math.Float32frombits(uint32(last >> 32))
	}
	return m, true
}

// isHadamard reports whether a projection matrix is the one that Redis 8 creates for these
// dimensions.
func isHadamard(matrix []byte, rows, columns int) bool {
	if len(matrix) != 4*rows*columns {
		return false
	}
	scale := float32(1 / math.Sqrt(float64(columns)))
	for i := range rows * columns {
		want := math.Float32bits(scale) | uint32(bits.OnesCount(uint(i/columns&(i%columns))))<<31
		if uint32(readLittleEndian(matrix[4*i:4*i+4])) != want {
			return false
		}
	}
	return true
}

func (e *encoder) vectorSet(set *VectorSetValue) {
	e.vectorSetHeader(set, len(set.Members))
	e.vectorMembers(set.Members)
}

func (e *encoder) vectorSetHeader(set *VectorSetValue, memberCount int) {
	e.length(moduleID(nameBareVectorSet, vectorSetVersion))
	e.moduleNumbers(uint64(set.Dim), uint64(memberCount), uint64(set.Links)<<8|uint64(set.Quantization))
	if set.InputDim == 0 {
		e.moduleNumbers(vectorHasAttributes)
	} else {
		e.moduleNumbers(vectorHasAttributes|vectorHasProjection, uint64(set.InputDim))
	}
}

func (e *encoder) vectorMembers(members []VectorMember) {
	for i := range members {
		m := &members[i]
		e.moduleString(m.Name)
		e.moduleString(m.Attributes)
		e.moduleString(m.Components)
		e.moduleNumbers(1, uint64(math.Float32bits(m.Range))<<32|uint64(math.Float32bits(m.Norm)))
	}
}
