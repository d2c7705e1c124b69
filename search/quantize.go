package search

import (
	"math"
	"slices"

	"github.com/redoubt-db/redoubt/internal/dot"
)

// The index keeps one byte for each component of a vector, and the length of the rounding error.
// That bounds the distance to any query, so only the vectors whose bounds reach the result have to
// be read in full. With a query q and a vector v, rounded to Q and V:
//
//	q·v - Q·V = q·(v-V) + (q-Q)·V
//	|q·v - Q·V| <= |q| |v-V| + |q-Q| (|v| + |v-V|)        by Cauchy-Schwarz
//
// All three metrics follow from q·v and the exact lengths.
//
// The rounding error grows with the largest component that has to fit into a byte. In the vectors
// of some embedding models, a few components are up to thirty times as large as the others. So the
// largest ones are stored separately, in two bytes each:
//
//	v          0.02  -0.65  -0.05  0.01
//	one scale     4   -127    -10     2
//	outliers     51      0   -127    25    and -1651 at position 1
//
// Subtracting the mean of all vectors would help as well. But the mean changes while documents are
// added, and segments with different means could not be merged without reading their documents.

// quantization says how the integers of a rounded vector relate to the original.
type quantization struct {
	scale  float64 // an integer times this is about the component
	length float64 // of the original
	loss   float64 // the length of the difference; infinite if nothing is known
}

// storedVector is what the index has for a vector, in addition to one byte for each component. That
// byte is 0 for an outlier.
type storedVector struct {
	quantization
	outliers [outliersMax]outlier
}

// outlier is one of the largest components of a vector, with the same scale as the others.
type outlier struct {
	position uint16
	value    int16
}

const (
	outliersMax = 4

	// Outside these magnitudes of the largest component, products may overflow or lose precision.
	magnitudeMin = 1e-60
	magnitudeMax = 1e60

	// roundingSlack is a relative error far above that of adding dimensionsMax products.
	roundingSlack = 1e-9
)

// extreme is the position and the magnitude of a component. Magnitudes are compared as integers,
// which is faster, and makes NaN the largest.
type extreme struct {
	position int
	bits     uint64
}

func (e extreme) magnitude() float64 { return math.Float64frombits(e.bits) }

// largestComponents returns the components with the largest magnitudes, in descending order. If
// there are too few that are not 0, the last ones have the magnitude 0.
func largestComponents(v []float64) (largest [outliersMax + 1]extreme) {
	for i, c := range v {
		if bits := math.Float64bits(c) &^ (1 << 63); bits > largest[outliersMax].bits {
			at := outliersMax
			for ; at > 0 && bits > largest[at-1].bits; at-- {
				largest[at] = largest[at-1]
			}
			largest[at] = extreme{i, bits}
		}
	}
	return largest
}

// quantizeStored rounds a vector for the index.
func quantizeStored(dst []int8, v []float64) (s storedVector) {
	largest := largestComponents(v)
	scale := max(largest[0].magnitude()/math.MaxInt16, largest[outliersMax].magnitude()/math.MaxInt8)
	s.quantization = quantize(dst, v, largest[0], scale)
	if s.scale == 0 {
		return s
	}
	for i, e := range largest[:outliersMax] {
		if e.bits != 0 {
			s.outliers[i], dst[e.position] = outlier{uint16(e.position), int16(nearestInteger(v[e.position], 1/scale))}, 0
		}
	}
	return s
}

// quantize rounds a vector to multiples of a scale, of which the largest must fit 16 bits. The
// caller deals with those that do not fit T.
func quantize[T int8 | int16](dst []T, v []float64, largest extreme, scale float64) quantization {
	if largest.bits == 0 {
		return quantization{}
	}
	if !(magnitudeMin <= largest.magnitude() && largest.magnitude() <= magnitudeMax) {
		return quantization{loss: math.Inf(1)}
	}
	var squares, losses float64
	dst, factor := dst[:len(v)], 1/scale
	for i, c := range v {
		n := nearestInteger(c, factor)
		loss := c - float64(n)*scale
		dst[i] = T(n)
		squares = squares + c*c
		losses = losses + loss*loss
	}
	return quantization{scale, math.Sqrt(squares), math.Sqrt(losses)}
}

// nearestInteger rounds a product that fits 16 bits.
func nearestInteger(c, factor float64) int {
	const offset = 1 << 15
	return int(float64(c*factor)+(offset+0.5)) - offset
}

// roundedQuery bounds the distances from a queryVector.
type roundedQuery struct {
	quantization
	components     []int16
	isL2, isCosine bool
	rounds         bool // distances are rounded to a float32
}

func (q *queryVector) round() *roundedQuery {
	if q.rounded == nil {
		o := q.options
		r := &roundedQuery{components: make([]int16, o.Dimensions), isL2: o.Metric == "L2", isCosine: o.Metric == "COSINE",
			rounds: o.Type != "FLOAT64"}
		largest, limit := largestComponents(q.components)[0], min(math.MaxInt16, math.MaxInt32/(math.MaxInt8*o.Dimensions))
		r.quantization = quantize(r.components, q.components, largest, largest.magnitude()/float64(limit))
		q.rounded = r
	}
	return q.rounded
}

// bounds returns a range that has the result of distanceTo for a document. ok is false if it has no
// vector.
func (r *roundedQuery) bounds(f *segmentField, doc int) (lo, hi float64, ok bool) {
	start, end := f.vectors.bounds(doc)
	for i := int(start); i < int(end); i++ {
		a, b := r.boundsOfVector(&f.vectors.values[i], f.components[i*len(r.components):])
		if !ok || a < lo {
			lo = a
		}
		if !ok || b < hi {
			hi = b
		}
		ok = true
	}
	return lo, hi, ok
}

// boundsOfVector follows queryVector.distance. Each step from the product to the distance is
// monotonic, also with rounding.
func (r *roundedQuery) boundsOfVector(v *storedVector, components []int8) (lo, hi float64) {
	if r.loss+v.loss > math.MaxFloat64 {
		return math.Inf(-1), math.Inf(1)
	}
	sum := int64(dot.Product(r.components, components))
	for _, o := range &v.outliers {
		sum += int64(r.components[o.position]) * int64(o.value)
	}
	product, lengths := r.scale*v.scale*float64(sum), r.length*v.length
	margin := r.length*v.loss + r.loss*(v.length+v.loss) + roundingSlack*lengths
	switch {
	case r.isL2:
		squares := r.length*r.length + v.length*v.length
		margin = 2*margin + roundingSlack*squares
		lo, hi = squares-2*product-margin, squares-2*product+margin
	case !r.isCosine:
		lo, hi = 1-(product+margin), 1-(product-margin)
	case lengths == 0:
		return 1, 1
	default:
		inverse := 1 / lengths
		lo, hi = 1-(product+margin)*inverse, 1-(product-margin)*inverse // hi is positive because of the slack
	}
	if r.rounds {
		return float64(float32(lo)), float64(float32(hi))
	}
	return lo, hi
}

// neighbors collects the documents that may be among the k nearest.
type neighbors struct {
	k           int
	upperBounds []float64
	threshold   float64 // k documents are known to be at most this far away
	candidates  []neighbor
}

type neighbor struct {
	key        []byte
	lowerBound float64
}

// add adds a document whose lower bound is not above the threshold.
func (n *neighbors) add(key []byte, lo, hi float64) {
	n.candidates = append(n.candidates, neighbor{key, lo})
	if hi < n.threshold {
		n.upperBounds = append(n.upperBounds, hi)
		if len(n.upperBounds)/2 >= n.k {
			n.lowerThreshold()
		}
	}
}

func (n *neighbors) lowerThreshold() {
	if len(n.upperBounds) >= n.k {
		slices.Sort(n.upperBounds)
		n.upperBounds, n.threshold = n.upperBounds[:n.k], n.upperBounds[n.k-1]
	}
}

// keys returns the documents that have to be read.
func (n *neighbors) keys() (keys [][]byte) {
	n.lowerThreshold()
	for _, c := range n.candidates {
		if c.lowerBound <= n.threshold {
			keys = append(keys, c.key)
		}
	}
	return keys
}
