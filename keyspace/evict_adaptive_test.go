package keyspace

import (
	"math"
	"testing"
)

// The formula is that of docs/cache.md.
func TestAdaptiveScore(t *testing.T) {
	const idleMillis = 1_000_000
	for seconds, want := range map[int]float64{1: 1, 2: 4, 6: 36, 7: 49, 8: 49} {
		info := keyAccessInfo{lfuCounter: adaptiveCounter(seconds)}
		if got := math.Round(idleMillis / info.adaptiveScore(idleMillis)); got != want {
			t.Errorf("after use in %d seconds, the idle time is divided by %v, want %v", seconds, got, want)
		}
	}
}
