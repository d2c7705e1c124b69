package clients

import (
	"time"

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
	if s.neverFits { // the client's mistake, although the reply is OOM
		s.svc.countErrorCode(nil, text)
		return
	}
	s.svc.countError(nil, text)
}
