package main

import (
	"math"
	"math/rand/v2"
	"testing"
)

// The benchmarks size their key sets with valueBytesMean.
func TestValueSizeMean(t *testing.T) {
	const keys = 100_000
	sum := 0
	for key := range keys {
		sum += valueSize(key)
	}
	if mean := float64(sum) / keys; math.Abs(mean/valueBytesMean-1) > 0.03 {
		t.Errorf("the mean size is %.0f, want about %d", mean, valueBytesMean)
	}
}

func TestZipf(t *testing.T) {
	z, rng := newZipf(3), rand.New(rand.NewPCG(1, 1))
	var counts [3]float64
	for range 110_000 {
		counts[z.pick(rng)]++
	}
	for key, want := range []float64{60_000, 30_000, 20_000} {
		if math.Abs(counts[key]/want-1) > 0.03 {
			t.Errorf("key %d was picked %.0f times, want about %.0f", key, counts[key], want)
		}
	}
}
