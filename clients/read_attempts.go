package clients

import (
	"bytes"
	"math/rand/v2"
	"time"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/internal/catalog"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/large"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// A script, or a transaction without writes, is first tried as a read: see sm.ReadAttempt. It
// cannot wait in a read batch, because it may still turn out to be a write, which the reads after
// it must see. So it runs while it is dispatched, and its replies are accepted if they are
// linearizable already. Otherwise the session parks before it until a ReadIndex has returned. That
// ReadIndex confirms all input received so far, so a pipeline needs only one:
//
//	EVALSHA r   parks; after the ReadIndex it is dispatched again, and answered
//	GET k       is confirmed too, and answered at once
//	EVALSHA w   its attempt is discarded at its first write, and it joins a batch
//	EVALSHA r   follows a pending write, so it joins that batch without an attempt

// attemptSliceMax is for how long a session runs attempts before the loop serves its other clients.
const attemptSliceMax = int64(2 * time.Millisecond)

// slowAttempt is the duration from which attempts also count toward a slice that all sessions of a
// loop share. Otherwise a PING would wait for one script of each.
const slowAttempt = int64(200 * time.Microsecond)

// readConfirmation says for which of a session's commands a read of the local state is
// linearizable. Offsets count the bytes of input since the connection was opened.
type readConfirmation struct {
	receivedOffset  int64
	commandOffset   int64 // the end of the command that is being dispatched
	parsedOffset    int64 // its beginning
	confirmedOffset int64 // this node has applied all writes that were acknowledged before this input arrived
	caughtUpOffset  int64 // see waitForMessages
	failedOffset    int64 // this input has waited for a quorum in vain
	storedOffset    int64 // the end of the last command for which storeNewScripts has proposed texts
	sliceNanos      int64 // see attemptSliceMax
}

func (c *readConfirmation) coversCommand() bool { return c.commandOffset <= c.confirmedOffset }

// expire is called when a command begins to wait, since the client expects the reads after it to
// see what has happened meanwhile.
func (c *readConfirmation) expire() { c.confirmedOffset, c.failedOffset = 0, 0 }

// attemptOutcome says what becomes of a command that may be tried as a read.
type attemptOutcome uint8

const (
	attemptNone           attemptOutcome = iota + 1 // it takes its usual path
	attemptAccepted                                 // the attempt has its replies
	attemptAfterSlice                               // it is dispatched again when the loop has served its other clients
	attemptAfterReadIndex                           // it is dispatched again when the local state is current
	attemptNoQuorum                                 // it fails as a read would
	attemptOnPool                                   // it is a script that is too slow for the loop, but never writes
)

// readAttempt is the attempt of the command that a loop is dispatching.
type readAttempt struct {
	sm.ReadAttempt
	session     *Session
	isAccepted  bool
	neverWrites bool   // as far as is proven
	replyBuf    []byte // for the reply to EXEC

	slowNanos int64      // see slowAttempt
	yielded   []*Session // oldest first; resumeYielded is posted while there are any
}

// try is called for a script or EXEC that may run now. route must follow, unless it returns
// attemptNone, or the command is dispatched again.
func (a *readAttempt) try(s *Session, e *commandEntry, args [][]byte) attemptOutcome {
	if s.pending.count() > 0 || s.input.isGone || e.Read != nil && s.allowsStaleReads {
		return attemptNone
	}
	a.session, a.neverWrites = s, true
	outcome := attemptNone
	// An unlock or an invalidation finds nothing to delete if it passes a write that has waited.
	followsQueue := (s.admission.mustQueue || s.admission.hasWaited) && s.svc.admission.keepsCacheFresh()
	if (e.ScriptSource != 0 && a.add(e, args, s.db) || e.ScriptSource == 0 && a.addTransaction()) && (a.neverWrites || !followsQueue) {
		outcome = a.runOrPark()
	}
	needsTick := a.NeedsTick() // the log has to advance the time anyway
	if a.isAccepted = outcome == attemptAccepted; !a.isAccepted {
		a.end()
	}
	if outcome == attemptNone && a.neverWrites && !needsTick && e.ReadForm != nil && !s.allowsStaleReads && s.svc.hasScript(e, args) {
		return attemptOnPool
	}
	return outcome
}

func (a *readAttempt) end() {
	if len(a.Reads) > 0 || a.Guards != nil {
		a.Reset()
	}
	a.session, a.isAccepted = nil, false
}

// add adds a command on keys, and reports whether it may be a short read.
func (a *readAttempt) add(e *commandEntry, args [][]byte, db uint32) bool {
	s := a.session
	read := sm.AttemptedRead{Spec: e.Spec, DB: db, Args: args, NoTouch: s.skipsTouch(e)}
	if e.ScriptSource != 0 {
		isShortRead, neverWrites := s.svc.machine.Scripting().Predict(e.Spec, args, s.renames())
		if e.ReadForm != nil {
			read.Spec, read.MayWrite = e.ReadForm.Spec, true
			a.neverWrites = a.neverWrites && neverWrites
		}
		if !isShortRead {
			return false
		}
	}
	if read.Spec.Write != nil || e.ACLCategories&acl.Search != 0 || len(args) > catalog.ShortReadArgsMax {
		return false
	}
	a.Reads = append(a.Reads, read)
	return true
}

// addTransaction adds the queued commands on keys. The session commands run after the attempt, so
// only those are allowed whose effect on it is known.
func (a *readAttempt) addTransaction() bool {
	s := a.session
	if !s.transaction.canExecute() || len(s.transaction.queued.commands) > s.svc.limits.Load().LargeRequestChanges {
		return false
	}
	db, rights := s.db, s.rights()
	for _, q := range s.transaction.queued.commands {
		selectsDB := q.cmd.Flags&command.SelectsDB != 0
		if rights != nil {
			if decision, _ := s.checkRights(rights, q.cmd, q.args); decision.Missing != acl.Nothing || selectsDB {
				return false
			}
		}
		switch {
		case q.cmd.Flags&command.Inert != 0:
		case selectsDB:
			n, ok := keyspace.ParseInt(q.args[1])
			if !ok || n < 0 || n >= s.svc.conf.Int("databases") {
				return false
			}
			db = uint32(n)
		default:
			if q.cmd.IsSession() || !a.add(q.cmd, q.args, db) {
				return false
			}
		}
	}
	a.Guards = s.transaction.watchedKeys
	return len(s.transaction.queued.commands)+len(a.Guards) > 0
}

func (a *readAttempt) runOrPark() attemptOutcome {
	s := a.session
	c, r := &s.readConfirmation, s.loop.reads
	if max(c.sliceNanos, a.slowNanos) > attemptSliceMax {
		return a.yield()
	}
	if !c.coversCommand() && s.loop.isCurrent() {
		c.confirmedOffset = c.receivedOffset
	}
	mayBeCurrent := c.coversCommand()
	if !mayBeCurrent {
		_, mayBeCurrent = r.IsCurrentFor(s.db, nil)
	}
	if mayBeCurrent || !a.neverWrites { // a write should not wait for a ReadIndex first
		start := s.svc.mono()
		succeeded, isCurrent := a.run()
		took := s.svc.mono() - start
		if c.sliceNanos += took; took >= slowAttempt {
			a.slowNanos += took
		}
		if !succeeded {
			return attemptNone
		}
		if isCurrent {
			return attemptAccepted
		}
	}
	if c.commandOffset <= c.failedOffset {
		return attemptNoQuorum
	}
	return a.awaitReadIndex()
}

// run runs the attempt. The state does not change before isCurrent is decided.
func (a *readAttempt) run() (succeeded, isCurrent bool) {
	s, svc := a.session, a.session.svc
	a.Caller = command.Caller{Rights: s.rights(), Renames: s.renames()}
	cache := s.trackingCache()
	if cache != nil {
		a.Caller.CachedReads = &command.CachedReads{}
	}
	a.Proto, a.RandomSeed = s.proto, rand.Uint64()
	a.StepsMax = int64(large.AttemptSteps(svc.limits.Load().LargeRequestChanges))
	a.DeferLongReads = s.largeWrites.route != large.Background // there, the limits hold for the whole transaction
	open := svc.machine.RLock()
	defer svc.machine.RUnlock()
	a.EstimateMillis = svc.clock.Estimate()
	s.transaction.missingKeys.Advance(a.Guards)
	if !open || !a.Run(svc.machine) {
		return false, false
	}
	// Without keys, the reply still depends on the stored scripts and the users.
	isCurrent = s.readConfirmation.coversCommand() || svc.isCurrentFor(s.db, nil) && a.VisitKeys(svc.isCurrentFor) && hasAllPushes(s)
	if isCurrent && cache != nil && !a.GuardFailed {
		for i := range a.Reads {
			if r := &a.Reads[i]; r.Spec.ScriptSource == 0 {
				svc.pubSub.clientCaches.remember(cache, r.Spec, r.Args)
			}
		}
		view := svc.machine.View(s.db, 0, false)
		svc.pubSub.clientCaches.rememberScriptReads(cache, a.Caller.CachedReads, &view)
	}
	return true, isCurrent
}

// yield parks the session until the loop has served its other clients.
func (a *readAttempt) yield() attemptOutcome {
	s := a.session
	s.readConfirmation.sliceNanos = 0
	if a.yielded = append(a.yielded, s); len(a.yielded) == 1 {
		s.loop.post(a.resumeYielded)
	}
	return attemptAfterSlice
}

// resumeYielded resumes sessions for one slice.
func (a *readAttempt) resumeYielded() {
	l := a.yielded[0].loop
	a.slowNanos = 0
	for n := len(a.yielded); n > 0 && a.slowNanos <= attemptSliceMax; n-- {
		s := a.yielded[0]
		s.waits.Remove(waits.ScriptSlice)
		s.resume() // it may yield again
		l.markDirty(s)
		a.yielded[0], a.yielded = nil, a.yielded[1:]
	}
	if len(a.yielded) > 0 {
		l.post(a.resumeYielded)
	}
}

// awaitReadIndex parks the session until the loop's next linearizable reads have run. It does so
// under READONLY too, since transactions and EVAL are always linearizable.
func (a *readAttempt) awaitReadIndex() attemptOutcome {
	s := a.session
	c, offset := &s.readConfirmation, s.readConfirmation.receivedOffset
	s.loop.openReadBatch(&s.loop.collectedReads).add(s, readOp{
		customRead: func(*keyspace.View) resp.Value { return resp.OK() },
		onReply: func(v resp.Value) bool {
			if v.IsError() && bytes.Equal(v.Text(), commit.NoQuorum.Text()) {
				c.failedOffset = offset
			} else {
				c.confirmedOffset = offset
			}
			s.waits.Remove(waits.ReadIndex)
			s.loop.markDirty(s)
			return true
		},
	})
	return attemptAfterReadIndex
}

// route replaces Session.route for a command that try has decided about.
func (a *readAttempt) route(s *Session, e *commandEntry, args [][]byte, outcome attemptOutcome) {
	defer a.end()
	switch {
	case outcome == attemptNoQuorum:
		if s.transaction.queued != nil {
			s.endMulti()
		}
		s.reply(commit.NoQuorum)
	case outcome == attemptOnPool:
		s.route(e.ReadForm, args)
	case e.ScriptSource != 0:
		feedMonitors(s, e, args, toAllMonitors)
		a.deliver(&sm.LocalOp{Spec: e.Spec, DB: s.db, Args: args, RunNanos: a.Reads[0].RunNanos}, a.Reads[0].Reply)
	default:
		s.route(e, args) // EXEC calls answerExec
	}
}

// answerExec answers a transaction whose session commands have run.
func (a *readAttempt) answerExec(x *execState) {
	a.session.flushQueuedReplies(queuedReply)
	var op sm.LocalOp
	if a.GuardFailed {
		a.deliver(&op, resp.NullArray().Encode(a.Proto))
		return
	}
	op.MultiCommandNanos = make([]int64, 0, len(a.Reads))
	reply := resp.AppendHeader(a.replyBuf[:0], '*', len(x.ops))
	for i, q := range x.commands {
		if reply = append(reply, x.ops[i].ReadyReply...); q.cmd.IsSession() {
			continue
		}
		r := &a.Reads[len(op.MultiCommandNanos)]
		op.MultiCommandNanos = append(op.MultiCommandNanos, r.RunNanos)
		switch {
		case x.ops[i].ReadyReply != nil: // the user has just lost the permission
		case r.PinnedKeys == nil:
			reply = append(reply, r.Reply...)
		default:
			if op.LongReply == nil {
				op.LongReply = &sm.LongReply{DeferredReadsByPiece: map[int]*sm.LocalOp{}}
			}
			op.LongReply.DeferredReadsByPiece[len(op.LongReply.Pieces)] = &sm.LocalOp{
				Spec: r.Spec, DB: r.DB, Args: r.Args, Proto: a.Proto, DeferredRead: &sm.DeferredRead{PinnedKeys: r.PinnedKeys},
			}
			op.LongReply.Pieces = append(op.LongReply.Pieces, bytes.Clone(reply))
			reply, r.PinnedKeys = reply[:0], nil
		}
	}
	if cap(reply) <= arenaKeepMax {
		a.replyBuf = reply
	}
	a.deliver(&op, reply)
}

// deliver passes a reply to the session and the statistics as if apply had built it.
func (a *readAttempt) deliver(op *sm.LocalOp, reply []byte) {
	s := a.session
	a.Accept()
	s.noteDenials(&a.Caller)
	s.svc.pubSub.publish(a.Misses)
	op.Kind, op.Proto = sm.OpRequest, a.Proto
	s.pending.writes++
	s.loop.deliverTo(s, op, reply, &replyDelivery{errReply: resp.None}, s.owner() != any(s))
	s.loop.endTally()
	s.loop.eagerWaitsLeft = eagerWaitsMax
}

// readConfirmed answers a plain read at once. The session must have nothing pending, and its
// confirmation must cover the command.
func (l *loop) readConfirmed(s *Session, e *commandEntry, args [][]byte) {
	var batch *readBatch
	var op readOp
	s.initReadOp(&op, e, args)
	l.openReadBatch(&batch).add(s, op)
	start := batch.openedAtNanos
	l.runReadBatch(batch, nil)
	s.readConfirmation.sliceNanos += l.svc.mono() - start
}

// hasScript reports whether this node's state has the script of a call.
func (svc *Service) hasScript(e *commandEntry, args [][]byte) bool {
	defer svc.machine.RUnlock()
	if !svc.machine.RLock() {
		return false
	}
	view := svc.machine.View(0, 0, false)
	_, stored := svc.machine.Scripting().DeclaresNoWrites(e.Spec, args, &view)
	return stored
}
