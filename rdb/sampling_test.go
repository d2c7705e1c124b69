package rdb

import (
	"math/rand/v2"
	"testing"
)

func TestCompressionPausesAfterAUselessSample(t *testing.T) {
	var sampler compressionSampler
	var lzf lzfCompressor
	zeros, noise := make([]byte, sampleBytes), make([]byte, sampleBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	sampler.compress(&lzf, noise)
	for i := range 20 {
		got, want := sampler.compress(&lzf, zeros) != nil, i >= skippedBytesPerRun/sampleBytes
		if got != want {
			t.Errorf("string %d is compressed: %v, want %v", i, got, want)
		}
	}
}
