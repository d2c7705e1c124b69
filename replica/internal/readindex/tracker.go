package readindex

import (
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

// Options connect a Tracker to its member. None of the functions may block. Send and
// FallbackReadIndex are called without the Tracker's lock, and the others with it.
type Options struct {
	SelfID, RaftShardID                uint64
	HeartbeatInterval, ElectionTimeout time.Duration
	// InheritedPromiseMax is the longest promise that an earlier process of this member may have
	// made.
	InheritedPromiseMax time.Duration

	Now               func() time.Duration    // a monotonic clock that counts suspension; always positive
	HasApplied        func(index uint64) bool // reports whether this member has applied an entry
	ApplyingIndex     func() uint64           // returns the last entry that was passed to the state machine
	Send              func(pb.Message)
	FallbackReadIndex func(done func(error)) // starts dragonboat's ReadIndex

	// Footprint calls touch with each key that an entry may change, and returns a time beyond which
	// the entry does not advance log time. If known is false, the entry may change any key.
	Footprint func(e *pb.Entry, touch func(key []byte)) (logTimeMillis int64, known bool)
	// OnReader is called with a member that holds a lease or asks this one for its commit index.
	OnReader func(member uint64)
	// RequestPoll asks for calls of Poll, and RequestMembers for a call of SetMembers.
	RequestPoll, RequestMembers func()
}

// Tracker is one member's state. Any goroutine may call its methods, except as they say.
type Tracker struct {
	o         Options
	processID uint64

	leasesOn        atomic.Bool // changes under mu
	readsAwaitApply atomic.Bool // some read may be waiting for apply; changes under mu

	mu             sync.Mutex
	term           uint64 // Invariant: no vote of a higher term has left this member. 0 until it is known
	leaderID       uint64 // of term; 0 if it is not known
	lastLogIndex   uint64 // the last index of the log. Invariant: no higher one was acknowledged in term
	knowsLastIndex bool
	polling        bool
	closed         bool
	lastLeadership leaderTermState // the last term in which this member was the leader
	ownReads       ownReads
	noVotePromise  noVotePromise
	followerLease  followerLease
	filter         keyFilter

	// What unlock has to do.
	outbox            []pb.Message
	readyCallbacks    []func(error)
	fallbackCallbacks []func(error)
}

// leaderTermState is what the leader of one term knows.
type leaderTermState struct {
	term uint64
	// membershipIndex is the index of the term's first entry, or of a later membership change. It
	// is 0 until the first entry was seen.
	membershipIndex      uint64
	voters               []uint64 // nil until membershipIndex is applied
	members              []uint64 // voters and learners, as last known
	announcedCommitIndex uint64   // the highest commit index that was sent to any member
	leaseGrantor
}

// New returns the Tracker of a member that is about to start.
func New(o Options) *Tracker {
	t := &Tracker{o: o, processID: rand.Uint64()}
	t.filter.seed = maphash.MakeSeed()
	t.ownReads.answersByMember = map[uint64]termAnswer{}
	if o.InheritedPromiseMax > 0 {
		t.noVotePromise.inheritedUntil = o.Now() + o.InheritedPromiseMax
	}
	return t
}

// unlock releases mu, and then does what was queued under it.
func (t *Tracker) unlock() {
	outbox, ready, fallbacks := t.outbox, t.readyCallbacks, t.fallbackCallbacks
	t.outbox, t.readyCallbacks, t.fallbackCallbacks = nil, nil, nil
	t.mu.Unlock()
	for i := range outbox {
		t.o.Send(outbox[i])
	}
	for _, done := range ready {
		done(nil)
	}
	for _, done := range fallbacks {
		t.o.FallbackReadIndex(done)
	}
}

// Started reports the last index of the log that the member found at startup.
func (t *Tracker) Started(last uint64) {
	t.mu.Lock()
	defer t.unlock()
	if !t.knowsLastIndex {
		t.lastLogIndex, t.knowsLastIndex = last, true
		t.filter.touchAll(last)
	}
}

// Saved must be called when Raft has saved an update, before it sends the responses and votes that
// depend on it.
func (t *Tracker) Saved(u *pb.Update) {
	t.mu.Lock()
	defer t.unlock()
	t.observeTerm(u.State.Term)
	if l := u.LeaderUpdate; l.Term != 0 {
		t.observeLeader(l.Term, l.LeaderID)
	}
	if !pb.IsEmptySnapshot(u.Snapshot) {
		t.lastLogIndex, t.knowsLastIndex = u.Snapshot.Index, true
		t.filter.touchAll(u.Snapshot.Index)
	}
	if n := len(u.EntriesToSave); n > 0 {
		t.addToFilter(u.EntriesToSave)
		t.lastLogIndex, t.knowsLastIndex = u.EntriesToSave[n-1].Index, true
		t.observeEntries(u.EntriesToSave)
	}
}

// Sending must be called on Raft's goroutine before each of its messages leaves. If it returns
// false, the Tracker has kept the message and sends it later.
func (t *Tracker) Sending(m *pb.Message) bool {
	t.mu.Lock()
	defer t.unlock()
	switch m.Type {
	case pb.Replicate, pb.Heartbeat:
		t.observeLeader(m.Term, t.o.SelfID)
		t.observeEntries(m.Entries)
		t.lastLeadership.announcedCommitIndex = max(t.lastLeadership.announcedCommitIndex, m.Commit)
		if m.Type == pb.Heartbeat {
			t.renewIfDue()
		}
	case pb.ReplicateResp, pb.HeartbeatResp:
		t.observeTerm(m.Term)
	case pb.TimeoutNow:
		t.beginTransfer()
	case pb.RequestVote, pb.RequestVoteResp:
		t.observeTerm(m.Term)
		return m.Reject || !t.deferVote(m)
	}
	return true
}

// Received handles and removes this package's messages, and returns those that Raft is to get now.
func (t *Tracker) Received(list []pb.Message) []pb.Message {
	t.mu.Lock()
	defer t.unlock()
	list = slices.DeleteFunc(list, func(m pb.Message) bool {
		if m.Type == pb.Ping && m.To == t.o.SelfID && len(m.Entries) == 1 && !t.closed {
			if own, ok := decode(m.Entries[0].Cmd); ok {
				t.handle(m.From, &own)
			}
		}
		return m.Type == pb.Ping
	})
	return t.limitResponses(list)
}

func (t *Tracker) handle(from uint64, m *message) {
	if m.kind == kindRequest && m.flags&flagLeader != 0 || m.kind == kindAck && m.flags&flagHolds != 0 {
		t.o.OnReader(from)
	}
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

func (t *Tracker) observeTerm(term uint64) {
	if term > t.term {
		t.term, t.leaderID = term, 0
		t.followerLease.expiresAt = 0
	}
}

func (t *Tracker) observeLeader(term, leader uint64) {
	if t.observeTerm(term); term != t.term {
		return
	}
	t.leaderID = leader
	if leader == t.o.SelfID && t.lastLeadership.term != term {
		t.lastLeadership = leaderTermState{term: term}
	}
}

// observeEntries looks for the first entry of this member's term, and for membership changes.
// Until such an entry is applied, the leader does not know all committed writes, or the voters.
func (t *Tracker) observeEntries(entries []pb.Entry) {
	l := &t.lastLeadership
	for i := range entries {
		e := &entries[i]
		if e.Term == l.term && e.Index > l.membershipIndex && (l.membershipIndex == 0 || e.Type == pb.ConfigChangeEntry) {
			l.membershipIndex, l.voters = e.Index, nil
			t.suspendLeases()
			t.o.RequestMembers()
		}
	}
}

// isLeader reports whether this member is the leader of its term and knows the voters.
func (t *Tracker) isLeader() bool {
	return t.lastLeadership.term == t.term && t.lastLeadership.voters != nil
}

// MembersNeeded returns the index that has to be applied before SetMembers is called, or 0 if there
// is no need for that call.
func (t *Tracker) MembersNeeded() uint64 {
	t.mu.Lock()
	defer t.unlock()
	if t.lastLeadership.term != t.term || t.lastLeadership.voters != nil {
		return 0
	}
	return t.lastLeadership.membershipIndex
}

// SetMembers reports the membership, which was read after the entry at index was applied.
func (t *Tracker) SetMembers(index uint64, voters, learners []uint64) {
	t.mu.Lock()
	defer t.unlock()
	if l := &t.lastLeadership; l.membershipIndex == index {
		l.voters, l.members = append([]uint64{}, voters...), slices.Concat(voters, learners)
		l.peers = slices.DeleteFunc(l.peers, func(p *peerLeaseState) bool {
			return !slices.Contains(l.members, p.id) && p.mayHoldLeaseUntil == 0
		})
	}
}

// Poll handles timeouts. It reports whether it has to be called again in a few milliseconds.
func (t *Tracker) Poll() bool {
	t.mu.Lock()
	defer t.unlock()
	now := t.o.Now()
	t.finishReads()
	t.retryOverdue(now)
	t.sendVotesIfFree(now)
	t.polling = len(t.ownReads.pendingReads) > 0 || len(t.noVotePromise.deferredVotes) > 0
	return t.polling
}

func (t *Tracker) startPolling() {
	if !t.polling {
		t.polling = true
		t.o.RequestPoll()
	}
}

// Close passes all waiting reads to Options.FallbackReadIndex, as it does with all later ones.
func (t *Tracker) Close() {
	t.mu.Lock()
	defer t.unlock()
	t.closed = true
	t.leasesOn.Store(false)
	for i := range t.ownReads.pendingReads {
		t.fallBack(&t.ownReads.pendingReads[i])
	}
	t.ownReads.pendingReads = nil
}

// quorum returns the size of a majority.
func quorum(voters []uint64) int { return len(voters)/2 + 1 }
