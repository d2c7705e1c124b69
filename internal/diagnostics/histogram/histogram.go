// Package histogram counts how long things take, in little memory. Its comments assume
// nanoseconds, but all results are in the unit that was recorded.
package histogram

import (
	"math/bits"
	"slices"
	"sync/atomic"
)

// A histogram has 16 buckets per power of two, so a percentile is accurate to 6 percent. It ends a
// little above one second, as Redis' histograms do.
const (
	subBits   = 4
	sub       = 1 << subBits
	valueBits = 30 // of the largest value, in nanoseconds
	buckets   = (valueBits - subBits + 1) * sub
)

// Histogram records the durations of one command's runs. The zero value is ready for use and small,
// because the first run allocates the buckets. It is safe for concurrent use.
type Histogram struct {
	buckets atomic.Pointer[bucketCounts]
}

type bucketCounts struct {
	runsByBucket [buckets]atomic.Uint64
	sum          atomic.Int64 // of all runs together
}

// Record adds n runs of the given duration each.
func (h *Histogram) Record(value, n int64) {
	b := h.buckets.Load()
	if b == nil {
		h.buckets.CompareAndSwap(nil, new(bucketCounts))
		b = h.buckets.Load()
	}
	b.runsByBucket[bucketOf(value)].Add(uint64(n))
	b.sum.Add(value * n)
}

// Reset forgets all runs.
func (h *Histogram) Reset() { h.buckets.Store(nil) }

// bucketOf is monotonic: 0 to 15 have one bucket each, and after that each power of two has 16
// equal buckets.
func bucketOf(value int64) int {
	n := uint64(max(0, min(value, 1<<valueBits-1)))
	if n < sub {
		return int(n)
	}
	shift := bits.Len64(n) - subBits - 1
	return (shift+1)*sub + int(n>>shift) - sub
}

// bucketEnd is the largest value of a bucket.
func bucketEnd(i int) int64 {
	if i < sub {
		return int64(i)
	}
	shift := i/sub - 1
	return int64(i%sub+sub+1)<<shift - 1
}

// Distribution is a histogram at one moment.
type Distribution struct {
	RunCount     uint64 // runs
	Sum          int64  // of all runs together
	runsByBucket []uint64
}

// Read returns the distribution. ok is false if nothing was recorded.
func (h *Histogram) Read() (d Distribution, ok bool) {
	b := h.buckets.Load()
	if b == nil {
		return d, false
	}
	d.runsByBucket, d.Sum = make([]uint64, buckets), b.sum.Load()
	for i := range b.runsByBucket {
		d.runsByBucket[i] = b.runsByBucket[i].Load()
		d.RunCount += d.runsByBucket[i]
	}
	return d, d.RunCount > 0
}

// Percentile returns a time, in nanoseconds, that p percent of the runs did not exceed.
func (d *Distribution) Percentile(p float64) int64 {
	wanted := max(1, uint64(p/100*float64(d.RunCount)+0.5))
	seen := uint64(0)
	for i, n := range d.runsByBucket {
		if seen += n; seen >= wanted {
			return bucketEnd(i)
		}
	}
	return 0
}

// Cumulative calls fn with the number of runs up to each power of two of nanoseconds, from 1024 on.
// It gives the bounds in microseconds, as Redis does. The first call is for the first bound that
// has any runs, and the last one for the bound that has all.
func (d *Distribution) Cumulative(fn func(micros int64, runs uint64)) {
	seen, i := uint64(0), 0
	for bound := int64(1024); seen < d.RunCount; bound *= 2 {
		for i < len(d.runsByBucket) && bucketEnd(i) < bound {
			seen += d.runsByBucket[i]
			i++
		}
		if seen > 0 {
			fn((bound+bound/128-1)/1000, seen) // the end of a bucket of Redis' own histogram
		}
	}
}

// Bounds returns the cumulative number of runs up to each power of two of nanoseconds, keyed by the
// bound in seconds. All histograms have the same bounds, so that Prometheus can add those of
// several members.
func (d *Distribution) Bounds() map[float64]uint64 {
	within := map[float64]uint64{}
	seen, i := uint64(0), 0
	for bound := int64(1024); bound <= 1<<valueBits; bound *= 2 {
		for i < len(d.runsByBucket) && bucketEnd(i) < bound {
			seen += d.runsByBucket[i]
			i++
		}
		within[float64(bound)/1e9] = seen
	}
	return within
}

// Since returns the runs that were added after an earlier reading of the same histogram.
func (d *Distribution) Since(earlier *Distribution) Distribution {
	added := Distribution{Sum: d.Sum - earlier.Sum, runsByBucket: slices.Clone(d.runsByBucket)}
	for i := range added.runsByBucket {
		if earlier.runsByBucket != nil {
			added.runsByBucket[i] -= earlier.runsByBucket[i]
		}
		added.RunCount += added.runsByBucket[i]
	}
	return added
}

// CountBelow returns the number of runs below a bound, which must be a power of two.
func (d *Distribution) CountBelow(bound int64) (n uint64) {
	for i := 0; i < len(d.runsByBucket) && bucketEnd(i) < bound; i++ {
		n += d.runsByBucket[i]
	}
	return n
}
