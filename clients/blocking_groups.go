package clients

import (
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// XREADGROUP assigns entries to a consumer, so it is a write. But the workers of a quiet queue call it again and again, and mostly there are no entries. So the
// server first looks for entries with a read. If there are none, the read lists the client among the waiters before it releases the store's lock, and nothing
// enters the log.
//
//	worker   XREADGROUP ... BLOCK 2000 -- ReadIndex -- look: nothing, listed ------------------- its try, in the log: 6-0
//	apply                                                                    XADD s 6-0, look around --^

// claimPause is how often the server looks for idle entries for a client that claims them. No event tells when an entry has been idle for long enough.
const claimPause = 250 * time.Millisecond

// peeks reports whether the server first looks with a read. If the connection has pending writes, the read would have to wait for them. Then the command
// enters the log behind them instead.
func (b *waiter) peeks() bool { return b.e.Idle != nil && b.s.pendingWrites == 0 }

// peek queues the first read.
func (b *waiter) peek() {
	b.look = look{busy: true}
	l := b.s.loop
	l.open(&l.turn).add(b.s, readOp{db: b.db, proto: b.proto, run: b.peekAround, then: b.hasPeeked})
}

// idle reports whether there is nothing for the client now. The caller holds the store's read lock.
func (b *waiter) idle(view *keyspace.View) bool {
	var call command.ReadCall
	call.Reset(b.args, view, b.proto)
	_, idle := b.e.Idle(&call)
	return idle
}

// peekAround is the first read. It lists the client among the waiters if there is nothing for it. It runs with the store's read lock held, on the loop or on a
// goroutine of the pool.
func (b *waiter) peekAround(view *keyspace.View) resp.Value {
	idle := b.idle(view)
	if view.Need() != 0 {
		return resp.None
	}
	if b.look.ran, b.look.empty = true, idle; idle {
		b.s.svc.waiters.list(b)
		b.s.svc.lookedInVain(b.e, b.args)
	}
	return resp.None
}

// lookedInVain counts the keyspace hits of an XREADGROUP that found no entries: two for each key, as in Redis. Other write commands that change nothing count
// none.
func (svc *Service) lookedInVain(e *entry, args [][]byte) {
	if e.Group == "stream" {
		svc.machine.Lookups.Add(keyspace.Lookups{Hits: uint64(2 * len(e.Keys.Positions(nil, args)))})
	}
}

// hasPeeked gets the result of the first read, on the client's loop. Unless there was nothing for the client, the command enters the log, which makes the reply,
// also if it is an error.
func (b *waiter) hasPeeked(v resp.Value) bool {
	var failed []byte
	if !b.look.ran { // there is no quorum, or no state to read; v is the error
		failed = v.Append(nil, b.proto)
	}
	b.s.loop.post(func() {
		b.look.busy = false
		switch {
		case b.done:
		case failed != nil:
			b.finish(failed, 0, false)
		case !b.look.empty:
			b.enterLog()
		default:
			b.rests()
		}
	})
	return true
}

// enterLog stages the command as a write, and behind it the commands of other clients that it may serve.
func (b *waiter) enterLog() {
	b.s.loop.stageTry(b, b.args, false)
	b.s.loop.stageBehind(b.e, b.args, b.db)
}

// rests lets a client wait after its command found nothing. If the client has gone or its time is up, the waiting ends instead.
func (b *waiter) rests() {
	if !b.waits {
		b.noteResolved()
	}
	b.counts()
	b.startReports()
	switch {
	case b.s.ended:
		b.leave()
	case b.expired:
		b.end(nil, nil)
	case b.look.again:
		b.read(true)
	case b.claims && b.claimer == nil:
		b.claimer = time.AfterFunc(claimPause, func() { b.s.loop.post(b.lookForIdle) })
	}
}

// lookForIdle checks whether entries of other consumers have been idle for long enough. If so, it stages the client's command.
func (b *waiter) lookForIdle() {
	if b.done || b.expired {
		return
	}
	b.claimer.Reset(claimPause)
	if b.look.busy {
		return
	}
	b.look = look{busy: true}
	run := func(view *keyspace.View) resp.Value {
		idle := b.idle(view)
		if view.Need() == 0 {
			b.look.ran, b.look.empty = true, idle
		}
		return resp.None
	}
	b.s.loop.queueLocal(b.s, readOp{db: b.db, proto: b.proto, run: run, then: func(resp.Value) bool {
		b.s.loop.post(func() {
			b.look.busy = false
			if b.done || !b.look.ran || b.look.empty {
				return
			}
			if t, ok := b.s.svc.waiters.takeTry(b); ok {
				home := b.s.svc.waiters.home
				home.post(func() { home.stageTries([]try{t}) })
			}
		})
		return true
	}})
}

// takeTry returns a try of a waiting client, for the caller to stage. ok is false if the client's command is in the log already, or the client no longer
// waits.
func (w *waiters) takeTry(b *waiter) (t try, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if b.gone || !b.listed || b.trying || b.leaving || len(b.seats) == 0 {
		return t, false
	}
	return w.beginTry(b, b.seats[0].line, true), true
}
