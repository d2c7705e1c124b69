package replyqueue

const (
	// KeepMax is the largest buffer that an idle session keeps.
	KeepMax = 2 << 10
	// sparesBytesMax bounds all buffers of one Spares.
	sparesBytesMax = 4 << 20
)

// Spares holds buffers that are too large for an idle session to keep. The sessions of a loop
// share them, so that not every large request or reply allocates a buffer. Get returns the buffer
// that was used last, because it is the most likely to be in the CPU cache.
type Spares struct {
	BufferBytesMax int
	buffers        [][]byte
	totalBytes     int
}

// Put takes a buffer that is no longer in use.
func (s *Spares) Put(b []byte) {
	if cap(b) <= s.BufferBytesMax && s.totalBytes+cap(b) <= sparesBytesMax {
		s.buffers, s.totalBytes = append(s.buffers, b[:0]), s.totalBytes+cap(b)
	}
}

// Get returns an empty buffer, or nil if there is none.
func (s *Spares) Get() []byte {
	n := len(s.buffers)
	if n == 0 {
		return nil
	}
	b := s.buffers[n-1]
	s.buffers[n-1], s.buffers, s.totalBytes = nil, s.buffers[:n-1], s.totalBytes-cap(b)
	return b
}
