package histogram

import (
	"fmt"
	"testing"
)

func TestHistogram(t *testing.T) {
	last := -1
	for _, n := range []int64{-5, 0, 1, 15, 16, 17, 31, 32, 33, 1000, 1023, 1024, 1 << 20, 1<<30 - 1, 1 << 30, 1 << 40} {
		i := bucketOf(n)
		if i < last || i >= buckets {
			t.Fatalf("bucketOf(%d) = %d after %d", n, i, last)
		}
		if end := bucketEnd(i); n > 0 && n < 1<<30 && (end < n || float64(end) > float64(n)*1.07) {
			t.Errorf("bucketEnd(bucketOf(%d)) = %d", n, end)
		}
		last = i
	}
	var h Histogram
	for n := int64(1); n <= 1000; n++ {
		h.Record(n*1000, 1)
	}
	d, _ := h.Read()
	for _, p := range []float64{1, 50, 99, 100} {
		if got := float64(d.Percentile(p)); got < p*10000 || got > p*10000*1.07 {
			t.Errorf("p%v = %v", p, got)
		}
	}
	var got []string
	d.Cumulative(func(micros int64, runs uint64) { got = append(got, fmt.Sprint(micros, ":", runs)) })
	if len(got) != 11 || got[0] != "1:1" || got[5] != "33:32" || got[10] != "1056:1000" {
		t.Errorf("cumulative = %v", got)
	}
}
