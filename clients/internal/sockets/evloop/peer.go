package evloop

import "time"

// Peer is what the kernel knows of the other end of a connection.
type Peer struct {
	IsKnown  bool // otherwise all fields are zero
	HasEnded bool // the end of the input has arrived, even if bytes before it are unread

	// Only TCP has these.
	HasAges           bool
	IsReset           bool
	HasUnacknowledged bool          // some output is on its way
	InputAge          time.Duration // since the last bytes arrived
	AckAge            time.Duration // since the last acknowledgement, which the end of the input carries too
}

// Silence returns the time between the last bytes and the end, or 0 if that is unknown.
func (p Peer) Silence() time.Duration { return max(0, p.InputAge-p.AckAge) }
