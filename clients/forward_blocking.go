package clients

import (
	"bytes"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/shards"
)

// This file has the sessions' part in forwarded blocking commands: see shards/forward_blocking.go.

// leaderlessReportsMax is after how many reports without a leader a member gives a forwarded command
// back. The other members may have a leader, and elements that this one does not see.
const leaderlessReportsMax = 3

// reporter sends the status of a waiting command to the node that has forwarded it.
type reporter struct {
	timer      *time.Timer // nil until the first report
	unserved   *shards.Unserved
	leaderless int // consecutive reports without a leader
}

// deadlineOf returns when a blocking command that begins now times out, or zero if it never does.
func deadlineOf(e *entry, args [][]byte) time.Time {
	if ms, err := e.Timeout(args); err == nil && ms > 0 && ms < int64(time.Duration(1<<62)/time.Millisecond) {
		return time.Now().Add(time.Duration(ms) * time.Millisecond)
	}
	return time.Time{}
}

// startReports is called whenever a command has found nothing.
func (b *waiter) startReports() {
	if b.s.sharding.wantsReports && b.reporter.timer == nil {
		b.reporter.timer = time.AfterFunc(shards.ReportEvery, func() { b.s.loop.post(b.reportAgain) })
		b.report()
	}
}

func (b *waiter) reportAgain() {
	r := &b.reporter
	if b.done {
		return
	}
	r.timer.Reset(shards.ReportEvery)
	b.report()
	if r.leaderless++; b.s.svc.replica.Leader().Known || b.reads && b.s.stale {
		r.leaderless = 0
	}
	if r.leaderless >= leaderlessReportsMax {
		b.end(commit.NoQuorum.Append(nil, b.proto), nil)
	}
}

func (b *waiter) report() {
	state := b.shardState() // before the look at the tries: a later try is applied after this state
	w := &b.s.svc.waiters
	w.mu.Lock()
	if b.listed && !b.trying && state != nil {
		b.reporter.unserved = state
	}
	w.mu.Unlock()
	status := b.status()
	b.s.push(status.Report())
}

// shardState returns the present state, from which another member can tell later whether the command
// may have been served. It is nil if none could tell.
func (b *waiter) shardState() *shards.Unserved {
	if b.reads || b.claims {
		return nil
	}
	m := b.s.svc.machine
	defer m.RUnlock()
	if !m.RLock() {
		return nil
	}
	state := &shards.Unserved{Revision: m.Space().Store.Revision()}
	if b.typ == mvcc.Stream {
		view := m.View(b.db, m.LogTime(), false)
		if state.Delivered = view.LastDelivered(b.e.WaitKeys(b.args), []byte(b.group)); state.Delivered == nil || view.Need() != 0 {
			return nil
		}
	}
	return state
}

func (b *waiter) status() shards.WaitStatus {
	w := &b.s.svc.waiters
	w.mu.Lock()
	defer w.mu.Unlock()
	return shards.WaitStatus{Ticket: b.seq, IDs: b.resolvedIDs, Unserved: b.reporter.unserved}
}

// noteResolved keeps the ids of an XREAD that named "$" or "+". No read may be under way.
func (b *waiter) noteResolved() {
	if b.reads && b.resolvedIDs == nil && !slices.EqualFunc(b.args, b.sent, bytes.Equal) {
		b.resolvedIDs = b.args[len(b.args)-len(b.keys):]
	}
}

// followSlot forwards a command whose reply would be a redirection, and reports whether it has. That
// is needed for a plain client, which began to wait before the group became a shard. A cluster
// client is redirected only if it loses nothing by sending the command again: no part of a timeout,
// and no position in a stream.
func (b *waiter) followSlot(reply []byte) bool {
	s, t := b.s, b.s.svc.machine.Slots()
	if !isRedirection(reply) || t == nil || s.sharding.upstream || s.closed || s.ended || s.cache != nil || b.follows != nil || len(b.told) > 0 {
		return false
	}
	if !s.forwards() && (!b.waits || b.deadline.IsZero() && b.resolvedIDs == nil) {
		return false
	}
	n, err := s.slotOf(b.e, b.sent)
	if err != nil {
		return false
	}
	errand := s.errand(n, b.e, b.sent)
	errand.Wait.Deadline, errand.Wait.Status = b.deadline, b.status()
	b.forget(false)
	s.blocked, s.late = nil, lateCommand{} // the other shard counts the command
	s.sendErrand(t, b.e, errand)
	return true
}
