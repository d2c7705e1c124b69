package rdb

import (
	"math/rand/v2"
	"testing"
)

func noiseOf(size int) []byte {
	noise := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	return noise
}

func TestCompressionPausesAfterAUselessSample(t *testing.T) {
	const stringBytes = 8 << 10
	var sampler compressionSampler
	var lzf lzfCompressor
	zeros, noise := make([]byte, stringBytes), noiseOf(stringBytes)
	for range sampleBytes / stringBytes {
		sampler.compress(&lzf, noise)
	}
	for i := range skippedBytesPerRun/stringBytes + 5 {
		got, want := sampler.compress(&lzf, zeros) != nil, i >= skippedBytesPerRun/stringBytes
		if got != want {
			t.Fatalf("string %d is compressed: %v, want %v", i, got, want)
		}
	}
}

func TestLongNoiseKeepsNoOtherStringFromShrinking(t *testing.T) {
	var sampler compressionSampler
	var lzf lzfCompressor
	for _, size := range []int{100, longStringBytes - 1, longStringBytes, 1 << 20} {
		sampler.compress(&lzf, noiseOf(2*sampleBytes))
		if sampler.compress(&lzf, make([]byte, size)) == nil {
			t.Errorf("%d zeros are not compressed", size)
		}
	}
}

func TestLongStringShrinksIfAnyThirdDoes(t *testing.T) {
	var sampler compressionSampler
	var lzf lzfCompressor
	for third := range 3 {
		s := noiseOf(3 * longStringBytes)
		clear(s[third*longStringBytes:][:longStringBytes])
		if sampler.compress(&lzf, s) == nil {
			t.Errorf("a string with zeros in third %d is not compressed", third)
		}
	}
}
