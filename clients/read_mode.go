package clients

// A session's reads are stale or linearizable as read-consistency says, until the client chooses
// with READONLY or READWRITE.

// chooseStaleReads sets the session's own choice, which read-consistency does not change.
func (s *Session) chooseStaleReads(allowed bool) {
	s.allowsStaleReads, s.hasChosenReads = allowed, true
}

// waitsForReadMode applies a change of read-consistency to the session. It reports whether earlier
// commands must finish first: the two kinds of reads have separate queues, and could overtake each
// other.
func (s *Session) waitsForReadMode() bool {
	if s.hasChosenReads || s.allowsStaleReads == s.svc.limits.Load().AllowsStaleReads {
		return false
	}
	if s.pending.count() > 0 {
		return true
	}
	s.allowsStaleReads = !s.allowsStaleReads
	return false
}
