package clients

import (
	"bytes"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/internal/registry"
	"github.com/redoubt-db/redoubt/clients/internal/waitqueue"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/large"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/watch"
)

// This file has a session's part in a blocking command. Package waitqueue explains the retries.

// blockedClients holds the clients of this node that wait in blocking commands.
type blockedClients struct {
	waitqueue.Set[*waiter]
	blockedCount atomic.Int64 // clients whose command has found nothing yet: blocked_clients of INFO
	timedCount   atomic.Int64 // those of them that have a timeout
	// retryLoop stages all retries that checkQueues finds, so that they have a single order. It is
	// the loop of the first client that has waited.
	retryLoop atomic.Pointer[loop]
}

type waiterRetry = waitqueue.Retry[*waiter]

// waiter is the command of a blocked client. The fields of the first group are set before the
// command first runs. After that only args may change: XREAD replaces the ID $ with the last ID of
// the stream.
type waiter struct {
	waitqueue.Waiter[*waiter]
	session            *Session
	cmd                *commandEntry
	args               [][]byte
	originalArgs       [][]byte // args as the client sent them
	feedKeyPatterns    [][]byte // change feed only: patterns of the keys whose changes it waits for
	proto              resp.Protocol
	claimsIdleEntries  bool         // XREADGROUP also claims entries that other consumers have not acknowledged: see blocking_peek.go
	clientCache        *clientCache // the client's cache, if it caches the reply; otherwise nil
	isCountedElsewhere bool         // see forwardBlocking
	deadline           time.Time    // when the command times out; zero if it never does

	precondition atomic.Pointer[sm.Precondition] // a copy of the session's, for retries on other loops

	// Only the client's loop uses the fields of this group.
	timeoutTimer        *time.Timer
	claimTimer          *time.Timer // fires when it is time to check for idle entries to claim
	blocked             bool        // the command found nothing, so the client counts as blocked
	timedOutOrUnblocked bool        // timed out or unblocked; a retry in flight still finishes first
	done                bool
	keyRead             blockedReadState
	backgroundJob       *largeWriteJob        // the background job that runs the command, or nil
	feedRequest         *watch.Request        // the client's request to the change feed, if it reads that
	cancelReply         []byte                // the reply if the wait is canceled; nil means null
	onDone              []func(canceled bool) // called when the wait is over: see cancel

	resolvedStreamIDs [][]byte // XREAD: its ids, if "$" or "+" were among them
	applyNanos        int64    // how long its last run in apply took
	reporter          waitStatusReporter
}

// block runs a write that may wait, such as BLPOP. The session runs no other command until this one
// is answered.
func (s *Session) block(e *commandEntry, args [][]byte) {
	b := s.newWaiter(e, args)
	b.ElementsMin, b.ElementsMax = e.PopRange(b.args)
	b.ConsumerGroup, b.claimsIdleEntries = string(e.ConsumerGroup(b.args)), e.ClaimsIdle(b.args)
	b.MayBeLarge = large.RouteOf(&e.WriteSize, args, s.svc.limits.Load().LargeRequestChanges) == large.BoundedAttempt &&
		s.svc.hasSemantics(keyspace.SemanticsOfStagedKeys)
	if b.shouldPeek() {
		b.peek()
		return
	}
	b.stageAsWrite()
}

// newWaiter makes the session wait for a command, and starts the timer of the command's timeout.
func (s *Session) newWaiter(e *commandEntry, args [][]byte) *waiter {
	own := argv.Clone(args)
	b := &waiter{session: s, cmd: e, args: own, originalArgs: own, proto: s.proto, isCountedElsewhere: s.sharding.callerSpansShards}
	b.Waiter = waitqueue.Waiter[*waiter]{Client: b, DB: s.db, KeyType: e.ElementTypes()[0], SeqOnOtherNode: s.sharding.waitQueueTicket}
	for _, key := range e.BlockingKeys(own) {
		b.Keys = append(b.Keys, string(key))
	}
	b.precondition.Store(new(s.precondition))
	s.waits.Begin(waits.Blocking)
	s.readConfirmation.expire()
	s.blockingCommand = b
	s.deferredCmd = newDeferredCommand(e, own, s.svc.mono())
	b.deadline = deadlineOf(e, own)
	if !b.deadline.IsZero() {
		b.timeoutTimer = time.AfterFunc(time.Until(b.deadline), func() { s.loop.post(func() { b.cancel(nil, nil) }) })
	}
	return b
}

// deadlineOf returns when a blocking command that begins now times out, or zero if it never does.
func deadlineOf(e *commandEntry, args [][]byte) time.Time {
	if ms, err := e.Timeout(args); err == nil && ms > 0 && ms < int64(time.Duration(1<<62)/time.Millisecond) {
		return time.Now().Add(time.Duration(ms) * time.Millisecond)
	}
	return time.Time{}
}

// register adds the client to its queues, or ends its retry: see waitqueue.Set.Register.
func (wa *waiter) register() {
	w := &wa.session.svc.blockedClients
	w.retryLoop.CompareAndSwap(nil, wa.session.loop)
	w.Register(&wa.Waiter)
}

// stageBlocking adds a client's command to this loop's writes. The client may belong to another
// loop. isRetry means that the client is already waiting.
func (l *loop) stageBlocking(b *waiter, args [][]byte, isRetry bool) {
	if l.attribute(b.session, b.precondition.Load()); b.MayBeLarge {
		l.beginAttempt()
	}
	l.stagedWrites.encodedRequests = sm.AppendCommand(l.stagedWrites.encodedRequests, b.DB, args)
	op := l.stageOp(sm.OpRequest, b, b.proto)
	op.DB = b.DB
	op.IsRetry, op.IsBoundedAttempt = isRetry, b.MayBeLarge
}

// stageRetries adds retries to this loop's writes. A retried command may itself add elements to a
// key, as BLMOVE does. The clients that wait for that key are then retried after it.
func (l *loop) stageRetries(retries []waiterRetry) {
	w := &l.svc.blockedClients
	for i := 0; i < len(retries); i++ {
		t, b := retries[i], retries[i].Waiter.Client
		if w.IsUnregistered(t.Waiter) {
			continue // cleanUp retries the next client in the queue instead
		}
		if !b.allowed() { // its user changed just before the write that serves it
			b.session.loop.post(func() { b.answer(resp.Raw(b.refusal())) })
			continue
		}
		l.stageBlocking(b, b.cmd.ArgsForKey(b.args, []byte(t.Queue.Name)), true)
		minAdded := 1
		if t.MayFindNothing {
			minAdded = 0
		}
		for _, key := range b.cmd.PushKeys(b.args) {
			retries = w.RetriesAfterWrite(retries, waitqueue.Key{Name: string(key), DB: b.DB, KeyType: b.KeyType},
				b.ElementsMax, minAdded)
		}
	}
}

// stageRetriesAfter stages retries directly after a write of this node, for the clients that wait
// for the elements that the write may add.
func (l *loop) stageRetriesAfter(e *commandEntry, args [][]byte, db uint32) {
	w := &l.svc.blockedClients
	if !w.Any() || e.Write == nil {
		return
	}
	types := e.ElementTypes()
	if len(types) == 0 {
		return
	}
	maxAdded, minAdded := e.PushCount(args)
	var retries []waiterRetry
	for _, key := range e.PushKeys(args) {
		for _, t := range types {
			id := waitqueue.Key{Name: string(key), DB: db, KeyType: t}
			if t != mvcc.Stream {
				retries = w.RetriesAfterWrite(retries, id, maxAdded, minAdded)
				continue
			}
			for _, id := range w.GroupQueues(id) {
				retries = w.RetriesAfterWrite(retries, id, maxAdded, minAdded)
			}
		}
	}
	l.stageRetries(retries)
}

// checkTouched retries the clients whose keys may have received elements from the batch that was
// just applied. After a snapshot was loaded, all is true, and it checks every queue. The apply
// goroutine calls it with no lock held.
func (svc *Service) checkTouched(all bool) {
	w := &svc.blockedClients
	svc.changeFeed.NotifyApplied()
	if !w.Any() {
		return
	}
	svc.checkQueues(w.TakeTouched(all))
}

// checkQueues counts the elements that are available for some queues, and retries as many clients
// as these can serve. Clients that only read are woken instead. Any goroutine may call it, with no
// lock held.
func (svc *Service) checkQueues(ids []waitqueue.Key) {
	if len(ids) == 0 {
		return
	}
	var retries []waiterRetry
	if svc.machine.RLock() {
		for _, id := range ids {
			if id.ReadOnly {
				svc.blockedClients.wake(id)
				continue
			}
			view := svc.machine.View(id.DB, svc.machine.LogTime(), true)
			if id.KeyType == mvcc.Stream {
				n, err := view.GroupReady([]byte(id.Name), []byte(id.ConsumerGroup))
				if err != nil {
					svc.blockedClients.failQueue(id, err)
				}
				retries = svc.blockedClients.RetriesFor(retries, id, n)
				continue
			}
			retries = svc.blockedClients.RetriesFor(retries, id, view.Ready([]byte(id.Name), id.KeyType))
		}
	}
	svc.machine.RUnlock()
	if len(retries) > 0 {
		retryLoop := svc.blockedClients.retryLoop.Load()
		retryLoop.post(func() { retryLoop.stageRetries(retries) })
	}
}

// handleResult handles the result of one run of the command. It runs on the client's loop.
func (wa *waiter) handleResult(op *sm.LocalOp, reply []byte, errReply resp.Value) {
	wa.applyNanos = op.RunNanos
	switch {
	case isRejected(op, errReply):
		wa.onRejected(op)
	case op.LargeState != nil && wa.handleLargeResult(op, errReply):
	case wa.done:
	case !errReply.IsNone():
		wa.finish(failureOf(op, errReply).Append(nil, wa.proto), 0, false)
	case op.LongReply != nil:
		wa.finishLong(op)
	case !op.Blocked:
		wa.finish(append([]byte(nil), reply...), op.Rev, false)
	default:
		if op.IsRetry && len(wa.Keys) > 1 {
			wa.checkAllKeys() // during the retry for one key, writes to the other keys could not serve it
		}
		wa.keepWaiting()
	}
}

// markBlocked marks the client as blocked, and counts it in INFO's blocked_clients.
func (wa *waiter) markBlocked() {
	if !wa.blocked {
		wa.blocked = true
		wa.session.setFlag(registry.Blocked, true)
		wa.countBlocked(1)
	}
}

func (wa *waiter) countBlocked(delta int64) {
	if !wa.isCountedElsewhere {
		wa.session.svc.blockedClients.count(wa.deadline, delta)
	}
}

func (bc *blockedClients) count(deadline time.Time, delta int64) {
	if !deadline.IsZero() {
		bc.timedCount.Add(delta)
	}
	bc.blockedCount.Add(delta)
}

// onHalfClose closes the connection of a waiting client that has half-closed it, as Redis does,
// because the client may be gone. If a retry is in flight, the connection stays open until the
// retry finishes, so that the elements that it takes are delivered.
func (wa *waiter) onHalfClose() {
	if wa.blocked && wa.session.svc.blockedClients.TryCancel(&wa.Waiter) {
		wa.session.closeAfterReplies()
	}
}

// checkAllKeys checks all keys for which the client waits, and retries clients for the elements
// found there.
func (wa *waiter) checkAllKeys() {
	ids := make([]waitqueue.Key, len(wa.Keys))
	for i, key := range wa.Keys {
		ids[i] = wa.QueueOf(key)
	}
	wa.session.svc.checkQueues(ids)
}

// cancel ends the wait with cancelReply, or with null if that is nil. A retry in flight finishes
// first, and the elements that it takes are delivered. onDone, which may be nil, is called when the
// wait is over; canceled is false if the client was served or has disconnected.
func (wa *waiter) cancel(cancelReply []byte, onDone func(canceled bool)) {
	if wa.done {
		if onDone != nil {
			onDone(false)
		}
		return
	}
	if onDone != nil {
		wa.onDone = append(wa.onDone, onDone)
	}
	if wa.cancelReply == nil {
		wa.cancelReply = cancelReply
	}
	wa.timedOutOrUnblocked = true
	if !wa.blocked || wa.feedRequest != nil && !wa.session.svc.changeFeed.CancelWait(wa.feedRequest) ||
		!wa.session.svc.blockedClients.TryCancel(&wa.Waiter) {
		return
	}
	reply := wa.cancelReply
	if reply == nil && wa.feedRequest != nil {
		reply = wa.session.svc.changeFeed.Reply(wa.feedRequest, true) // reports how far the feed was read, if the client asked for that
	}
	if reply == nil {
		reply = resp.NullArray().Append(nil, wa.proto) // even for commands that reply differently when they cannot block
	}
	wa.finish(reply, 0, true)
}

// finish replies to the client, and lets its session run the next commands. rev is the revision
// that the command created, or 0. canceled means that the wait was canceled.
func (wa *waiter) finish(reply []byte, rev uint64, canceled bool) {
	if wa.done || wa.forwardRedirected(reply) { // done: a limit has closed the client in finishLong
		return
	}
	s := wa.session
	wa.cleanUp(canceled)
	if (wa.ReadOnly || wa.feedRequest != nil) && !canceled && !wa.allowed() { // the user changed while the read was in flight
		reply = wa.refusal()
	}
	s.blockingCommand, s.foundElements = nil, !wa.blocked
	s.lastWriteRev = max(s.lastWriteRev, rev)
	// the time spent waiting does not count as idle: see the directive timeout
	s.info.LastUsedNanos.Store(s.svc.mono())
	s.deferredCmd.startNanos = s.svc.mono() - wa.applyNanos // the time spent waiting is not part of the command's duration
	v := resp.Raw(reply)
	if len(reply) > 0 && reply[0] == '-' { // so that it counts as an error
		v = resp.Error(string(bytes.TrimSuffix(reply[1:], []byte("\r\n"))))
	}
	s.finish(v)
	s.loop.markDirty(s)
}

// finishLong is finish for a reply in pieces, which are not copied.
func (wa *waiter) finishLong(op *sm.LocalOp) {
	if s := wa.session; s.replyMode != replyOn || s.pending.count() > 0 {
		wa.finish(bytes.Join(op.LongReply.Pieces, nil), op.Rev, false)
		return
	}
	// The last byte takes the usual path, which sends the preceding pieces first. A longer tail
	// might look like the start of an error.
	pieces := op.LongReply.Pieces
	last := pieces[len(pieces)-1]
	pieces = append(pieces[:len(pieces)-1], last[:len(last)-1], last[len(last)-1:])
	wa.finish(wa.session.queueLongReply(pieces), op.Rev, false)
}

// cleanUp ends the wait without sending a reply. It is called by finish, and for a client that has
// disconnected. If the client had a retry in flight, the next client in that queue is retried.
func (wa *waiter) cleanUp(canceled bool) {
	wa.done = true
	svc := wa.session.svc
	if wa.feedRequest != nil {
		svc.changeFeed.CancelWait(wa.feedRequest)
	}
	if on, recheck := svc.blockedClients.Unregister(&wa.Waiter); recheck {
		svc.checkQueues([]waitqueue.Key{on})
	}
	if wa.blocked {
		wa.session.setFlag(registry.Blocked, false)
		wa.countBlocked(-1)
	}
	for _, t := range [...]*time.Timer{wa.timeoutTimer, wa.claimTimer, wa.reporter.timer} {
		if t != nil {
			t.Stop()
		}
	}
	for _, onDone := range wa.onDone {
		onDone(canceled)
	}
	wa.onDone = nil
}

// errUnblocked is the reply to a client that another client has unblocked by CLIENT UNBLOCK ERROR.
var errUnblocked = resp.Error("UNBLOCKED client unblocked via CLIENT UNBLOCK")

// unblock runs CLIENT UNBLOCK. The other session gets the reply of a timeout, or an error. The
// reply to s is 1, or 0 if the other session was not waiting or was served first.
func (s *Session) unblock(other *Session, withError bool) resp.Value {
	s.suspend()
	onDone := func(canceled bool) {
		n := int64(0)
		if canceled {
			n = 1
		}
		s.answer(resp.Int(n))
	}
	other.loop.post(func() {
		switch {
		case other.blockingCommand == nil && withError:
			unblockForwarded(other, errUnblocked, onDone)
		case other.blockingCommand == nil:
			unblockForwarded(other, resp.NullArray(), onDone)
		case withError:
			other.blockingCommand.cancel(errUnblocked.Append(nil, other.proto), onDone)
		default:
			other.blockingCommand.cancel(nil, onDone)
		}
	})
	return resp.None
}
