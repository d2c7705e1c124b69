package clients

import (
	"math/rand/v2"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// noopSkipMax is the maximum number of a session's commands that answerNoop skips between checks.
const noopSkipMax = 32

// noopWriteBuffers is the memory for answering writes that change nothing. Each loop has one, and
// reuses it for every command.
type noopWriteBuffers struct {
	call command.ReadCall
	view keyspace.View
}

// noopCheckBackoff decides which of a session's writes are checked for being no-ops. After each
// check that finds a real change, twice as many commands are skipped:
//
//	SADD of new members: check, skip 1, check, skip 2, check, skip 4 ... skip 32, check
//	SADD of old members: check every command
type noopCheckBackoff struct{ skipsLeft, skipInterval uint8 }

func (b *noopCheckBackoff) shouldCheck() bool {
	if b.skipsLeft > 0 {
		b.skipsLeft--
		return false
	}
	return true
}

func (b *noopCheckBackoff) backOff() {
	b.skipInterval = min(max(1, 2*b.skipInterval), noopSkipMax)
	b.skipsLeft = b.skipInterval
}

// answerNoop answers a write that would change nothing, such as SADD of an existing member, and
// reports whether it did. The reply comes from the local view, without a log entry or a disk sync.
// Like the reply to a read, it must be linearizable, so this is faster than the log only if this
// node can read without asking the other members.
func (s *Session) answerNoop(e *commandEntry, args [][]byte) bool {
	if e.ReplyIfNoOp == nil || s.pending.count() > 0 || !s.noopBackoff.shouldCheck() || !s.svc.replica.IsSingleNode() {
		return false
	}
	// A forwarded deletion may stand for a store that another shard has dropped.
	if mustFollowWrites(s, e) || s.sharding.proxy != nil && e.StoreKind != nil {
		return false
	}
	m := s.svc.machine
	if !m.TryRLock() { // a batch is being applied: instead of waiting for it, the command joins the next one
		return false
	}
	defer m.RUnlock()
	start := s.svc.mono()
	v, ok := s.noopReply(e, args)
	if !ok {
		s.noopBackoff.backOff()
		return false
	}
	s.noopBackoff = noopCheckBackoff{}
	s.svc.countEmptyGroupRead(s.db, e, args)
	s.svc.recordCommand(s, e, args, s.svc.mono()-start, false)
	s.reply(v)
	return true
}

// mustFollowWrites reports whether a write that changes nothing now has to follow those in flight.
// Their clients may have given up, and a DEL that passed such a SET would leave a cache stale.
func mustFollowWrites(s *Session, e *commandEntry) bool {
	a := &s.svc.admission
	return a.keepsCacheFresh() && e.Flags&command.Blocking == 0 && (a.inFlight.Bytes() > 0 || len(s.loop.stagedWrites.ops) > 0)
}

// noopReply returns the reply of a command that changes nothing. ok is false if the command changes
// something, or if that cannot be determined from memory. The caller holds the machine's read lock.
func (s *Session) noopReply(e *commandEntry, args [][]byte) (v resp.Value, ok bool) {
	i := &s.loop.noopWriteBuffers
	_, panicked := s.callRecovering(func() resp.Value {
		i.view = s.svc.machine.View(s.db, s.svc.clock.Estimate(), false)
		i.view.RandomSeed, i.view.NoTouch = rand.Uint64(), s.skipsTouch(e)
		i.call.Reset(args, &i.view, s.proto)
		if t := i.view.Slots(); t == nil || servesKeys(t, s.db, e, args) {
			v, ok = e.AnswerNoOp(&i.call)
		}
		return v
	})
	return v, ok && !panicked && i.view.Need() == 0
}
