package clients

import (
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// XREADGROUP assigns entries to a consumer, so it is a write. But the workers of a quiet queue call
// it repeatedly, and usually there are no entries. So the server first checks for entries with a
// read. If there are none, the read registers the client before it releases the store's lock, and
// nothing enters the log. Only one call in a few seconds does, to record that the consumer is
// alive: see keyspace.StreamReader.MustRecordPoll.
//
//	worker   XREADGROUP ... BLOCK 2000 -- ReadIndex -- empty, registered ---- retry in the log: 6-0
//	apply                                           XADD s 6-0, checkTouched --^

// claimPollInterval is how often the server checks for idle entries on behalf of a client that
// claims them. No event signals that an entry has been idle long enough.
const claimPollInterval = 250 * time.Millisecond

// shouldPeek reports whether the server first checks with a read. If the connection has pending
// writes, the read would have to wait for them, so the command enters the log after them instead.
func (b *waiter) shouldPeek() bool { return b.cmd.ReplyIfNoOp != nil && b.session.pendingWrites == 0 }

// peek queues the first read.
func (b *waiter) peek() {
	b.keyRead = blockedReadState{inFlight: true}
	l := b.session.loop
	l.openReadBatch(&l.collectedReads).add(b.session, readOp{db: b.db, proto: b.proto, customRead: b.runPeek, onReply: b.peekDone})
}

// nothingToDeliver reports whether there is nothing for the client now. The caller holds the
// store's read lock.
func (b *waiter) nothingToDeliver(view *keyspace.View) bool {
	var call command.ReadCall
	call.Reset(b.args, view, b.proto)
	call.WasBlocked = b.blocked
	_, idle := b.cmd.ReplyIfNoOp(&call)
	return idle
}

// runPeek is the first read. It registers the client if there is nothing to deliver. It runs with
// the store's read lock held, on the loop or on the pool.
func (b *waiter) runPeek(view *keyspace.View) resp.Value {
	idle := b.nothingToDeliver(view)
	if view.Need() != 0 {
		return resp.None
	}
	if b.keyRead.handlerRan, b.keyRead.foundNothing = true, idle; idle {
		b.session.svc.blockedClients.register(b)
		b.session.svc.countEmptyGroupRead(b.cmd, b.args)
	}
	return resp.None
}

// countEmptyGroupRead counts the keyspace hits of an XREADGROUP that found no entries: two per key,
// as in Redis. Other write commands that change nothing count none.
func (svc *Service) countEmptyGroupRead(e *commandEntry, args [][]byte) {
	if e.Flags&command.BlockOption != 0 {
		svc.machine.Lookups.Add(keyspace.LookupCounts{Hits: uint64(2 * len(e.Keys.Positions(nil, args)))})
	}
}

// peekDone receives the result of the first read, on the client's loop. Unless there was nothing to
// deliver, the command enters the log, and apply builds the reply, even if that is an error.
func (b *waiter) peekDone(v resp.Value) bool {
	var failed []byte
	if !b.keyRead.handlerRan { // there is no quorum, or no state to read; v is the error
		failed = v.Append(nil, b.proto)
	}
	b.session.loop.post(func() {
		b.keyRead.inFlight = false
		switch {
		case b.done:
		case failed != nil:
			b.finish(failed, 0, false)
		case !b.keyRead.foundNothing:
			b.stageAsWrite()
		default:
			b.keepWaiting()
		}
	})
	return true
}

// stageAsWrite stages the command as a write, followed by the retries of other clients that it may
// serve.
func (b *waiter) stageAsWrite() {
	b.session.loop.stageBlocking(b, b.args, false)
	b.session.loop.stageRetriesAfter(b.cmd, b.args, b.db)
}

// keepWaiting blocks a client after its command found nothing. If the client has disconnected or
// timed out, the wait ends instead.
func (b *waiter) keepWaiting() {
	if !b.blocked {
		b.saveResolvedIDs()
	}
	b.markBlocked()
	b.startReports()
	switch {
	case b.session.inputClosed:
		b.onHalfClose()
	case b.timedOutOrUnblocked:
		b.cancel(nil, nil)
	case b.keyRead.mustRepeat:
		b.read(true)
	case b.claimsIdleEntries && b.claimTimer == nil:
		b.claimTimer = time.AfterFunc(claimPollInterval, func() { b.session.loop.post(b.pollIdleEntries) })
	}
}

// pollIdleEntries checks whether entries of other consumers have been idle long enough. If so, it
// stages the client's command.
func (b *waiter) pollIdleEntries() {
	if b.done || b.timedOutOrUnblocked {
		return
	}
	b.claimTimer.Reset(claimPollInterval)
	if b.keyRead.inFlight {
		return
	}
	b.keyRead = blockedReadState{inFlight: true}
	run := func(view *keyspace.View) resp.Value {
		idle := b.nothingToDeliver(view)
		if view.Need() == 0 {
			b.keyRead.handlerRan, b.keyRead.foundNothing = true, idle
		}
		return resp.None
	}
	b.session.loop.queueLocal(b.session, readOp{db: b.db, proto: b.proto, customRead: run, onReply: func(resp.Value) bool {
		b.session.loop.post(func() {
			b.keyRead.inFlight = false
			if b.done || !b.keyRead.handlerRan || b.keyRead.foundNothing {
				return
			}
			if t, ok := b.session.svc.blockedClients.takeRetry(b); ok {
				retryLoop := b.session.svc.blockedClients.retryLoop
				retryLoop.post(func() { retryLoop.stageRetries([]waiterRetry{t}) })
			}
		})
		return true
	}})
}

// takeRetry returns a retry of a waiting client, for the caller to stage. ok is false if the
// client's command is already in the log, or the client is no longer waiting.
func (w *blockedClients) takeRetry(b *waiter) (t waiterRetry, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if b.unregistered || !b.inWaitQueues || b.retryInFlight || b.canceling || len(b.queueEntries) == 0 {
		return t, false
	}
	return w.beginRetry(b, b.queueEntries[0].queue, true), true
}
