package members

import (
	"testing"
)

func TestMedian(t *testing.T) {
	for _, c := range []struct {
		list []int64
		want int64
	}{{[]int64{5}, 5}, {[]int64{9, 5}, 5}, {[]int64{9, 5, 1000}, 9}} {
		if got := median(c.list); got != c.want {
			t.Errorf("median = %d, want %d", got, c.want)
		}
	}
}
