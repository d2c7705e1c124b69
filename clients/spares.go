package clients

// Limits of the buffers for large replies that a loop keeps for reuse.
const (
	sparesMax     = 8
	spareBytesMax = 1 << 20 // of one buffer
)

// spareBuffers holds reply buffers that are too large for an idle session to keep. The sessions of
// a loop share them, so that not every large reply allocates a buffer. get returns the buffer that
// was used last, because it is the most likely to be in the CPU cache.
type spareBuffers struct{ list [][]byte }

// put takes a buffer that is no longer in use.
func (p *spareBuffers) put(b []byte) {
	if len(p.list) < sparesMax && cap(b) <= spareBytesMax {
		p.list = append(p.list, b[:0])
	}
}

// get returns an empty buffer, or nil if there is none.
func (p *spareBuffers) get() []byte {
	n := len(p.list)
	if n == 0 {
		return nil
	}
	b := p.list[n-1]
	p.list[n-1], p.list = nil, p.list[:n-1]
	return b
}
