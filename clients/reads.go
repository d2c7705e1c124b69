package clients

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// A read runs in one of three places. The first is the rule.
//
//   - On its loop, with the other reads of the turn: they share one ReadIndex and one hold of the store's lock. That is this file.
//   - On the pool, if it needs the disk, walks far or has a long reply: reads_pool.go. Both places call readOp.answer.
//   - In apply, if writes of its session are pending, whose effect it must see: Session.stageRead. A long one goes on to the pool.

// readOp is one read that waits for its view.
type readOp struct {
	s       *Session
	entry   *entry
	args    [][]byte
	db      uint32
	proto   resp.Protocol
	mute    bool
	quiet   bool   // CLIENT NO-TOUCH: no use of what is read
	cache   *cache // remembers the keys; nil if the client does not keep the reply
	past    bool   // AT: runs as of revision rev, and never on the loop
	rev     uint64
	late    sm.Place           // of a read that its batch has put off, which does not run on the loop either; else zero
	kept    *keyspace.KeptKeys // instead of late: the keys as they were at its place
	counted bool               // it is in the statistics already, with its transaction
	raw     []byte             // if ready: the reply
	given   int                // bytes of a long reply that went in front of its last piece
	ready   bool               // there is nothing to read: the reply only keeps its place between others
	owned   bool               // raw is a piece of a transaction's reply, and need not be copied
	// then is called with the reply on the session's loop, and must copy the parts that it keeps. If it returns true, the client does not get the reply.
	then func(resp.Value) (taken bool)
	// run is called instead of a command's handler, with the store's read lock held.
	run func(view *keyspace.View) resp.Value
}

// readTurn holds the reads of one turn of the loop, which share a ReadIndex. Their arguments are copied, since the input buffer is reused before the answer
// comes.
type readTurn struct {
	ops   []readOp
	bytes []byte
	argv  [][]byte
	call  command.ReadCall
	view  keyspace.View
	watch stopwatch
	ahead mvcc.Prefetcher
	keys  [mvcc.PrefetchMax][]byte

	estimate int64 // of log time, for all of the turn
}

// arenaKeepMax is the largest arena a turn keeps for the next.
const arenaKeepMax = 1 << 20

func (t *readTurn) reset() {
	clear(t.ops)
	t.ops = t.ops[:0]
	clear(t.argv)
	t.argv = t.argv[:0]
	t.watch.slow = 0
	if t.bytes = t.bytes[:0]; cap(t.bytes) > arenaKeepMax {
		t.bytes = nil
	}
}

// noState answers reads while the node ends or loads a snapshot.
var noState = resp.Error("LOADING Redoubt is loading a snapshot or shutting down")

// copyArgs copies a command into the turn's arena. When the arena grows, earlier arguments stay valid in the old one.
func (t *readTurn) copyArgs(args [][]byte) [][]byte {
	from := len(t.argv)
	for _, a := range args {
		start := len(t.bytes)
		t.bytes = append(t.bytes, a...)
		t.argv = append(t.argv, t.bytes[start:len(t.bytes):len(t.bytes)])
	}
	return t.argv[from:len(t.argv):len(t.argv)]
}

// queueRead adds a read to the loop's turn, or to the turn of READONLY sessions. A session never has reads in both, since READONLY and READWRITE wait for
// earlier replies.
func (l *loop) queueRead(s *Session, op readOp) { l.turnOf(s).add(s, op) }

// queueLocal adds a read of this node's own state, which needs no ReadIndex.
func (l *loop) queueLocal(s *Session, op readOp) { l.open(&l.local).add(s, op) }

// queueCommand is queueRead for a command of the client. An op is large, so it is written in place.
func (s *Session) queueCommand(e *entry, args [][]byte) {
	t := s.loop.turnOf(s)
	t.ops = slices.Grow(t.ops, 1)[:len(t.ops)+1] // zero, as reset has left it
	s.describeRead(&t.ops[len(t.ops)-1], e, t.copyArgs(args))
	s.pendingReads++
}

// describeRead fills in a zero op for a command of the client.
func (s *Session) describeRead(op *readOp, e *entry, args [][]byte) {
	op.s, op.entry, op.args, op.db, op.proto, op.quiet, op.cache = s, e, args, s.db, s.proto, s.quietly(e), s.keeps()
	op.mute = s.owner() == any(&s.mutedMe)
}

func (l *loop) turnOf(s *Session) *readTurn {
	if s.stale {
		return l.open(&l.local)
	}
	return l.open(&l.turn)
}

// open returns one of the loop's two turns, and begins it if it has no reads yet.
func (l *loop) open(at **readTurn) *readTurn {
	if *at == nil {
		if n := len(l.free); n > 0 {
			*at, l.free = l.free[n-1], l.free[:n-1]
		} else {
			*at = &readTurn{}
		}
	}
	return *at
}

func (t *readTurn) add(s *Session, op readOp) {
	op.s = s
	if op.args != nil {
		op.args = t.copyArgs(op.args)
	}
	t.ops = append(t.ops, op)
	s.pendingReads++
}

// askPatience is far more than a ReadIndex normally takes. New reads wait no longer for an earlier question: then the next read, or the loop's next chore,
// makes the loop ask again.
const askPatience = 50 * time.Millisecond

// mayAsk reports whether the loop may ask for the turn's reads. It asks one question at a time, and gathers new reads for the next one, since each question
// costs every member of the group two messages.
func (l *loop) mayAsk() bool {
	if l.turn == nil {
		return false
	}
	return len(l.questions.list) == 0 || l.svc.replica.ReadsAtOnce() || l.svc.mono()-l.askedAt > int64(askPatience)
}

// endTurn asks the group whether this node may answer, once for all reads of the turn.
func (l *loop) endTurn() {
	t := l.turn
	l.turn = nil
	if l.svc.replica.ReadsAtOnce() {
		l.questions.all(l.runTurn)
		l.runTurn(t, nil)
		return
	}
	asked := l.questions.ask(t)
	l.askedAt = l.svc.mono()
	l.svc.replica.ReadIndex(func(err error) {
		l.post(func() { l.questions.answered(asked, err, l.runTurn) })
	})
}

// endLocal answers READONLY reads from this node's own state, so it needs no quorum.
func (l *loop) endLocal() {
	t := l.local
	l.local = nil
	l.shortRests = shortRestsMax
	l.runTurn(t, nil)
}

// turnBytes is how many bytes of replies a turn makes before they are sent. They are still in the processor's cache then, and the store's lock is not held
// for long.
const turnBytes = 128 << 10

// A turn may have thousands of reads such as BITCOUNT, each short enough for an event loop. When they have taken long together, the pool
// runs the others. Short reads do not count: to hand them over takes longer than they do.
const (
	slowRead     = int64(100 * time.Microsecond)
	slowReadsMax = int64(20 * time.Millisecond)
)

// runTurn answers the turn's reads from the local view, many under one lock, encoding replies while it is held.
func (l *loop) runTurn(t *readTurn, err error) {
	if err != nil {
		for i := range t.ops {
			t.ops[i].s.readDone(&t.ops[i], commit.NoQuorum)
		}
	}
	for done := 0; err == nil && done < len(t.ops); {
		done += l.runSome(t, t.ops[done:])
		if done < len(t.ops) {
			l.flush()
		}
	}
	t.reset()
	l.free = append(l.free, t)
}

// runSome answers the first of some reads under one lock, and returns how many.
func (l *loop) runSome(t *readTurn, ops []readOp) int {
	m := l.svc.machine
	open := m.RLock()
	defer m.RUnlock()
	t.watch.since, t.estimate = l.svc.mono(), l.svc.clock.Estimate()
	defer t.watch.lap(l.svc)
	made := 0
	for i := range ops {
		op := &ops[i]
		if !open {
			op.s.readDone(op, noState)
			continue
		}
		if i%mvcc.PrefetchMax == 0 {
			t.prefetch(m, ops[i:])
		}
		s, before := op.s, len(op.s.out)
		if s.again != nil || s.full() || t.watch.slow > slowReadsMax || !s.runRead(t, op) {
			s.again = append(s.again, detach(op))
			s.goOnReading()
		}
		if made += len(s.out) - before; made >= turnBytes {
			return i + 1
		}
	}
	return len(ops)
}

// prefetch has the first keys of the next reads fetched into the processor's cache.
func (t *readTurn) prefetch(m *sm.Machine, ops []readOp) {
	n := 0
	for i := 0; i < len(ops) && n < len(t.keys); i++ {
		if op := &ops[i]; op.entry != nil && op.entry.Keys.First == 1 && len(op.args) > 1 && op.db == ops[0].db {
			t.keys[n] = op.args[1]
			n++
		}
	}
	if n > 1 {
		view := m.Space().Store.View()
		view.Prefetch(&t.ahead, view.Keyspace(ops[0].db), t.keys[:n])
	}
	clear(t.keys[:n])
}

// detach copies an op out of its turn's arena.
func detach(op *readOp) readOp {
	c := *op
	if op.args != nil {
		var own readTurn
		c.args = own.copyArgs(op.args)
	}
	return c
}

// runRead answers one read on the loop. It returns false if that takes more than a loop may do.
func (s *Session) runRead(t *readTurn, op *readOp) bool {
	if op.ready || s.closed {
		s.readDone(op, resp.Raw(op.raw))
		return true
	}
	svc := s.svc
	t.view = svc.machine.View(op.db, t.estimate, false)
	v := op.answer(svc, &t.call, &t.view, &t.watch)
	if t.view.Need() != 0 {
		return false
	}
	s.readDone(op, v)
	return true
}

// answer runs the read's handler. The caller ends the stopwatch's lap before the client gets the reply.
func (op *readOp) answer(svc *Service, call *command.ReadCall, view *keyspace.View, watch *stopwatch) (v resp.Value) {
	watch.begin(svc, op.entry)
	view.Seed, view.Discreet = rand.Uint64(), op.quiet || op.run != nil
	if op.run != nil {
		v, broken := op.s.guardedElsewhere(func() resp.Value { return op.run(view) })
		if broken {
			op.s.loop.post(op.s.endBehindReplies) // runs behind the reply, whose read is still pending
		}
		return v
	}
	call.Reset(op.args, view, op.proto)
	view.TellMisses(svc.hub.listening(), false)
	spec := op.entry.Spec
	switch {
	case op.cache == nil:
	case readsByScript(spec):
		spec = svc.trackedScript(op.cache, spec)
	default:
		svc.hub.caches.remember(op.cache, spec, op.args) // before the read, which may release the lock for a while
	}
	call.Rights = op.s.rights()
	v = svc.machine.RunRead(call, spec)
	if call.Denials != nil {
		op.s.noteDenials(&call.Caller)
	}
	if view.Need() != 0 || op.counted {
		watch.skip(svc)
		return v
	}
	watch.add(svc, op, v)
	svc.hub.tell(view.Misses())
	return v
}

// readDone writes a read's reply; the value may alias the store, whose lock is held.
func (s *Session) readDone(op *readOp, v resp.Value) {
	s.pendingReads--
	if s.closed {
		return
	}
	if op.then != nil && op.then(v) {
		return
	}
	if !op.mute {
		if v.IsError() {
			s.svc.stats.ErrorReply(v.Text())
			if s.overflows(v.Text()) {
				return
			}
		}
		before := len(s.out)
		if op.owned {
			s.unsent.pieces -= len(op.raw)
		}
		if op.owned && before == 0 {
			s.out = op.raw
		} else {
			s.out = v.Append(s.room(), s.protoOf(op))
		}
		size := len(s.out) - before
		if s.svc.weighs(&s.svc.largeReplies, op.given+size) {
			s.noteSize(&s.svc.largeReplies, op.entry, op.args, op.given+size)
		}
		s.replied(size)
	}
	s.loop.touch(s)
}

func (s *Session) protoOf(op *readOp) resp.Protocol {
	if op.proto != 0 {
		return op.proto
	}
	return s.proto
}

// Read answers a session command with the result of run, which is a linearizable read. run is called with the store's read lock held.
func (s *Session) Read(run func(view *keyspace.View) resp.Value) {
	s.loop.queueRead(s, s.ownRead(readOp{run: run, db: s.db}))
}

// ownRead prepares op as the read of a session command. Inside a transaction the result takes the command's place in the transaction's reply.
func (s *Session) ownRead(op readOp) readOp {
	if s.exec == nil {
		op.mute = s.owner() == any(&s.mutedMe)
		return op
	}
	s.wait()
	op.then = func(v resp.Value) bool {
		s.answer(resp.Raw(v.Append(nil, s.proto))) // on the loop, later: the transaction's next command may take the lock that is held here
		return true
	}
	return op
}
