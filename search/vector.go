package search

import (
	"encoding/binary"
	"math"
)

// componentBytes returns the size of one component of a vector, or 0 for an unknown type.
func componentBytes(componentType string) int {
	switch componentType {
	case "FLOAT64":
		return 8
	case "FLOAT32":
		return 4
	case "FLOAT16", "BFLOAT16":
		return 2
	case "INT8", "UINT8":
		return 1
	}
	return 0
}

// blobBytes returns the size of a vector in a hash or a query.
func (o *VectorOptions) blobBytes() int { return o.Dimensions * componentBytes(o.Type) }

// decode stores the components of a little-endian blob of the right size in dst.
func (o *VectorOptions) decode(dst []float64, blob []byte) {
	switch o.Type {
	case "FLOAT32":
		for i := 0; i < len(dst) && len(blob) >= 4; i, blob = i+1, blob[4:] { // this form needs no checks of bounds
			dst[i] = float64(math.Float32frombits(binary.LittleEndian.Uint32(blob)))
		}
	case "FLOAT64":
		for i := range dst {
			dst[i] = math.Float64frombits(binary.LittleEndian.Uint64(blob[8*i:]))
		}
	case "FLOAT16":
		for i := range dst {
			dst[i] = halfFloat(binary.LittleEndian.Uint16(blob[2*i:]))
		}
	case "BFLOAT16":
		for i := range dst {
			dst[i] = float64(math.Float32frombits(uint32(binary.LittleEndian.Uint16(blob[2*i:])) << 16))
		}
	case "INT8":
		for i := range dst {
			dst[i] = float64(int8(blob[i]))
		}
	case "UINT8":
		for i := range dst {
			dst[i] = float64(blob[i])
		}
	}
}

// decodeStored decodes one of fieldValue.vectors.
func (o *VectorOptions) decodeStored(dst []float64, stored []byte, isJSON bool) {
	if isJSON {
		o.decodeJSON(dst, stored)
	} else {
		o.decode(dst, stored)
	}
}

// halfFloat converts a binary16 of IEEE 754. Its bits are moved to those of a float32, and the
// product corrects the exponent's bias, also for subnormal numbers.
func halfFloat(h uint16) float64 {
	const exponentMask = 0x7c00
	bits := uint32(h&0x8000)<<16 | uint32(h&0x7fff)<<13
	if h&exponentMask == exponentMask {
		return float64(math.Float32frombits(bits | 0x7f800000))
	}
	return float64(math.Float32frombits(bits)) * 0x1p112
}

// queryVector is the vector of a query, from which distances are measured.
type queryVector struct {
	field      int
	options    *VectorOptions
	components []float64
	norm       float64 // squared
	buf        []float64
	rounded    *roundedQuery // nil until it is needed

	lastDocument int // the document.number for which lastDistance is valid
	lastDistance float64
}

func newQueryVector(x *Index, field int, blob []byte) (*queryVector, error) {
	o := &x.Fields[field].Vector
	if len(blob) != o.blobBytes() {
		return nil, errorf("Error parsing vector similarity query: query vector blob size (%d) does not match index's expected size (%d).",
			len(blob), o.blobBytes())
	}
	q := &queryVector{field: field, options: o, components: make([]float64, o.Dimensions), buf: make([]float64, o.Dimensions)}
	o.decode(q.components, blob)
	_, q.norm = products(q.components, q.components)
	return q, nil
}

// distanceTo returns the distance of a document's nearest vector. ok is false if it has none.
func (q *queryVector) distanceTo(d *document) (distance float64, ok bool) {
	vectors := d.field(q.field).vectors
	if q.lastDocument != d.number {
		q.lastDocument, q.lastDistance = d.number, math.Inf(1)
		for _, v := range vectors {
			if d.spend(len(q.buf) / 2); d.index.OnJSON {
				d.spend(len(q.buf) * stepsPerFloat)
			}
			q.options.decodeStored(q.buf, v, d.index.OnJSON)
			q.lastDistance = min(q.lastDistance, q.distance(q.buf))
		}
	}
	return q.lastDistance, len(vectors) > 0
}

// distance uses Redis' definitions: the square of the Euclidean distance, one minus the inner
// product, or one minus the cosine. A vector with a NaN is infinitely far away.
func (q *queryVector) distance(v []float64) (distance float64) {
	switch q.options.Metric {
	case "L2":
		for i, a := range q.components {
			distance += float64((a - v[i]) * (a - v[i]))
		}
	case "IP":
		dot, _ := products(q.components, v)
		distance = 1 - dot
	default:
		dot, norm := products(q.components, v)
		if distance = 1; norm != 0 && q.norm != 0 { // a vector of zeros has no direction
			distance = max(1-dot/math.Sqrt(norm*q.norm), 0)
		}
	}
	if math.IsNaN(distance) {
		return math.Inf(1)
	}
	if q.options.Type != "FLOAT64" {
		return float64(float32(distance))
	}
	return distance
}

// products returns the inner products of a with b, and of b with itself. Two sums each let the
// processor overlap the additions.
func products(a, b []float64) (ab, bb float64) {
	var ab2, bb2 float64
	b = b[:len(a)]
	i := 0
	for ; i+1 < len(a); i += 2 {
		ab, bb = ab+float64(a[i]*b[i]), bb+float64(b[i]*b[i])
		ab2, bb2 = ab2+float64(a[i+1]*b[i+1]), bb2+float64(b[i+1]*b[i+1])
	}
	if i < len(a) {
		ab, bb = ab+float64(a[i]*b[i]), bb+float64(b[i]*b[i])
	}
	return ab + ab2, bb + bb2
}
