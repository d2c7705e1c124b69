package clients

import (
	"bytes"
	"time"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/large"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/watch"
)

// behindMax limits the tries that are staged directly behind one write. The remaining clients are tried after the write has been applied.
const behindMax = 1024

// waiter is the command of a blocked client. The fields of the first group are set before the first try. Later only args may change: XREAD
// replaces the id $ by the last id of the stream.
type waiter struct {
	s        *Session
	e        *entry
	args     [][]byte
	sent     [][]byte // args as the client sent them
	patterns [][]byte // of the keys whose changes it waits for, if it reads the log of changes
	proto    resp.Protocol
	db       uint32
	keys     []string
	typ      mvcc.Type // the type of keys that can serve the command
	group    string    // XREADGROUP: the consumer group
	reads    bool      // the command removes nothing from its keys: see blocking_reads.go
	claims   bool      // XREADGROUP also claims entries that other consumers have not acknowledged: see blocking_groups.go
	cache    *cache    // the client's cache, if it keeps the reply; else nil
	least    int       // the fewest elements that the command takes
	most     int       // the most elements that the command takes
	trial    bool      // it may be large, so its tries are trials: see large.go
	ticket   uint64    // the seq that it had on another node, or 0
	deadline time.Time // of its timeout; zero if it has none

	// waiters.mu guards the fields of this group.
	listed   bool    // the client is in the lines of its keys
	trying   bool    // a try is in flight: in a batch, or about to be staged
	doubtful bool    // the try in flight may find nothing
	leaving  bool    // the client gives up, and is not tried again; it is answered when no try is in flight
	gone     bool    // the client does not wait any more
	on       lineKey // the line for which the client was last tried
	seq      uint64  // grows in the order in which clients began to wait
	seats    []seat

	// Only the client's loop uses the fields of this group.
	timer   *time.Timer
	claimer *time.Timer // fires when the client is to look for idle entries that it can claim
	waits   bool        // a try found nothing, so the client counts as blocked
	expired bool        // the timeout has passed, or the client was unblocked; a try in flight still ends first
	done    bool
	look    look
	job     *largeJob          // that works on its try, or nil
	follows *watch.Question    // the client's question to the log of changes, if it reads that
	instead []byte             // the reply when the client gives up; nil: null
	told    []func(ended bool) // called when the waiting is over: see end

	resolvedIDs [][]byte // XREAD: its ids, if "$" or "+" were among them
	reporter    reporter
}

// block runs a write that may wait, such as BLPOP. The session runs no other command until this one is answered.
func (s *Session) block(e *entry, args [][]byte) {
	b := s.newWaiter(e, args)
	b.least, b.most = e.Takes(b.args)
	b.group, b.claims = string(e.ReadsFor(b.args)), e.Claims(b.args)
	b.trial = e.large.Way(e.Spec, args, s.svc.limits.Load().Few) == large.Trial && s.svc.hasSemantics(keyspace.SemanticsOfDrafts)
	if b.peeks() {
		b.peek()
		return
	}
	b.enterLog()
}

// newWaiter makes the session wait for a command, and starts the timer of the command's timeout.
func (s *Session) newWaiter(e *entry, args [][]byte) *waiter {
	own := argv.Clone(args)
	b := &waiter{s: s, e: e, args: own, sent: own, proto: s.proto, db: s.db, typ: waitTypes(e)[0], ticket: s.sharding.ticket}
	for _, key := range e.WaitKeys(own) {
		b.keys = append(b.keys, string(key))
	}
	s.wait()
	s.blocked = b
	s.late = newLate(e, own, s.svc.mono())
	if b.deadline = deadlineOf(e, own); !b.deadline.IsZero() {
		b.timer = time.AfterFunc(time.Until(b.deadline), func() { s.loop.post(func() { b.end(nil, nil) }) })
	}
	return b
}

// lineOf returns the line in which the client waits for a key.
func (b *waiter) lineOf(key string) lineKey {
	return lineKey{key: key, db: b.db, typ: b.typ, group: b.group, reads: b.reads}
}

// stageTry adds a client's command to the writes of this loop. The client may belong to another loop. again: the client already waits.
func (l *loop) stageTry(b *waiter, args [][]byte, again bool) {
	if l.credit(b.s); b.trial {
		l.beginTrial()
	}
	l.stage.body = sm.AppendCommand(l.stage.body, b.db, args)
	op := l.stageOp(sm.OpRequest, b, b.proto)
	op.Again, op.Trial = again, b.trial
}

// stageTries adds the tries of clients to the writes of this loop. A command that is tried may itself add elements to a key, as BLMOVE does.
// Then the clients that wait for that key are tried behind it.
func (l *loop) stageTries(tries []try) {
	w := &l.svc.waiters
	for i := 0; i < len(tries); i++ {
		t := tries[i]
		if w.isGone(t.b) {
			continue // forget has the next client of the line tried instead
		}
		if !t.b.allowed() { // the write that serves it was applied right behind the change of its user
			t.b.s.loop.post(func() { t.b.answer(resp.Raw(t.b.refusal())) })
			continue
		}
		l.stageTry(t.b, t.b.e.WaitFor(t.b.args, []byte(t.id.key)), true)
		certain := 1
		if t.b.doubtful {
			certain = 0
		}
		for _, key := range t.b.e.PutKeys(t.b.args) {
			tries = w.takeBehind(tries, lineKey{key: string(key), db: t.b.db, typ: t.b.typ}, t.b.most, certain)
		}
	}
}

func (w *waiters) isGone(b *waiter) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return b.gone
}

// stageBehind stages tries directly behind a write of this node, for the clients that wait for the elements that the write may add.
func (l *loop) stageBehind(e *entry, args [][]byte, db uint32) {
	w := &l.svc.waiters
	if !w.any() || e.Write == nil {
		return
	}
	types := waitTypes(e)
	if len(types) == 0 {
		return
	}
	most, certain := e.Brings(args)
	var tries []try
	for _, key := range e.PutKeys(args) {
		for _, t := range types {
			id := lineKey{key: string(key), db: db, typ: t}
			if t != mvcc.Stream {
				tries = w.takeBehind(tries, id, most, certain)
				continue
			}
			for _, id := range w.groupsAt(id) {
				tries = w.takeBehind(tries, id, most, certain)
			}
		}
	}
	l.stageTries(tries)
}

// tried handles the result of a try. It runs on the client's loop.
func (b *waiter) tried(op *sm.LocalOp, reply []byte, fault resp.Value) {
	switch {
	case op.Large != nil && b.triedLarge(op, fault):
	case b.done:
	case !fault.IsNone():
		b.finish(failureOf(op, fault).Append(nil, b.proto), 0, false)
	case op.Long != nil:
		b.finishLong(op)
	case !op.Blocked:
		b.finish(append([]byte(nil), reply...), op.Rev, false)
	default:
		if op.Again && len(b.keys) > 1 {
			b.lookAtAll() // while it was tried for one key, writes to the other keys could not serve it
		}
		b.rests()
	}
}

// counts marks the client as blocked, and adds it to the number of blocked clients in INFO.
func (b *waiter) counts() {
	if !b.waits {
		b.waits = true
		b.s.setFlag(flagBlocked, true)
		b.s.svc.waiters.blocked.Add(1)
	}
}

// leave closes the connection of a waiting client that has half-closed it, as Redis does: the client may be gone. If a try is in flight, the
// connection stays open until the try has ended, so that the elements that it takes are delivered.
func (b *waiter) leave() {
	if b.waits && b.s.svc.waiters.giveUp(b) {
		b.s.endBehindReplies()
	}
}

// lookAtAll looks at all keys for which the client waits, and has clients tried for the elements found there.
func (b *waiter) lookAtAll() {
	ids := make([]lineKey, len(b.keys))
	for i, key := range b.keys {
		ids[i] = b.lineOf(key)
	}
	b.s.svc.look(ids)
}

// end gives up waiting. The reply is instead, or null if that is nil. If a try is in flight, it ends first, and the elements that it takes
// are delivered. told, which may be nil, is called when the waiting is over; ended is false if the client was served or has gone.
func (b *waiter) end(instead []byte, told func(ended bool)) {
	if b.done {
		if told != nil {
			told(false)
		}
		return
	}
	if told != nil {
		b.told = append(b.told, told)
	}
	if b.instead == nil {
		b.instead = instead
	}
	b.expired = true
	if !b.waits || b.follows != nil && !b.s.svc.changes.GiveUp(b.follows) || !b.s.svc.waiters.giveUp(b) {
		return
	}
	reply := b.instead
	if reply == nil && b.follows != nil {
		reply = b.s.svc.changes.Reply(b.follows, true) // says how far the log was read, if the client has asked for that
	}
	if reply == nil {
		reply = resp.NullArray().Append(nil, b.proto) // even for commands with another reply when they may not wait
	}
	b.finish(reply, 0, true)
}

// finish replies to the client, and its session runs the next commands. rev is the revision that the command made, or 0. ended says that the
// waiting was given up.
func (b *waiter) finish(reply []byte, rev uint64, ended bool) {
	if b.followSlot(reply) {
		return
	}
	s := b.s
	b.forget(ended)
	if s.closed {
		return
	}
	if (b.reads || b.follows != nil) && !ended && !b.allowed() { // its read was under way when the user changed
		reply = b.refusal()
	}
	s.blocked = nil
	s.lastRev = max(s.lastRev, rev)
	s.info.lastUsed.Store(s.svc.mono())                    // the time spent waiting does not count as idle: see the directive timeout
	s.late.start = s.svc.mono() - s.svc.writer.ApplyTime() // the time spent waiting is no part of the command's duration
	v := resp.Raw(reply)
	if len(reply) > 0 && reply[0] == '-' { // so that it counts as an error
		v = resp.Error(string(bytes.TrimSuffix(reply[1:], []byte("\r\n"))))
	}
	s.finish(v)
	s.loop.touch(s)
}

// finishLong is finish for a reply in pieces, which are not copied.
func (b *waiter) finishLong(op *sm.LocalOp) {
	if s := b.s; s.mode != replyOn || s.pendingWrites+s.pendingReads > 0 {
		b.finish(bytes.Join(op.Long.Pieces, nil), op.Rev, false)
		return
	}
	// The last byte goes the usual way, which sends the pieces in front of it. A longer end might begin like an error.
	pieces := op.Long.Pieces
	last := pieces[len(pieces)-1]
	pieces = append(pieces[:len(pieces)-1], last[:len(last)-1], last[len(last)-1:])
	b.finish(b.s.takeLong(pieces), op.Rev, false)
}

// forget ends the waiting and sends no reply. It is called for a client that has gone, and by finish. If the client was being tried, the
// next client in that line is tried.
func (b *waiter) forget(ended bool) {
	b.done = true
	svc := b.s.svc
	if b.follows != nil {
		svc.changes.GiveUp(b.follows)
	}
	if on, look := svc.waiters.drop(b); look {
		svc.look([]lineKey{on})
	}
	if b.waits {
		b.s.setFlag(flagBlocked, false)
		svc.waiters.blocked.Add(-1)
	}
	for _, t := range [...]*time.Timer{b.timer, b.claimer, b.reporter.timer} {
		if t != nil {
			t.Stop()
		}
	}
	for _, told := range b.told {
		told(ended)
	}
	b.told = nil
}

// errUnblocked is the reply to a client that another client has unblocked by CLIENT UNBLOCK ERROR.
var errUnblocked = resp.Error("UNBLOCKED client unblocked via CLIENT UNBLOCK")

// unblock runs CLIENT UNBLOCK. The other session gets the reply of a timeout, or an error. The reply to s is 1, or 0 if the other session
// was not waiting or was served first.
func (s *Session) unblock(other *Session, withError bool) resp.Value {
	s.wait()
	told := func(ended bool) {
		n := int64(0)
		if ended {
			n = 1
		}
		s.answer(resp.Int(n))
	}
	other.loop.post(func() {
		if other.blocked == nil {
			told(false)
			return
		}
		var instead []byte
		if withError {
			instead = errUnblocked.Append(nil, other.proto)
		}
		other.blocked.end(instead, told)
	})
	return resp.None
}
