package readindex

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// PollInterval is the time between two calls of Poll.
const PollInterval = 10 * time.Millisecond

// Options connect a Tracker to its member. The functions are called with the Tracker's lock, and
// must not block.
type Options struct {
	SelfID                             uint64
	ProcessID                          uint64 // random
	HeartbeatInterval, ElectionTimeout time.Duration
	// InheritedPromiseMax is the longest promise that an earlier process of this member may have
	// made.
	InheritedPromiseMax time.Duration
	LastIndex           uint64 // of the log at startup
	AppliedIndex        uint64

	Now               func() time.Duration // a monotonic clock that counts suspension; always positive
	Send              func(raftmsg.Message)
	Finish            func(done func(error)) // arranges for the call done(nil)
	FallbackReadIndex func(done func(error)) // starts Raft's ReadIndex

	Footprint FootprintFunc
	// RequestPoll asks for calls of Poll.
	RequestPoll func()
}

// Tracker is one member's state. Any goroutine may call HasLease, LeaseWaits and the methods named
// Is..., so that a read under a lease never waits for Raft. Other calls must not overlap.
type Tracker struct {
	o Options

	leasesOn atomic.Bool // changes under mu

	mu             sync.Mutex
	term           uint64 // Invariant: no vote of a higher term has left this member. 0 until it is known
	leaderID       uint64 // of term; 0 if it is not known
	lastLogIndex   uint64 // the last saved entry. Invariant: no higher one was acknowledged in term
	appliedIndex   uint64
	polling        bool
	lastLeadership leaderTermState // the last term in which this member was the leader
	ownReads       ownReads
	noVotePromise  noVotePromise
	followerLease  followerLease
	filter         keyFilter
	local          localReads
}

// leaderTermState is what the leader of one term knows.
type leaderTermState struct {
	term uint64
	// membershipIndex is the index of the term's first entry, or of a later membership change. It
	// is 0 until the first entry was seen.
	membershipIndex uint64
	voters          []uint64 // nil until membershipIndex is applied
	members         []uint64 // voters and learners, as last known
	lastIndex       uint64   // of the log, including entries that are not saved yet
	commitIndex     uint64
	leaseGrantor
}

// New returns the Tracker of a member that is about to start.
func New(o Options) *Tracker {
	t := &Tracker{o: o, lastLogIndex: o.LastIndex, appliedIndex: o.AppliedIndex}
	t.filter.seed, t.filter.anyKeyIndex = o.ProcessID, o.LastIndex
	t.ownReads.answersByMember = map[uint64]termAnswer{}
	if o.InheritedPromiseMax > 0 {
		t.noVotePromise.inheritedUntil = o.Now() + o.InheritedPromiseMax
	}
	return t
}

// Stepped reports Raft's state and its new entries, before anything that depends on them is sent or
// applied. The leader is 0 if it is not known.
func (t *Tracker) Stepped(state raftmsg.HardState, leader uint64, appended []raftmsg.Entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if state.Term > t.term {
		t.term, t.followerLease.expiresAt = state.Term, 0
	}
	t.leaderID = leader
	if leader == t.o.SelfID && t.lastLeadership.term != t.term {
		t.lastLeadership = leaderTermState{term: t.term}
	}
	if l := &t.lastLeadership; l.term == t.term {
		l.commitIndex = state.Commit
		t.observeEntries(appended)
	}
	t.observeReceived(appended)
}

// Saved must be called when the log has saved a snapshot, entries or both, before they are
// acknowledged. snapshotIndex is 0 without a snapshot.
func (t *Tracker) Saved(snapshotIndex uint64, entries []raftmsg.Entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if snapshotIndex != 0 {
		t.lastLogIndex = snapshotIndex
		t.filter.touchAll(snapshotIndex)
	}
	if n := len(entries); n > 0 {
		t.addToFilter(entries)
		t.lastLogIndex = entries[n-1].Index
	}
}

// Applied must be called when the entries up to index are applied, with the membership after them.
func (t *Tracker) Applied(index uint64, m *raftmsg.Membership) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.appliedIndex = index
	if l := &t.lastLeadership; l.term == t.term && l.voters == nil && l.membershipIndex != 0 && index >= l.membershipIndex {
		l.voters, l.members = m.Voters, slices.Concat(m.Voters, m.Learners)
		l.peers = slices.DeleteFunc(l.peers, func(p *peerLeaseState) bool { return !m.IsMember(p.id) && p.mayHoldLeaseUntil == 0 })
	}
	t.finishReads()
	t.finishLocalReads()
}

// Sending must be called before each of Raft's messages leaves. If it returns false, the Tracker
// has kept the message and sends it later.
func (t *Tracker) Sending(m *raftmsg.Message) bool {
	if m.Type != raftmsg.TimeoutNow && m.Type != raftmsg.Vote && m.Type != raftmsg.VoteResp {
		return true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if m.Type == raftmsg.TimeoutNow {
		t.beginTransfer()
		return true
	}
	return m.Reject || !t.deferVote(m)
}

// Received handles and removes this package's messages, and returns those that Raft is to get now.
func (t *Tracker) Received(list []raftmsg.Message) []raftmsg.Message {
	t.mu.Lock()
	defer t.mu.Unlock()
	list = slices.DeleteFunc(list, func(m raftmsg.Message) bool {
		if m.Type != raftmsg.Ping {
			return false
		}
		if own, ok := decode(m.Payload); ok {
			t.handle(m.From, &own)
		}
		return true
	})
	return t.limitResponses(list)
}

func (t *Tracker) handle(from uint64, m *message) {
	switch m.kind {
	case kindRequest:
		if t.term != 0 {
			t.post(from, t.answerTo(m))
		}
	case kindAnswer:
		t.onAnswer(from, m)
	case kindRenew:
		t.onRenew(from, m)
	case kindAck:
		t.onAck(from, m)
	case kindRelease:
		t.onRelease(m.term, m.roundSentAt)
	}
}

// observeEntries looks for the first entry of this member's term, and for membership changes.
// Until such an entry is applied, the leader does not know all committed writes, or the voters.
func (t *Tracker) observeEntries(entries []raftmsg.Entry) {
	l := &t.lastLeadership
	for i := range entries {
		e := &entries[i]
		l.lastIndex = e.Index
		l.largeEntries.observe(e, l.commitIndex)
		if e.Term == l.term && (l.membershipIndex == 0 || e.Type() == raftmsg.EntryChange) {
			l.membershipIndex, l.voters = e.Index, nil
			t.suspendLeases()
		}
	}
}

// isLeader reports whether this member is the leader of its term and knows the voters.
func (t *Tracker) isLeader() bool {
	return t.lastLeadership.term == t.term && t.lastLeadership.voters != nil
}

// Poll handles timeouts. It reports whether it has to be called again after PollInterval.
func (t *Tracker) Poll() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.o.Now()
	t.retryOverdue(now)
	t.sendVotesIfFree(now)
	t.finishLocalReads()
	l := &t.lastLeadership
	if l.pollsWaits {
		t.measureWaits(now)
	}
	t.polling = l.pollsWaits || len(t.ownReads.pendingReads) > 0 || len(t.local.waits) > 0 || len(t.noVotePromise.deferredVotes) > 0
	return t.polling
}

func (t *Tracker) startPolling() {
	if !t.polling {
		t.polling = true
		t.o.RequestPoll()
	}
}

// Close ends the lease, and passes all waiting reads to Options.FallbackReadIndex.
func (t *Tracker) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leasesOn.Store(false)
	for i := range t.ownReads.pendingReads {
		t.fallBack(&t.ownReads.pendingReads[i])
	}
	t.ownReads.pendingReads, t.leaderID = nil, 0
	t.finishLocalReads()
}

// quorum returns the size of a majority.
func quorum(voters []uint64) int { return len(voters)/2 + 1 }
