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

// quantization says how the integers of a rounded vector relate to the original.
type quantization struct {
	scale  float64 // an integer times this is about the component
	length float64 // of the original
	loss   float64 // the length of the difference; infinite if nothing is known
}

const (
	// Outside these magnitudes of the largest component, products may overflow or lose precision.
	magnitudeMin = 1e-60
	magnitudeMax = 1e60

	// roundingSlack is a relative error far above that of adding dimensionsMax products.
	roundingSlack = 1e-9
)

// quantize rounds a vector to integers from -limit to limit.
func quantize[T int8 | int16](dst []T, v []float64, limit int) quantization {
	var largestBits uint64 // compared as integers, which is faster, and makes NaN the largest
	for _, c := range v {
		largestBits = max(largestBits, math.Float64bits(c)&^(1<<63))
	}
	largest := math.Float64frombits(largestBits)
	if largest == 0 {
		return quantization{}
	}
	if !(magnitudeMin <= largest && largest <= magnitudeMax) {
		return quantization{loss: math.Inf(1)}
	}
	scale, factor, offset := largest/float64(limit), float64(limit)/largest, float64(limit)+0.5
	var squares, losses float64
	dst = dst[:len(v)]
	for i, c := range v {
		n := int(c*factor+offset) - limit
		loss := c - float64(n)*scale
		dst[i], squares, losses = T(n), squares+c*c, losses+loss*loss
	}
	return quantization{scale, math.Sqrt(squares), math.Sqrt(losses)}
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
		r.quantization = quantize(r.components, q.components, min(math.MaxInt16, math.MaxInt32/(math.MaxInt8*o.Dimensions)))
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
func (r *roundedQuery) boundsOfVector(v *quantization, components []int8) (lo, hi float64) {
	if r.loss+v.loss > math.MaxFloat64 {
		return math.Inf(-1), math.Inf(1)
	}
	product, lengths := r.scale*v.scale*float64(dot.Product(r.components, components)), r.length*v.length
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
		if n.upperBounds = append(n.upperBounds, hi); len(n.upperBounds)/2 >= n.k {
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
