package rdb

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
)

// This file converts the binary forms of JSON documents to text.

// jsonDepthMax is how deeply arrays and objects may be nested, as in Redis.
const jsonDepthMax = 128

// appendJSONString appends a quoted string. Whether it is UTF-8 is left to the reader of the text.
func appendJSONString(dst, b []byte) []byte {
	dst = append(dst, '"')
	for _, c := range b {
		if c < ' ' || c == '"' || c == '\\' {
			dst = fmt.Appendf(dst, `\u%04x`, c)
		} else {
			dst = append(dst, c)
		}
	}
	return append(dst, '"')
}

// appendJSONFloat appends a float of 32 or 64 bits so that it is not taken for an integer.
func appendJSONFloat(dst []byte, f float64, bits int) []byte {
	if math.IsInf(f, 0) || math.IsNaN(f) {
		return append(dst, "null"...)
	}
	return strconv.AppendFloat(dst, f, 'e', -1, bits)
}

// Kinds of the nodes in a jsonTree.
const (
	nodeNull = 1 << iota
	nodeString
	nodeNumber
	nodeInteger
	nodeBool
	nodeObject
	nodeArray
	nodeMember
)

func (r *moduleReader) appendJSONTree(dst []byte, depth int) []byte {
	if r.err == nil {
		r.err = r.s.spend(elementBytes)
	}
	switch node := r.number(); {
	case node == nodeNull:
		return append(dst, "null"...)
	case node == nodeString:
		return appendJSONString(dst, r.string())
	case node == nodeNumber:
		return appendJSONFloat(dst, r.double(), 64)
	case node == nodeInteger:
		return strconv.AppendInt(dst, int64(r.number()), 10)
	case node == nodeBool:
		return strconv.AppendBool(dst, bytes.HasPrefix(r.string(), []byte("1")))
	case (node == nodeObject || node == nodeArray) && depth < jsonDepthMax:
		brackets := map[uint64]string{nodeObject: "{}", nodeArray: "[]"}[node]
		dst = append(dst, brackets[0])
		for i, n := uint64(0), r.number(); i < n && r.err == nil; i++ {
			if i > 0 {
				dst = append(dst, ',')
			}
			if node == nodeObject && r.number() == nodeMember {
				dst = append(appendJSONString(dst, r.string()), ':')
			}
			dst = r.appendJSONTree(dst, depth+1)
		}
		return append(dst, brackets[1])
	case r.err == nil:
		r.err = corrupt("a JSON document has a node of the kind %d at depth %d", node, depth)
	}
	return dst
}

// Major types of CBOR (RFC 8949).
const (
	cborUnsigned = iota
	cborNegative
	cborBytes
	cborText
	cborArray
	cborMap
	cborTag
	cborSimple
)

// Tags of arrays of numbers. RFC 8746 defines 64 to 87 by their bits.
const (
	tagTypedArray   = 64
	tagFloat        = 16
	tagSigned       = 8
	tagLittleEndian = 4
	tagBFloat16     = 0x10000 // Redis' own
)

// cborReader converts the subset of CBOR that Redis writes. Its methods return false for anything
// else, and if out has become longer than outMax.
type cborReader struct {
	b, out []byte
	outMax uint64
}

// jsonFromCBOR returns the text of a document; false if its form is unknown.
func jsonFromCBOR(s *byteSource, b []byte) (text []byte, known bool, err error) {
	r := cborReader{b: b, outMax: s.expandBytesLeft}
	known = r.value(0) && len(r.b) == 0
	if uint64(len(r.out)) > r.outMax {
		return nil, false, ErrLimit
	}
	s.expandBytesLeft -= uint64(len(r.out))
	return r.out, known, s.spendString(uint64(len(r.out)))
}

// head reads the major type and the number that start a value, and the size of that number.
func (r *cborReader) head() (major byte, n uint64, size int, ok bool) {
	if len(r.b) == 0 || r.b[0]&31 > 27 {
		return 0, 0, 0, false
	}
	if major, n = r.b[0]>>5, uint64(r.b[0]&31); n >= 24 {
		size, n = 1<<(n-24), 0
	}
	if len(r.b) <= size {
		return 0, 0, 0, false
	}
	for _, c := range r.b[1 : 1+size] {
		n = n<<8 | uint64(c)
	}
	r.b = r.b[1+size:]
	return major, n, size, uint64(len(r.out)) <= r.outMax
}

func (r *cborReader) value(depth int) bool {
	major, n, size, ok := r.head()
	switch {
	case !ok:
		return false
	case major == cborUnsigned:
		r.out = strconv.AppendUint(r.out, n, 10)
	case major == cborNegative && n <= math.MaxInt64:
		r.out = strconv.AppendInt(r.out, -1-int64(n), 10)
	case major == cborText && n <= uint64(len(r.b)):
		r.out, r.b = appendJSONString(r.out, r.b[:n]), r.b[n:]
	case major == cborArray || major == cborMap:
		return depth < jsonDepthMax && r.container(major, n, depth+1)
	case major == cborTag:
		return r.typedArray(n)
	case major == cborSimple && size >= 2:
		r.out = appendJSONFloat(r.out, floatOfBits(n, size), 64)
	case major == cborSimple && size == 0 && 20 <= n && n <= 22:
		r.out = append(r.out, [...]string{"false", "true", "null"}[n-20]...)
	default:
		return false
	}
	return true
}

func (r *cborReader) container(major byte, n uint64, depth int) bool {
	brackets := "[]"
	if major == cborMap {
		brackets = "{}"
	}
	r.out = append(r.out, brackets[0])
	for i := range n {
		if i > 0 {
			r.out = append(r.out, ',')
		}
		if major == cborMap {
			if len(r.b) == 0 || r.b[0]>>5 != cborText || !r.value(depth) {
				return false
			}
			r.out = append(r.out, ':')
		}
		if !r.value(depth) {
			return false
		}
	}
	r.out = append(r.out, brackets[1])
	return true
}

func (r *cborReader) typedArray(tag uint64) bool {
	isFloat, size := tag&tagFloat != 0, 1<<(tag&3)
	if isFloat || tag == tagBFloat16 {
		size *= 2
	}
	isKnown := tag == tagBFloat16 ||
		tag&^31 == tagTypedArray && size <= 8 && (size == 1 || tag&tagLittleEndian != 0) && !(isFloat && tag&tagSigned != 0)
	major, n, _, ok := r.head()
	if !ok || !isKnown || major != cborBytes || n > uint64(len(r.b)) || n%uint64(size) != 0 {
		return false
	}
	r.out = append(r.out, '[')
	for at := 0; at < int(n) && uint64(len(r.out)) <= r.outMax; at += size {
		if at > 0 {
			r.out = append(r.out, ',')
		}
		var b [8]byte
		copy(b[:], r.b[at:at+size])
		switch bits, unused := binary.LittleEndian.Uint64(b[:]), 64-8*size; {
		case tag == tagBFloat16:
			r.out = appendJSONFloat(r.out, floatOfBits(bits<<16, 4), 32)
		case isFloat:
			r.out = appendJSONFloat(r.out, floatOfBits(bits, size), max(8*size, 32))
		case tag&tagSigned != 0:
			r.out = strconv.AppendInt(r.out, int64(bits<<unused)>>unused, 10)
		default:
			r.out = strconv.AppendUint(r.out, bits, 10)
		}
	}
	r.out, r.b = append(r.out, ']'), r.b[n:]
	return true
}

// floatOfBits returns an IEEE 754 number of 2, 4 or 8 bytes.
func floatOfBits(bits uint64, size int) float64 {
	switch size {
	case 8:
		return math.Float64frombits(bits)
	case 4:
		return float64(math.Float32frombits(uint32(bits)))
	}
	exponent, fraction := int(bits>>10&31), float64(bits&1023)
	f := math.Ldexp(fraction, -24)
	if exponent == 31 {
		return math.NaN() // or infinite, which JSON lacks too
	} else if exponent > 0 {
		f = math.Ldexp(1024+fraction, exponent-25)
	}
	if bits&(1<<15) != 0 {
		return -f
	}
	return f
}
