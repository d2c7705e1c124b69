package clients

import (
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/registry"
	"github.com/redoubt-db/redoubt/clients/internal/replyqueue"
	"github.com/redoubt-db/redoubt/clients/internal/sockets"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
)

// Limits of the commands that wait for replies, and of the replies that wait for the client.
const (
	// windowOfStores is the smallest window for stores of one or two values. Their replies are
	// short, and admission bounds their time. With a commit for each window, a long pipeline would
	// be late.
	windowOfStores = 1024
	// unsentMax is how many bytes of replies may wait for a client that has no limit of its own;
	// beyond it the client's commands wait too. Redis keeps building replies as long as it has
	// memory.
	unsentMax = 64 << 20
	// unauthenticatedUnsentMax is how many bytes of replies may wait for a client that has not
	// authenticated. Such a client gets little more than errors.
	unauthenticatedUnsentMax = 64 << 10
	// outputCheckBytes is how many bytes of replies accumulate before the limits are checked.
	outputCheckBytes = 256 << 10

	socketPollInterval = 5 * time.Millisecond // between checks of a socket that has unsent bytes
)

// minWindow returns the window that a command gets in any case.
func minWindow(e *commandEntry, args [][]byte) int {
	if e.StoreKind == nil || len(args) > 5 || e.StoreKind(args) == 0 {
		return 0
	}
	return windowOfStores
}

// outputState describes the replies that the client has not read yet.
type outputState struct {
	missedInvalidation   bool  // an invalidation was dropped while throttled: see sendInvalidation
	waitingPieceBytes    int   // bytes of a transaction's reply that wait for earlier output
	pollScheduled        bool  // flushSoon has started a timer
	overSoftLimitAtNanos int64 // monotonic nanoseconds; when the soft limit was exceeded, 0 below it
	unsentBytes          int   // unsent bytes outside the buffer of replies, when they were last counted
	socketAcceptedBytes  int64 // bytes that the socket had accepted when closeIdle last found unsent output
}

// recordReply accounts for one pending reply that has just been appended to out.
func (s *Session) recordReply(bytes int) {
	s.window.RecordReply(bytes)
	s.checkOutputIfLarge()
}

// checkOutputIfLarge checks the limits once many bytes of replies have accumulated. It may then
// close or throttle the client.
func (s *Session) checkOutputIfLarge() {
	if s.replies.BufferedBytes() >= outputCheckBytes {
		s.checkOutput()
		s.reportMemory()
	}
}

// checkOutput compares the replies that the client has not read with client-output-buffer-limit and
// unsentMax.
func (s *Session) checkOutput() {
	s.output.unsentBytes = s.conn.Buffered() + s.replies.LongBytes()
	n := int64(s.replies.BufferedBytes() + s.subscriptions.waitingBytes() + s.output.unsentBytes)
	s.info.UnsentBytes.Store(n)
	if n == 0 {
		s.output.overSoftLimitAtNanos = 0
		s.setThrottled(false)
		return
	}
	limit := s.svc.limits.Load().OutputLimit
	if s.isSubscriber() {
		limit = s.svc.limits.Load().PubSubOutputLimit
	}
	// An export is sent no faster than the client reads it. A proxy's client has the limit.
	if s.runningExport != nil || s.sharding.proxy != nil {
		limit = conf.OutputLimit{}
	}
	if !s.login.isAuthenticated() {
		limit = conf.OutputLimit{Hard: unauthenticatedUnsentMax}
	}
	now := s.svc.mono()
	if limit.Soft <= 0 || n <= limit.Soft {
		s.output.overSoftLimitAtNanos = 0
	} else if s.output.overSoftLimitAtNanos == 0 {
		s.output.overSoftLimitAtNanos = now
	}
	soft := s.output.overSoftLimitAtNanos != 0 && now-s.output.overSoftLimitAtNanos >= int64(secondsOf(limit.SoftSeconds))
	if limit.Hard > 0 && n > limit.Hard || soft {
		s.svc.stats.OutputLimitCloses.Add(1)
		s.svc.log.Warn("Disconnected a client whose replies exceed client-output-buffer-limit", "client", s.info.ID, "bytes", n)
		s.close()
		return
	}
	throttleAt := max(unsentMax, limit.Hard)
	s.setThrottled(n > throttleAt || s.waits.Has(waits.UnreadOutput) && n > throttleAt/2)
}

// replyMax is how many bytes one reply may take.
func (svc *Service) replyMax() int64 {
	if limits := svc.limits.Load(); limits != nil && limits.OutputLimit.Hard > 0 {
		return limits.OutputLimit.Hard
	}
	return svc.budget.ReplyBytes
}

// closeOnOverflow closes a client whose reply was truncated at the hard limit of
// client-output-buffer-limit, and reports whether it did. text is the text of an error reply.
// Without a hard limit, the client gets the error instead.
func (s *Session) closeOnOverflow(text []byte) bool {
	if string(text) != string(command.ReplyTooLong) || s.svc.limits.Load().OutputLimit.Hard == 0 {
		return false
	}
	s.svc.stats.OutputLimitCloses.Add(1)
	s.svc.log.Warn("Disconnected a client whose replies exceed client-output-buffer-limit",
		"client", s.info.ID, "limit", s.svc.limits.Load().OutputLimit.Hard)
	s.close()
	return true
}

// outputFull reports whether the session's reads have to wait until the client has read some
// replies. The window cannot ensure that, because the size of a reply is not known in advance: it
// would allow 64 replies to GETs of 100 MB, and thousands after small ones. If
// client-output-buffer-limit has a hard limit, that closes the connection instead, and no read
// waits. A proxy's replies are built as its stream takes them, since only the client's node counts
// them.
func (s *Session) outputFull() bool {
	n := s.replies.BufferedBytes() + s.output.unsentBytes
	if s.sharding.proxy != nil {
		return n > outputCheckBytes
	}
	return n > replyqueue.WindowBytesMax && s.svc.limits.Load().OutputLimit.Hard == 0
}

// resumeDeferredReads starts the deferred reads on the pool. If they have to wait for the client to
// read replies, it checks the socket again soon.
func (s *Session) resumeDeferredReads() {
	switch {
	case !s.hasStalledReads():
	case s.outputFull():
		s.pollSocketSoon()
	default:
		s.runDeferredReads()
	}
}

// hasStalledReads reports whether there are deferred reads that the pool is not working on.
func (s *Session) hasStalledReads() bool {
	return len(s.pending.deferredReads) > 0 && !s.pending.deferredReadsRunning && !s.closed && s.sharding.awaitedRelays == 0
}

// setThrottled stops or resumes the session's parsing. A throttled session polls its socket,
// because there may be no other event.
func (s *Session) setThrottled(throttled bool) {
	if throttled {
		s.waits.Begin(waits.UnreadOutput)
		s.pollSocketSoon()
	} else if s.waits.Remove(waits.UnreadOutput) {
		s.loop.markDirty(s)
		s.flushCacheIfMissed()
	}
}

// checkUnread checks the limits of clients that have unread replies, because a soft limit closes
// them only after some time.
func (svc *Service) checkUnread() {
	for _, s := range svc.clients.All() {
		if s.info.UnsentBytes.Load() > 0 {
			s.loop.post(func() { s.loop.markDirty(s) })
		}
	}
}

// pollSocketSoon flushes the session again soon, unless its transport marks it dirty when the
// socket accepts bytes.
func (s *Session) pollSocketSoon() {
	if !sockets.ReportsDrained(s.conn) || s.conn.Buffered() == 0 {
		s.flushSoon()
	}
}

func (s *Session) flushSoon() {
	if s.output.pollScheduled {
		return
	}
	s.output.pollScheduled = true
	time.AfterFunc(socketPollInterval, func() {
		s.loop.post(func() {
			s.output.pollScheduled = false
			s.loop.markDirty(s)
		})
	})
}

// closeIdle closes a client that has been idle since the time before, unless it is waiting for a
// reply or reading one.
func (s *Session) closeIdle(before int64) {
	if s.info.IdleSinceNanos() >= before {
		return
	}
	busy := !s.waits.Rules().IsIdle || s.pending.count() > 0 || s.sharding.relayedBytes > 0 || s.hotKeyCollector.IsRunning()
	if buffered := s.conn.Buffered(); buffered > 0 {
		taken := s.replies.SentBytes() - int64(buffered)
		busy = busy || taken != s.output.socketAcceptedBytes
		s.output.socketAcceptedBytes = taken
	}
	if !busy {
		s.close()
		return
	}
	s.info.LastUsedNanos.Store(s.svc.mono())
}

// closeIdle closes clients that have been idle for the number of seconds in the directive
// timeout. It spares replicas, monitors, subscribers and clients in a blocking command.
func (svc *Service) closeIdle() {
	idle := svc.conf.Int("timeout")
	if idle <= 0 {
		return
	}
	before := svc.mono() - int64(secondsOf(idle))
	const spared = registry.PubSub | registry.Blocked | registry.Replica | registry.Monitor
	for _, s := range svc.clients.All() {
		if s.info.IdleSinceNanos() < before && s.info.Flags.Load()&spared == 0 {
			s.loop.post(func() { s.closeIdle(before) })
		}
	}
}
