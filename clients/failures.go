package clients

import (
	"bytes"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
)

// gaveUpWaitMin distinguishes a client's timeout from a client that sends its commands and leaves.
const gaveUpWaitMin = 500 * time.Millisecond

// countIfGaveUp is called when the client has closed its connection. Waiting in a blocking command,
// or with unread replies, is the client's own choice.
func (s *Session) countIfGaveUp() {
	waitsForNode := s.pending.count() > 0 && s.blockingCommand == nil && s.info.UnsentBytes.Load() == 0
	if waitsForNode && !s.closed && !s.input.closed && s.svc.mono()-s.info.LastUsedNanos.Load() >= int64(gaveUpWaitMin) {
		s.svc.stats.Failures.Count(diagnostics.ClientGaveUp)
	}
}

// countErrorReply counts the error reply to the current command.
func (s *Session) countErrorReply(text []byte) {
	if !s.neverFits { // the client's mistake, although the reply is OOM
		s.countError(nil, text)
	} else if s.countIfRefused(text); reachesClient(s, text) {
		s.svc.countErrorCode(nil, text)
	}
}

// countError counts an error reply for the node's health, and for INFO if a client gets it. spec
// may be nil.
func (s *Session) countError(spec *command.Spec, text []byte) {
	s.countIfRefused(text)
	s.countForwardedError(spec, text)
}

// countForwardedError is countError without the count by database, which the shard has made.
func (s *Session) countForwardedError(spec *command.Spec, text []byte) {
	if !s.isInternal || s.sharding.servesForwarded {
		s.svc.stats.Failures.CountReply(text)
	}
	if reachesClient(s, text) {
		s.svc.countErrorCode(spec, text)
	}
}

// reachesClient reports whether an error reply goes to an application. A forwarded one counts at
// the node that the client is connected to. A client that has closed its end may still read, but
// before a failure that follows a long wait, it has given up.
func reachesClient(s *Session, text []byte) bool {
	if s.isInternal || s.sharding.servesForwarded || s.input.isGone || s.closed {
		return false
	}
	switch code, _, _ := bytes.Cut(text, []byte(" ")); string(code) {
	case "TIMEOUT", "NOQUORUM", "CLUSTERDOWN", "TRYAGAIN":
		return !hasClosed(s)
	}
	return true
}
