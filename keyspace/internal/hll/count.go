package hll

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/redoubt-db/redoubt/keyspace/internal/murmur"
)

// Union has one byte for each register. It is the union of several HyperLogLogs.
type Union [registerCount]byte

// Merge raises the registers to those of h. It returns false if h is corrupted.
func (all *Union) Merge(h HLL) bool {
	if !h.Sparse() {
		packed := (*[registerCount/8*registerBits + 2]byte)(h[headerBytes-2:]) // arrays save the checks of bounds
		for i := range registerCount / 8 {
			from, to := packed[i*registerBits:i*registerBits+8], all[i*8:i*8+8]
			registers := spread(binary.LittleEndian.Uint64(from) >> 16)
			binary.LittleEndian.PutUint64(to, maxOfBytes(binary.LittleEndian.Uint64(to), registers))
		}
		return true
	}
	return h.walk(func(first int, r run) {
		for i := first; r.registerValue != 0 && i < first+r.registerCount; i++ {
			all[i] = max(all[i], r.registerValue)
		}
	})
}

// maxOfBytes returns the larger one of each pair of bytes, which must be below 128.
func maxOfBytes(a, b uint64) uint64 {
	const topBits = 0x8080808080808080
	excess := (a | topBits) - b // has its top bit where a is not smaller
	isExcess := excess & topBits
	return b + excess&(isExcess-isExcess>>7)
}

// Count estimates how many different elements were counted.
func (all *Union) Count() int64 {
	var parts [4][256]uint16 // increments of the same counter would wait for each other
	for i := 0; i < len(all); i += 4 {
		parts[0][all[i]]++
		parts[1][all[i+1]]++
		parts[2][all[i+2]]++
		parts[3][all[i+3]]++
	}
	var histogram valueCounts
	for i := range histogram {
		histogram[i] = int(parts[0][i] + parts[1][i] + parts[2][i] + parts[3][i])
	}
	return histogram.estimate()
}

// valueCounts has the number of registers for each value.
type valueCounts [registerMax + 1]int

// Count estimates how many elements were counted. It uses the count in the header if that is up to
// date.
func (h HLL) Count() (int64, error) {
	if n, good := h.cached(); good {
		return n, nil
	}
	if !h.Sparse() {
		var all Union
		all.Merge(h)
		return all.Count(), nil
	}
	var histogram valueCounts
	if !h.walk(func(_ int, r run) { histogram[r.registerValue] += r.registerCount }) {
		return 0, ErrCorrupted
	}
	return histogram.estimate(), nil
}

// estimate is Otmar Ertl's improved estimator ("New cardinality estimation algorithms for
// HyperLogLog sketches", 2017), with Redis' order of operations. On some machines a compiler would
// fuse a product with the following sum, which rounds once where Redis rounds twice. The
// conversions around products prevent that.
func (histogram *valueCounts) estimate() int64 {
	const (
		m        = float64(registerCount)
		rankMax  = 64 - indexBits // the highest rank of a hash with a one among its other bits
		alphaInf = 0.721347520444481703680
	)
	z := m * tau((m-float64(histogram[rankMax+1]))/m)
	for rank := rankMax; rank >= 1; rank-- {
		z += float64(histogram[rank])
		z *= 0.5
	}
	z += float64(m * sigma(float64(histogram[0])/m))
	n := math.Round(alphaInf * m * m / z)
	if !(n < math.MaxInt64) { // impossible registers, for which Redis' conversion gives the lowest integer
		return math.MinInt64
	}
	return int64(n)
}

func sigma(x float64) float64 {
	if x == 1 {
		return math.Inf(1)
	}
	y, z := 1.0, x
	for {
		x *= x
		last := z
		z += float64(x * y)
		y += y
		if z == last {
			return z
		}
	}
}

func tau(x float64) float64 {
	if x == 0 || x == 1 {
		return 0
	}
	y, z := 1.0, 1-x
	for {
		x = math.Sqrt(x)
		last := z
		y *= 0.5
		z -= float64(float64((1-x)*(1-x)) * y)
		if z == last {
			return z / 3
		}
	}
}

// Rank returns the register that counts an element, and the rank of the element: the position of
// the lowest one among the other bits of its hash.
func Rank(element []byte) (register int, rank byte) {
	const seed = 0xadc83b19
	h := murmur.Sum64(element, seed)
	rest := h>>indexBits | 1<<(64-indexBits) // ensures that there is a one
	return int(h & (registerCount - 1)), byte(bits.TrailingZeros64(rest) + 1)
}
