package clients

// Limits of the buffers for large replies that a loop keeps for reuse.
const (
	sparesMax     = 8
	spareBytesMax = 1 << 20 // of one buffer
)

// spareReplyBuffers holds reply buffers that are too large for an idle session to keep. The
// sessions of a loop share them, so that not every large reply allocates a buffer. get returns the
// buffer that was used last, because it is the most likely to be in the CPU cache.
type spareReplyBuffers struct{ buffers [][]byte }

// put takes a buffer that is no longer in use.
func (s *spareReplyBuffers) put(b []byte) {
	if len(s.buffers) < sparesMax && cap(b) <= spareBytesMax {
		s.buffers = append(s.buffers, b[:0])
	}
}

// get returns an empty buffer, or nil if there is none.
func (s *spareReplyBuffers) get() []byte {
	n := len(s.buffers)
	if n == 0 {
		return nil
	}
	b := s.buffers[n-1]
	s.buffers[n-1], s.buffers = nil, s.buffers[:n-1]
	return b
}
