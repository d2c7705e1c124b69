package core

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// readRetryMin is after how long a ReadIndex request is repeated, since the request or its answer
// may be lost.
const readRetryMin = 100 * time.Millisecond

// Outcomes of proposals and reads. Package replica documents them.
var (
	ErrDropped  = errors.New("replica: proposal dropped")
	ErrUnknown  = errors.New("replica: outcome of the proposal is unknown")
	ErrNoQuorum = errors.New("replica: no quorum answered in time")
	ErrClosed   = errors.New("replica: closed")
)

// proposal is an entry of this process that has not been applied.
type proposal struct {
	key      uint64
	deadline time.Duration // of the next call of mayStillArrive
	done     func(error)
	token    Token

	term                  uint64
	timeoutAt, probeUntil time.Duration
	// indexMax is the end of the leader's log after it had the proposal; 0 while that is not known.
	indexMax uint64
}

// Propose passes an entry to the leader, once. Its key must be unique, and its data must not
// change. The proposal finishes without an error when this member has applied the entry, with
// ErrDropped if no member ever will, and with ErrUnknown if it seems lost after the timeout.
func (c *Core) Propose(now time.Duration, e raftmsg.Entry, timeout time.Duration, done func(error)) {
	c.ProposeWithToken(now, e, NoToken, timeout, done)
}

// ProposeWithToken is Propose for an entry that must not arrive after an absence of this member. It
// may also finish with an AbsenceError.
func (c *Core) ProposeWithToken(now time.Duration, e raftmsg.Entry, token Token, timeout time.Duration, done func(error)) {
	c.now = now
	c.absence.sending = token
	defer func() { c.absence.sending = NoToken }()
	entries := [...]raftmsg.Entry{e}
	if c.closed || c.stepProposal(&raftmsg.Message{Type: raftmsg.Propose, From: c.cfg.NodeID, Entries: entries[:]}) != nil {
		c.finish(done, ErrDropped)
		return
	}
	c.proposals = append(c.proposals, proposal{key: e.Key(), deadline: now + timeout, done: done, token: token, term: c.state.Term,
		timeoutAt: now + timeout, probeUntil: now + probedTimeouts*timeout})
	c.process()
}

func (c *Core) finishProposal(key uint64) {
	if i := slices.IndexFunc(c.proposals, func(p proposal) bool { return p.key == key }); i >= 0 {
		c.finish(c.proposals[i].done, nil)
		c.proposals = slices.Delete(c.proposals, i, i+1)
	}
}

// Read finishes when this member has applied every write that any client saw before the call, or
// with ErrNoQuorum after Config.ReadTimeout.
func (c *Core) Read(now time.Duration, done func(error)) {
	c.now = now
	if c.closed {
		c.finish(done, ErrClosed)
		return
	}
	c.tracker.Read(done)
	c.process()
}

// SetLeases turns read leases on or off; see readindex.Tracker.SetLeases.
func (c *Core) SetLeases(now time.Duration, on bool) {
	c.now = now
	c.tracker.SetLeases(on && !c.closed)
}

// raftReads are the reads that use Raft's ReadIndex, which works with a leader of any version and
// in any state. Requests are numbered, and the answer to one covers all reads that began before it.
//
//	reads a and b, request 1; read c, request 2; no answer, request 3; the answer to 2 covers all three
//
// A leader that does not answer may be overloaded. So the pause between requests doubles, up to
// half an election timeout, and new reads wait for it too. An answer or another leader ends it.
type raftReads struct {
	processID       uint64 // distinguishes the requests of this process from all others; never 0
	lastRequest     uint64
	pending         []raftRead    // in the order in which they began
	retryAt         time.Duration // of the next request, if a read has no index by then
	unansweredSince time.Duration // of the first request since the last answer; 0 if there was none

	lastHeartbeatHint uint64 // of a leader: the highest read that it has asked its followers to confirm
}

type raftRead struct {
	firstRequest uint64
	index        uint64 // to apply; 0 until it is known
	deadline     time.Duration
	done         func(error)
}

func (r *raftReads) needsIndex() bool {
	return len(r.pending) > 0 && r.pending[len(r.pending)-1].index == 0
}

func (r *raftReads) deadline() time.Duration {
	switch {
	case r.needsIndex():
		return min(r.retryAt, r.pending[0].deadline)
	case len(r.pending) > 0:
		return r.pending[0].deadline
	}
	return Never
}

func (c *Core) readThroughRaft(done func(error)) {
	r := &c.reads
	r.pending = append(r.pending, raftRead{firstRequest: r.lastRequest + 1, deadline: c.now + c.cfg.ReadTimeout, done: done})
	if r.unansweredSince == 0 || c.now-r.unansweredSince < readRetryMin {
		r.retryAt = 0
	}
}

func (c *Core) requestReadIndex() {
	if r := &c.reads; r.needsIndex() && c.now >= r.retryAt {
		r.lastRequest++
		r.unansweredSince = cmp.Or(r.unansweredSince, c.now)
		r.retryAt = c.now + max(readRetryMin, min(c.now-r.unansweredSince, c.cfg.ElectionTimeout/2))
		c.node.ReadIndex(readContext(r.processID, r.lastRequest))
	}
}

func (c *Core) onReadIndex(answer raft.ReadState) {
	process, request := splitReadContext(answer.RequestCtx)
	if process != c.reads.processID {
		return
	}
	c.reads.unansweredSince = 0
	for i := range c.reads.pending {
		switch r := &c.reads.pending[i]; {
		case r.index == 0 && r.firstRequest <= request:
			r.index = max(1, c.raiseReadIndex(answer.Index))
		case r.firstRequest > c.reads.lastRequest:
			c.reads.retryAt = 0
		}
	}
	c.finishReads()
}

// raiseReadIndex corrects the answer of a sole voter. The library gives its commit index at once,
// although after a restart that may be below entries that were acknowledged.
func (c *Core) raiseReadIndex(index uint64) uint64 {
	if c.isLeader() {
		return max(index, c.termStart)
	}
	return index
}

func (c *Core) finishReads() {
	c.reads.pending = slices.DeleteFunc(c.reads.pending, func(r raftRead) bool {
		if r.index == 0 || r.index > c.appliedIndex {
			return false
		}
		c.finish(r.done, nil)
		return true
	})
}

func (c *Core) expireRequests() {
	for i := range c.proposals {
		if p := &c.proposals[i]; c.now >= p.deadline && p.mayStillArrive(c) {
			p.deadline = c.now + c.cfg.HeartbeatInterval
		}
	}
	c.proposals = slices.DeleteFunc(c.proposals, func(p proposal) bool {
		if c.now < p.deadline {
			return false
		}
		c.finish(p.done, ErrUnknown)
		return true
	})
	for r := &c.reads; len(r.pending) > 0 && c.now >= r.pending[0].deadline; r.pending = r.pending[1:] {
		c.finish(r.pending[0].done, ErrNoQuorum)
	}
}
