package clients

import (
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// idleSkipMost is how many commands of a session answerIdle skips at most before it checks one again.
const idleSkipMost = 32

// idler is memory for answering commands that change nothing. Each loop has one, and reuses it for every command.
type idler struct {
	call command.ReadCall
	view keyspace.View
}

// idleHope decides which of a session's write commands are checked for whether they change anything. After each check of a command that does, twice as many
// commands are skipped:
//
//	SADD of new members: check, skip 1, check, skip 2, check, skip 4 ... skip 32, check
//	SADD of old members: check every command
type idleHope struct{ skip, next uint8 }

func (h *idleHope) tries() bool {
	if h.skip > 0 {
		h.skip--
		return false
	}
	return true
}

func (h *idleHope) failed() {
	h.next = min(max(1, 2*h.next), idleSkipMost)
	h.skip = h.next
}

// answerIdle answers a write command that has nothing to change, such as SADD of a present member. It reports whether it did. The reply comes from the local
// view, without a log entry or a sync of the disk. Like the reply of a read, it must be linearizable. So this is quicker than the log only if this node may
// read without asking the other members.
func (s *Session) answerIdle(e *entry, args [][]byte) bool {
	if e.Idle == nil || s.pendingWrites+s.pendingReads > 0 || !s.idle.tries() || !s.svc.replica.ReadsAtOnce() {
		return false
	}
	m := s.svc.machine
	if !m.TryRLock() { // a batch is being applied: instead of waiting for it, the command may join the next one
		return false
	}
	defer m.RUnlock()
	start := s.svc.mono()
	v, ok := s.idleReply(e, args)
	if !ok {
		s.idle.failed()
		return false
	}
	s.idle = idleHope{}
	s.svc.lookedInVain(e, args)
	s.svc.account(s, e, args, s.svc.mono()-start, false)
	s.reply(v)
	return true
}

// idleReply returns the reply of a command that changes nothing. ok is false if the command changes something, or if that cannot be told from memory. The caller
// holds the machine's read lock.
func (s *Session) idleReply(e *entry, args [][]byte) (v resp.Value, ok bool) {
	i := &s.loop.idler
	_, broken := s.guardedElsewhere(func() resp.Value {
		i.view = s.svc.machine.View(s.db, s.svc.clock.Estimate(), false)
		i.call.Reset(args, &i.view, s.proto)
		if t := i.view.Slots(); t == nil || servesKeys(t, e, args) {
			v, ok = e.Idle(&i.call)
		}
		return v
	})
	return v, ok && !broken && i.view.Need() == 0
}
