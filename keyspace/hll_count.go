package keyspace

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// hllRegisters has one byte for each register. It is the union of several HyperLogLogs.
type hllRegisters [hllRegisterCount]byte

// merge raises the registers to those of h. It returns false if h is corrupted.
func (all *hllRegisters) merge(h HLL) bool {
	if !h.Sparse() {
		for i := 0; i < len(all); i += 8 {
			binary.LittleEndian.PutUint64(all[i:], maxOfBytes(binary.LittleEndian.Uint64(all[i:]), h.eightRegisters(i)))
		}
		return true
	}
	return h.walk(func(first int, r hllRun) {
		for i := first; r.registerValue != 0 && i < first+r.registerCount; i++ {
			all[i] = max(all[i], r.registerValue)
		}
	})
}

// maxOfBytes returns the larger one of each pair of bytes, which must be below 128.
func maxOfBytes(a, b uint64) uint64 {
	const topBits = 0x8080808080808080
	takeA := (((a | topBits) - b) & topBits >> 7) * 0xff
	return a&takeA | b&^takeA
}

func (all *hllRegisters) count() int64 {
	var parts [4][256]uint16 // increments of the same counter would wait for each other
	for i := 0; i < len(all); i += 4 {
		parts[0][all[i]]++
		parts[1][all[i+1]]++
		parts[2][all[i+2]]++
		parts[3][all[i+3]]++
	}
	var histogram hllHistogram
	for i := range histogram {
		histogram[i] = int(parts[0][i] + parts[1][i] + parts[2][i] + parts[3][i])
	}
	return histogram.estimate()
}

// hllHistogram has the number of registers for each value.
type hllHistogram [hllRegisterMax + 1]int

// Count estimates how many elements were counted. It uses the count in the header if that is up to
// date.
func (h HLL) Count() (int64, error) {
	if n, good := h.cached(); good {
		return n, nil
	}
	if !h.Sparse() {
		var all hllRegisters
		all.merge(h)
		return all.count(), nil
	}
	var histogram hllHistogram
	if !h.walk(func(_ int, r hllRun) { histogram[r.registerValue] += r.registerCount }) {
		return 0, ErrHLLCorrupted
	}
	return histogram.estimate(), nil
}

// estimate is Otmar Ertl's improved estimator ("New cardinality estimation algorithms for
// HyperLogLog sketches", 2017), with Redis' order of operations. On some machines a compiler would
// fuse a product with the following sum, which rounds once where Redis rounds twice. The
// conversions around products prevent that.
func (histogram *hllHistogram) estimate() int64 {
	const (
		m        = float64(hllRegisterCount)
		rankMax  = 64 - hllIndexBits // the highest rank of a hash with a one among its other bits
		alphaInf = 0.721347520444481703680
	)
	z := m * hllTau((m-float64(histogram[rankMax+1]))/m)
	for rank := rankMax; rank >= 1; rank-- {
		z += float64(histogram[rank])
		z *= 0.5
	}
	z += float64(m * hllSigma(float64(histogram[0])/m))
	n := math.Round(alphaInf * m * m / z)
	if !(n < math.MaxInt64) { // impossible registers, for which Redis' conversion gives the lowest integer
		return math.MinInt64
	}
	return int64(n)
}

func hllSigma(x float64) float64 {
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

func hllTau(x float64) float64 {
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

// hllRank returns the register that counts an element, and the rank of the element: the position of
// the lowest one among the other bits of its hash.
func hllRank(element []byte) (register int, rank byte) {
	const seed = 0xadc83b19
	h := murmur64A(element, seed)
	rest := h>>hllIndexBits | 1<<(64-hllIndexBits) // ensures that there is a one
	return int(h & (hllRegisterCount - 1)), byte(bits.TrailingZeros64(rest) + 1)
}

// murmur64A returns the 64-bit MurmurHash2 of b.
func murmur64A(b []byte, seed uint64) uint64 {
	const m, r = 0xc6a4a7935bd1e995, 47
	h := seed ^ uint64(len(b))*m
	for ; len(b) >= 8; b = b[8:] {
		k := binary.LittleEndian.Uint64(b) * m
		k ^= k >> r
		h = (h ^ k*m) * m
	}
	if len(b) > 0 {
		var tail [8]byte
		copy(tail[:], b)
		h = (h ^ binary.LittleEndian.Uint64(tail[:])) * m
	}
	h = (h ^ h>>r) * m
	return h ^ h>>r
}
