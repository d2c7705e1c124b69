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
func (p *spareReplyBuffers) put(b []byte) {
	if len(p.buffers) < sparesMax && cap(b) <= spareBytesMax {
		p.buffers = append(p.buffers, b[:0])
	}
}

// get returns an empty buffer, or nil if there is none.
func (p *spareReplyBuffers) get() []byte {
	n := len(p.buffers)
	if n == 0 {
		return nil
	}
	b := p.buffers[n-1]
	p.buffers[n-1], p.buffers = nil, p.buffers[:n-1]
	return b
}
