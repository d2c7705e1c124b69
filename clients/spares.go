package clients

// Limits of the buffers that a loop keeps for reuse.
const (
	sparesBytesMax     = 4 << 20   // of all buffers of one kind
	spareReplyBytesMax = 1 << 20   // of one buffer
	spareInputBytesMax = 128 << 10 // less, since a session may hold it while it waits
)

// spareBuffers holds buffers that are too large for an idle session to keep. The sessions of a loop
// share them, so that not every large request or reply allocates a buffer. get returns the buffer
// that was used last, because it is the most likely to be in the CPU cache.
type spareBuffers struct {
	bufferBytesMax int
	buffers        [][]byte
	totalBytes     int
}

// put takes a buffer that is no longer in use.
func (s *spareBuffers) put(b []byte) {
	if cap(b) <= s.bufferBytesMax && s.totalBytes+cap(b) <= sparesBytesMax {
		s.buffers, s.totalBytes = append(s.buffers, b[:0]), s.totalBytes+cap(b)
	}
}

// get returns an empty buffer, or nil if there is none.
func (s *spareBuffers) get() []byte {
	n := len(s.buffers)
	if n == 0 {
		return nil
	}
	b := s.buffers[n-1]
	s.buffers[n-1], s.buffers, s.totalBytes = nil, s.buffers[:n-1], s.totalBytes-cap(b)
	return b
}
