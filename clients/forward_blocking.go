package clients

import (
	"bytes"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/forward"
	"github.com/redoubt-db/redoubt/clients/internal/registry"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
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

// startReports is called whenever a command has found nothing.
func (wa *waiter) startReports() {
	if wa.session.sharding.wantsWaitStatus && wa.reporter.timer == nil {
		wa.reporter.timer = time.AfterFunc(shards.ReportEvery, func() { wa.session.loop.post(wa.reportAgain) })
		wa.report()
	}
}

func (wa *waiter) reportAgain() {
	r := &wa.reporter
	if wa.done {
		return
	}
	r.timer.Reset(shards.ReportEvery)
	wa.report()
	r.leaderlessReports++
	if wa.session.svc.replica.Leader().Known || wa.ReadOnly && wa.session.allowsStaleReads {
		r.leaderlessReports = 0
	}
	if r.leaderlessReports >= leaderlessReportsMax {
		wa.cancel(commit.NoQuorum.Append(nil, wa.proto), nil)
	}
}

func (wa *waiter) report() {
	state := wa.shardState() // before checking for retries: a later retry is applied after this state
	if _, isIdle := wa.session.svc.blockedClients.Status(&wa.Waiter); isIdle && state != nil {
		wa.reporter.unserved = state
	}
	status := wa.status()
	wa.session.push(status.Report())
}

// shardState returns the current state, from which another member can later determine whether the
// command may have been served. It returns nil if that cannot be determined.
func (wa *waiter) shardState() *shards.UnservedState {
	if wa.ReadOnly || wa.claimsIdleEntries {
		return nil
	}
	m := wa.session.svc.machine
	defer m.RUnlock()
	if !m.RLock() {
		return nil
	}
	state := &shards.UnservedState{Revision: m.Space().Store.Revision()}
	if wa.KeyType == mvcc.Stream {
		view := m.View(wa.DB, m.LogTime(), false)
		state.Delivered = view.LastDelivered(wa.cmd.BlockingKeys(wa.args), []byte(wa.ConsumerGroup))
		if state.Delivered == nil ||
			view.Need() != 0 {
			return nil
		}
	}
	return state
}

func (wa *waiter) status() shards.WaitStatus {
	ticket, _ := wa.session.svc.blockedClients.Status(&wa.Waiter)
	return shards.WaitStatus{Ticket: ticket, IDs: wa.resolvedStreamIDs, Unserved: wa.reporter.unserved}
}

// saveResolvedIDs saves the IDs of an XREAD that named "$" or "+". No read may be in flight.
func (wa *waiter) saveResolvedIDs() {
	if wa.ReadOnly && wa.resolvedStreamIDs == nil && !slices.EqualFunc(wa.args, wa.originalArgs, bytes.Equal) {
		wa.resolvedStreamIDs = wa.args[len(wa.args)-len(wa.Keys):]
	}
}

// forwardRedirected forwards a command whose reply would be a redirection, and reports whether it
// did. A non-cluster client needs this if it started waiting before the group became a shard. A
// cluster client is redirected only if sending the command again loses nothing: neither the elapsed
// part of a timeout, nor a position in a stream.
func (wa *waiter) forwardRedirected(reply []byte) bool {
	s, t := wa.session, wa.session.svc.machine.Slots()
	if !isRedirection(reply) || t == nil || s.sharding.servesForwarded || s.closed || s.input.closed ||
		s.clientCache != nil && !s.shouldForward() || wa.feedRequest != nil || len(wa.onDone) > 0 {
		return false
	}
	if !s.shouldForward() && (!wa.blocked || wa.deadline.IsZero() && wa.resolvedStreamIDs == nil) {
		return false
	}
	n, err := s.slotOf(wa.cmd, wa.originalArgs)
	if err != nil {
		return false
	}
	w := &forward.Wait{Deadline: wa.deadline, Status: wa.status()}
	wa.cleanUp(false)
	s.blockingCommand, s.deferredCmd = nil, deferredCommand{} // the other shard counts the command
	forwardBlocking(s, n, wa.cmd, wa.originalArgs, w)
	return true
}

// forwardBlocking retains args. If the shards are one server, the client counts as blocked here,
// and not at its proxy.
func forwardBlocking(s *Session, n int, e *commandEntry, args [][]byte, w *forward.Wait) {
	q, isCounted := newRequest(s, n, e, args), false
	q.Wait, w.OnBlocked = w, func() {
		if s.setFlag(registry.Blocked, true); !isCounted && spansShards(s) {
			isCounted = true
			s.svc.blockedClients.count(w.Deadline, 1)
		}
	}
	q.Done = func(replies []resp.Value) {
		if s.setFlag(registry.Blocked, false); isCounted {
			s.svc.blockedClients.count(w.Deadline, -1)
		}
		s.info.LastUsedNanos.Store(s.svc.mono())
		if done := s.sharding.onUnblocked; done != nil {
			s.sharding.onUnblocked = nil
			done(replies[0])
		}
		finishForwarded(s, replies[0])
	}
	s.waits.Begin(waits.Blocking)
	s.readConfirmation.expire()
	if senderOf(s).Do(q); s.input.closed {
		senderOf(s).CancelWait(shards.Withdrawn)
	}
}

// unblockForwarded is waiter.cancel for a session that may have forwarded a blocking command.
func unblockForwarded(s *Session, reply resp.Value, onDone func(canceled bool)) {
	if s.sharding.onUnblocked != nil {
		onDone(false)
		return
	}
	s.sharding.onUnblocked = func(v resp.Value) { onDone(bytes.Equal(v.Encode(s.proto), reply.Encode(s.proto))) }
	if !s.sharding.sender.CancelWait(reply) {
		s.sharding.onUnblocked = nil
		onDone(false)
	}
}
