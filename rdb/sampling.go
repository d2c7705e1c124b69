package rdb

// Compression takes most of the time of a save, even if it gains nothing, as with values that the
// application has compressed or encrypted. So after a sample that has hardly shrunk, a Writer may
// leave the next strings as they are. DUMP does not, since its bytes are compared with Redis'.
//
// A few long strings would fill a sample, and say nothing about the others. So each long string is
// judged by its start, its middle and its end.
const (
	sampleBytes        = 256 << 10
	longStringBytes    = 16 << 10
	probeBytes         = 2 << 10
	sampleGainDivisor  = 16 // a sample must shrink by 1/16
	skippedBytesPerRun = 15 * sampleBytes
)

// SkipUselessCompression makes the Writer faster for strings that do not shrink.
func (w *Writer) SkipUselessCompression() { w.encoder.sampler = &compressionSampler{} }

// compressionSampler decides which strings to compress. A nil sampler chooses all.
type compressionSampler struct{ triedBytes, gainedBytes, bytesToSkip int }

// compress returns nil if s is to be written as it is.
func (c *compressionSampler) compress(lzf *lzfCompressor, s []byte) []byte {
	if c == nil {
		return lzf.compress(s)
	}
	if len(s) >= longStringBytes {
		for _, offset := range []int{0, len(s) / 2, len(s) - probeBytes} {
			if lzf.compress(s[offset:][:probeBytes]) != nil {
				return lzf.compress(s)
			}
		}
		return nil
	}
	if c.bytesToSkip >= len(s) {
		c.bytesToSkip -= len(s)
		return nil
	}
	compressed := lzf.compress(s)
	c.triedBytes, c.bytesToSkip = c.triedBytes+len(s), 0
	if compressed != nil {
		c.gainedBytes += len(s) - len(compressed)
	}
	if c.triedBytes >= sampleBytes {
		if c.gainedBytes < c.triedBytes/sampleGainDivisor {
			c.bytesToSkip = skippedBytesPerRun
		}
		c.triedBytes, c.gainedBytes = 0, 0
	}
	return compressed
}
