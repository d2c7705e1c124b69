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

// leaderlessReportsMax is the number of reports without a leader after which a member returns a
// forwarded command to its sender. The other members may have a leader, and elements that this one
// does not see.
const leaderlessReportsMax = 3

// waitStatusReporter sends the status of a waiting command to the node that has forwarded it.
type waitStatusReporter struct {
	timer             *time.Timer // nil until the first report
	unserved          *shards.UnservedState
	leaderlessReports int // consecutive reports without a leader
}

// deadlineOf returns when a blocking command that begins now times out, or zero if it never does.
func deadlineOf(e *commandEntry, args [][]byte) time.Time {
	if ms, err := e.Timeout(args); err == nil && ms > 0 && ms < int64(time.Duration(1<<62)/time.Millisecond) {
		return time.Now().Add(time.Duration(ms) * time.Millisecond)
	}
	return time.Time{}
}

// startReports is called whenever a command has found nothing.
func (b *waiter) startReports() {
	if b.session.sharding.wantsWaitStatus && b.reporter.timer == nil {
		b.reporter.timer = time.AfterFunc(shards.ReportEvery, func() { b.session.loop.post(b.reportAgain) })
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
	if r.leaderlessReports++; b.session.svc.replica.Leader().Known || b.readOnly && b.session.allowsStaleReads {
		r.leaderlessReports = 0
	}
	if r.leaderlessReports >= leaderlessReportsMax {
		b.cancel(commit.NoQuorum.Append(nil, b.proto), nil)
	}
}

func (b *waiter) report() {
	state := b.shardState() // before checking for retries: a later retry is applied after this state
	w := &b.session.svc.blockedClients
	w.mu.Lock()
	if b.inWaitQueues && !b.retryInFlight && state != nil {
		b.reporter.unserved = state
	}
	w.mu.Unlock()
	status := b.status()
	b.session.push(status.Report())
}

// shardState returns the current state, from which another member can later determine whether the
// command may have been served. It returns nil if that cannot be determined.
func (b *waiter) shardState() *shards.UnservedState {
	if b.readOnly || b.claimsIdleEntries {
		return nil
	}
	m := b.session.svc.machine
	defer m.RUnlock()
	if !m.RLock() {
		return nil
	}
	state := &shards.UnservedState{Revision: m.Space().Store.Revision()}
	if b.keyType == mvcc.Stream {
		view := m.View(b.db, m.LogTime(), false)
		if state.Delivered = view.LastDelivered(b.cmd.BlockingKeys(b.args), []byte(b.consumerGroup)); state.Delivered == nil ||
			view.Need() != 0 {
			return nil
		}
	}
	return state
}

func (b *waiter) status() shards.WaitStatus {
	w := &b.session.svc.blockedClients
	w.mu.Lock()
	defer w.mu.Unlock()
	return shards.WaitStatus{Ticket: b.arrivalSeq, IDs: b.resolvedStreamIDs, Unserved: b.reporter.unserved}
}

// saveResolvedIDs saves the IDs of an XREAD that named "$" or "+". No read may be in flight.
func (b *waiter) saveResolvedIDs() {
	if b.readOnly && b.resolvedStreamIDs == nil && !slices.EqualFunc(b.args, b.originalArgs, bytes.Equal) {
		b.resolvedStreamIDs = b.args[len(b.args)-len(b.keys):]
	}
}

// forwardRedirected forwards a command whose reply would be a redirection, and reports whether it
// did. A non-cluster client needs this if it started waiting before the group became a shard. A
// cluster client is redirected only if sending the command again loses nothing: neither the elapsed
// part of a timeout, nor a position in a stream.
func (b *waiter) forwardRedirected(reply []byte) bool {
	s, t := b.session, b.session.svc.machine.Slots()
	if !isRedirection(reply) || t == nil || s.sharding.servesForwarded || s.closed || s.inputClosed || s.clientCache != nil ||
		b.feedRequest != nil || len(b.onDone) > 0 {
		return false
	}
	if !s.shouldForward() && (!b.blocked || b.deadline.IsZero() && b.resolvedStreamIDs == nil) {
		return false
	}
	n, err := s.slotOf(b.cmd, b.originalArgs)
	if err != nil {
		return false
	}
	request := s.newForwardedRequest(n, b.cmd, b.originalArgs)
	request.BlockingWait.Deadline, request.BlockingWait.Status = b.deadline, b.status()
	b.cleanUp(false)
	s.blockingCommand, s.deferredCmd = nil, deferredCommand{} // the other shard counts the command
	s.sendForwarded(t, b.cmd, request)
	return true
}
