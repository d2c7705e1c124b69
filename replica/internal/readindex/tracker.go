package readindex

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

// Options connect a Tracker to its member. None of the functions may block. Send and Fallback are
// called without the Tracker's lock, and the others with it.
type Options struct {
	Self, Shard         uint64
	Heartbeat, Election time.Duration
	// EarlierPromise is the longest promise that an earlier process of this member may have made.
	EarlierPromise time.Duration

	Now      func() time.Duration    // a monotonic clock that counts suspension; always positive
	Applied  func(index uint64) bool // reports whether this member has applied an entry
	Applying func() uint64           // returns the last entry that was passed to the state machine
	Send     func(pb.Message)
	Fallback func(done func(error)) // starts dragonboat's ReadIndex

	// OnReader is called with a member that holds a lease or asks this one for its commit index.
	OnReader func(member uint64)
	// NeedPoll asks for calls of Poll, and NeedMembers for a call of SetMembers.
	NeedPoll, NeedMembers func()
}

// Tracker is one member's state. Any goroutine may call its methods, except as they say.
type Tracker struct {
	o       Options
	process uint64

	leasesOn atomic.Bool // changes under mu
	awaiting atomic.Bool // some read may be waiting for apply; changes under mu

	mu      sync.Mutex
	term    uint64 // Invariant: no vote of a higher term has left this member. 0 until it is known
	leader  uint64 // of term; 0 if it is not known
	last    uint64 // the last index of the log. Invariant: no higher one was acknowledged in term
	hasLast bool
	polling bool
	closed  bool
	led     leadership // the last term in which this member was the leader
	reader  reader
	voter   voter
	holder  holder

	// What unlock has to do.
	outbox    []pb.Message
	ready     []func(error)
	fallbacks []func(error)
}

// leadership is what the leader of one term knows.
type leadership struct {
	term uint64
	// changeIndex is the index of the term's first entry, or of a later membership change. It is 0
	// until the first entry was seen.
	changeIndex uint64
	voters      []uint64 // nil until changeIndex is applied
	members     []uint64 // voters and learners, as last known
	announced   uint64   // the highest commit index that was sent to any member
	grantor
}

// New returns the Tracker of a member that is about to start.
func New(o Options) *Tracker {
	t := &Tracker{o: o, process: rand.Uint64()}
	t.reader.answers = map[uint64]answer{}
	if o.EarlierPromise > 0 {
		t.voter.inheritedUntil = o.Now() + o.EarlierPromise
	}
	return t
}

// unlock releases mu, and then does what was queued under it.
func (t *Tracker) unlock() {
	outbox, ready, fallbacks := t.outbox, t.ready, t.fallbacks
	t.outbox, t.ready, t.fallbacks = nil, nil, nil
	t.mu.Unlock()
	for i := range outbox {
		t.o.Send(outbox[i])
	}
	for _, done := range ready {
		done(nil)
	}
	for _, done := range fallbacks {
		t.o.Fallback(done)
	}
}

// Started reports the last index of the log that the member found at startup.
func (t *Tracker) Started(last uint64) {
	t.mu.Lock()
	defer t.unlock()
	if !t.hasLast {
		t.last, t.hasLast = last, true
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
		t.last, t.hasLast = u.Snapshot.Index, true
	}
	if n := len(u.EntriesToSave); n > 0 {
		t.last, t.hasLast = u.EntriesToSave[n-1].Index, true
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
		t.observeLeader(m.Term, t.o.Self)
		t.observeEntries(m.Entries)
		t.led.announced = max(t.led.announced, m.Commit)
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
		if m.Type == pb.Ping && m.To == t.o.Self && len(m.Entries) == 1 && !t.closed {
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
		t.onRelease(m.term, m.round)
	}
}

func (t *Tracker) observeTerm(term uint64) {
	if term > t.term {
		t.term, t.leader = term, 0
		t.holder.until = 0
	}
}

func (t *Tracker) observeLeader(term, leader uint64) {
	if t.observeTerm(term); term != t.term {
		return
	}
	t.leader = leader
	if leader == t.o.Self && t.led.term != term {
		t.led = leadership{term: term}
	}
}

// observeEntries looks for the first entry of this member's term, and for membership changes.
// Until such an entry is applied, the leader does not know all committed writes, or the voters.
func (t *Tracker) observeEntries(entries []pb.Entry) {
	l := &t.led
	for i := range entries {
		e := &entries[i]
		if e.Term == l.term && e.Index > l.changeIndex && (l.changeIndex == 0 || e.Type == pb.ConfigChangeEntry) {
			l.changeIndex, l.voters = e.Index, nil
			t.suspendLeases()
			t.o.NeedMembers()
		}
	}
}

// isLeader reports whether this member is the leader of its term and knows the voters.
func (t *Tracker) isLeader() bool { return t.led.term == t.term && t.led.voters != nil }

// MembersNeeded returns the index that has to be applied before SetMembers is called, or 0 if there
// is no need for that call.
func (t *Tracker) MembersNeeded() uint64 {
	t.mu.Lock()
	defer t.unlock()
	if t.led.term != t.term || t.led.voters != nil {
		return 0
	}
	return t.led.changeIndex
}

// SetMembers reports the membership, which was read after the entry at index was applied.
func (t *Tracker) SetMembers(index uint64, voters, learners []uint64) {
	t.mu.Lock()
	defer t.unlock()
	if l := &t.led; l.changeIndex == index {
		l.voters, l.members = append([]uint64{}, voters...), slices.Concat(voters, learners)
		l.peers = slices.DeleteFunc(l.peers, func(p *peer) bool { return !slices.Contains(l.members, p.id) && p.holdsUntil == 0 })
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
	t.polling = len(t.reader.pending) > 0 || len(t.voter.deferred) > 0
	return t.polling
}

func (t *Tracker) startPolling() {
	if !t.polling {
		t.polling = true
		t.o.NeedPoll()
	}
}

// Close passes all waiting reads to Options.Fallback, as it does with all later ones.
func (t *Tracker) Close() {
	t.mu.Lock()
	defer t.unlock()
	t.closed = true
	t.leasesOn.Store(false)
	for i := range t.reader.pending {
		t.fallBack(&t.reader.pending[i])
	}
	t.reader.pending = nil
}

// quorum returns the size of a majority.
func quorum(voters []uint64) int { return len(voters)/2 + 1 }
