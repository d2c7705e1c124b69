package clients

import (
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// BLPOP, XREADGROUP and the like take elements, so they are writes. But the workers of a quiet
// queue call them repeatedly, and usually there is nothing. So the server first checks with a read.
// If that finds nothing, it registers the client before it releases the store's lock, and nothing
// enters the log. Only one XREADGROUP in a few seconds does, to record that the consumer is alive:
// see keyspace.StreamReader.MustRecordPoll.
//
//	worker   XREADGROUP ... BLOCK 2000 -- ReadIndex -- empty, registered ---- retry in the log: 6-0
//	apply                                           XADD s 6-0, checkTouched --^

// claimPollInterval is how often the server checks for idle entries on behalf of a client that
// claims them. No event signals that an entry has been idle long enough.
const claimPollInterval = 250 * time.Millisecond

// shouldPeek reports whether the server first checks with a read. If the connection has pending
// writes, the read would have to wait for them, so the command enters the log after them instead.
// So does a command for which this member already sees elements: a busy queue needs no reads.
func (wa *waiter) shouldPeek() bool {
	s, m := wa.session, wa.session.svc.machine
	if wa.cmd.ReplyIfNoOp == nil || s.pending.writes > 0 {
		return false
	}
	if !m.TryRLock() { // a batch is being applied
		return !s.foundElements
	}
	defer m.RUnlock()
	view := m.View(wa.DB, s.svc.clock.Estimate(), false)
	view.NoTouch = true
	return wa.nothingToDeliver(&view) || view.Need() != 0
}

// peek queues the first read.
func (wa *waiter) peek() {
	wa.keyRead = blockedReadState{inFlight: true}
	l := wa.session.loop
	op := readOp{db: wa.DB, proto: wa.proto, customRead: wa.runPeek, onReply: wa.peekDone, noTouch: wa.session.noTouch}
	l.openReadBatch(&l.collectedReads).add(wa.session, op)
}

// nothingToDeliver reports whether there is nothing for the client now. The caller holds the
// store's read lock.
func (wa *waiter) nothingToDeliver(view *keyspace.View) bool {
	var call command.ReadCall
	call.Reset(wa.args, view, wa.proto)
	call.WasBlocked = wa.blocked
	_, idle := wa.cmd.AnswerNoOp(&call)
	return idle
}

// runPeek is the first read. It registers the client if there is nothing to deliver. It runs with
// the store's read lock held, on the loop or on the pool.
func (wa *waiter) runPeek(view *keyspace.View) resp.Value {
	idle := wa.nothingToDeliver(view) && !wa.session.svc.machine.IsReplica() // apply refuses the command then
	if view.Need() != 0 {
		return resp.None
	}
	wa.keyRead.handlerRan, wa.keyRead.foundNothing = true, idle
	if idle {
		wa.register()
		wa.session.svc.countEmptyGroupRead(view.Database(), wa.cmd, wa.args)
	}
	return resp.None
}

// countEmptyGroupRead counts the keyspace hits of an XREADGROUP that found no entries: two per key,
// as in Redis. Other write commands that change nothing count none.
func (svc *Service) countEmptyGroupRead(db uint32, e *commandEntry, args [][]byte) {
	if e.Flags&command.BlockOption != 0 {
		svc.machine.Lookups.Add(db, keyspace.LookupCounts{Hits: uint64(2 * len(e.Keys.Positions(nil, args)))})
	}
}

// peekDone receives the result of the first read, on the client's loop. Unless there was nothing to
// deliver, the command enters the log, and apply builds the reply, even if that is an error.
func (wa *waiter) peekDone(v resp.Value) bool {
	var failed []byte
	if !wa.keyRead.handlerRan { // there is no quorum, or no state to read; v is the error
		failed = v.Append(nil, wa.proto)
	}
	wa.session.loop.post(func() {
		wa.keyRead.inFlight = false
		switch {
		case wa.done:
		case failed != nil:
			wa.finish(failed, 0, false)
		case !wa.keyRead.foundNothing:
			wa.stageAsWrite()
		default:
			wa.keepWaiting()
		}
	})
	return true
}

// stageAsWrite stages the command as a write, followed by the retries of other clients that it may
// serve.
func (wa *waiter) stageAsWrite() {
	wa.session.loop.stageBlocking(wa, wa.args, false)
	wa.session.loop.stageRetriesAfter(wa.cmd, wa.args, wa.DB)
}

// keepWaiting blocks a client after its command found nothing. If the client has disconnected or
// timed out, the wait ends instead.
func (wa *waiter) keepWaiting() {
	if !wa.blocked {
		wa.saveResolvedIDs()
	}
	wa.markBlocked()
	wa.startReports()
	switch {
	case wa.session.input.closed:
		wa.onHalfClose()
	case wa.timedOutOrUnblocked:
		wa.cancel(nil, nil)
	case wa.keyRead.mustRepeat:
		wa.read(true)
	case wa.claimsIdleEntries && wa.claimTimer == nil:
		wa.claimTimer = time.AfterFunc(claimPollInterval, func() { wa.session.loop.post(wa.pollIdleEntries) })
	}
}

// pollIdleEntries checks whether entries of other consumers have been idle long enough. If so, it
// stages the client's command.
func (wa *waiter) pollIdleEntries() {
	if wa.done || wa.timedOutOrUnblocked {
		return
	}
	wa.claimTimer.Reset(claimPollInterval)
	if wa.keyRead.inFlight {
		return
	}
	wa.keyRead = blockedReadState{inFlight: true}
	run := func(view *keyspace.View) resp.Value {
		idle := wa.nothingToDeliver(view)
		if view.Need() == 0 {
			wa.keyRead.handlerRan, wa.keyRead.foundNothing = true, idle
		}
		return resp.None
	}
	wa.session.loop.queueLocal(wa.session, readOp{db: wa.DB, proto: wa.proto, customRead: run, onReply: func(resp.Value) bool {
		wa.session.loop.post(func() {
			wa.keyRead.inFlight = false
			if wa.done || !wa.keyRead.handlerRan || wa.keyRead.foundNothing {
				return
			}
			if t, ok := wa.session.svc.blockedClients.TakeRetry(&wa.Waiter); ok {
				retryLoop := wa.session.svc.blockedClients.retryLoop.Load()
				retryLoop.post(func() { retryLoop.stageRetries([]waiterRetry{t}) })
			}
		})
		return true
	}})
}
