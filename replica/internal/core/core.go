package core

import (
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
	"github.com/redoubt-db/redoubt/replica/internal/readindex"
)

// Never is the deadline of a timer that is not set.
const Never = time.Duration(math.MaxInt64)

// Config of a member. All fields are required.
type Config struct {
	NodeID uint64
	Seed   uint64 // differs between processes

	HeartbeatInterval, ElectionTimeout time.Duration
	ReadTimeout                        time.Duration
	// UnappliedBytesMax is how much of the log a busy follower accepts before it has applied it.
	UnappliedBytesMax uint64

	Log          Log
	MachineIndex uint64 // the last command that the machine has applied

	LostTerm        uint64            // see lostEntriesGuard
	SavedIndex      uint64            // not 0 if it has lost all entries; its machine has kept a change of this one
	LedTerm         uint64            // FinalLedTerm of the last process if the log is as it left it, or 0
	ResumeAfterLoss func() bool       // whether this member agrees to resume without lost entries
	OnLoss          func(term uint64) // see reportLoss; may be nil

	Report func() raftmsg.Report // of this member
	// PrepareTransfer is called before a planned transfer, repeatedly until it returns true.
	PrepareTransfer func() bool

	// See readindex.Options.
	InheritedPromiseMax time.Duration
	LeaseClock          func() time.Duration
	Footprint           readindex.FootprintFunc

	Logger *slog.Logger
	Fatal  func(reason string) // is called if the member cannot continue, and must not return
}

// Output is what the caller has to do after an event. The caller empties it.
type Output struct {
	Messages       []raftmsg.Message
	SnapshotsFor   []uint64 // members to send the applied state to; see SnapshotSent
	Finished       []Finished
	Leaders        []Leader // changes of the leader or the term, in order
	MembersChanged bool
}

// Finished is a proposal or a read with its outcome. The caller calls Done(Err).
type Finished struct {
	Done func(error)
	Err  error
}

// Leader is a member's knowledge of the leader.
type Leader struct {
	ID   uint64 // 0 if it is not known
	Term uint64
}

// Core is one member.
type Core struct {
	Out Output

	cfg     Config
	node    *raft.RawNode
	storage storage
	rand    *rand.Rand
	tracker *readindex.Tracker
	now     time.Duration // of the current event
	closed  bool

	// Raft's state, which may not be saved yet.
	state        raftmsg.HardState
	role         raft.StateType
	leader       Leader
	termLeaderID uint64 // like leader.ID, but it is forgotten only when the term ends
	leadership   termLeadership
	lastIndex    uint64
	termStart    uint64 // of a leader: the index of its term's first entry
	changeIndex  uint64 // the last membership change that this process has appended

	// The state after the applied entries.
	appliedIndex, appliedTerm uint64
	machineIndex              uint64 // above appliedIndex only if the log has lost its end
	members                   raftmsg.Membership

	peers []*peer // the other members
	// hadPeers says that another node may know entries of this process: a message was sent, or a
	// membership change appended.
	hadPeers bool
	lastAck  acknowledgement

	saves     saveQueue
	applies   applyQueue
	logReads  logReadQueue
	election  electionState
	transfer  transferState
	link      linkState
	absence   absenceState
	slowDisk  slowDiskWatch
	proposals []proposal
	reads     raftReads
	pollAt    time.Duration // for the tracker
	restoring restoreState
	deferring deferredSyncPolicy
	guard     lostEntriesGuard

	localProposals localProposals
	buffers        entryBuffers
}

// peer is this member's knowledge of another one.
type peer struct {
	id        uint64
	contactAt time.Duration // of its last message; 0 if there was none

	probes          probeTimes
	snapshot        snapshotTransfer
	snapshotBackoff snapshotBackoff
	followerState
}

// followerState is what a leader has learned about a member in its term.
type followerState struct {
	matchIndex      uint64        // the last entry that it has acknowledged
	droppedAt       time.Duration // when entries for it were first lost since then; 0 if none were
	appliedIndex    uint64        // 0 if it does not say
	appliedAt       time.Duration // when that was last seen to rise
	heartbeatRespAt time.Duration // when Raft last got one of its heartbeat responses
	healthyAt       time.Duration // when it last answered a heartbeat; 0 if it is recovering, or its disk stalls
	nextTransferAt  time.Duration // the earliest time of another transfer to it
	hasSaidGoodbye  bool          // and has not answered a heartbeat since
	absentFor       time.Duration // since its last message: see countAbsences
	returnedAt      time.Duration // when its last absence ended
	token           Token         // that its proposals need; NoToken if it has not been absent
	report          raftmsg.Report
	heartbeats      heartbeatWindow
}

// peer returns nil for a node that is not a member.
func (c *Core) peer(id uint64) *peer {
	for _, p := range c.peers {
		if p.id == id {
			return p
		}
	}
	return nil
}

func (c *Core) setMembers(m raftmsg.Membership) {
	var peers []*peer
	for _, id := range slices.Concat(m.Voters, m.Learners) {
		if p := c.peer(id); p != nil {
			peers = append(peers, p)
		} else if id != c.cfg.NodeID {
			peers = append(peers, &peer{id: id})
		}
	}
	c.members = m
	c.peers = peers
	c.allowHeartbeats()
	c.Out.MembersChanged = true
}

func (c *Core) isLeader() bool { return c.role == raft.StateLeader }

// Status is the part of a member's state that its node reports.
type Status struct {
	FirstIndex, LastIndex uint64 // of the saved entries that Raft can use
	CommitIndex           uint64
	AppliedIndex          uint64 // including Raft's own entries
	// IsSingleNode says that this member leads a group of one, has applied everything from earlier
	// terms, and that no other node knows an entry of this process. Only this node acknowledges
	// writes then, after applying them, so its machine is always current.
	IsSingleNode  bool
	MayDeferUntil time.Duration // until then, entries may be acknowledged before they are synced
	LedTerm       uint64        // see lostEntriesGuard
}

// Status returns the member's state.
func (c *Core) Status() Status {
	s := Status{
		FirstIndex: c.storage.baseIndex + 1, LastIndex: c.storage.lastIndex, CommitIndex: c.state.Commit, AppliedIndex: c.appliedIndex,
		IsSingleNode: c.isLeader() && len(c.peers) == 0 && !c.hadPeers && c.appliedIndex >= c.termStart && !c.closed,
	}
	s.LedTerm = c.guard.ledTerm
	s.MayDeferUntil = c.mayDeferUntil(s.IsSingleNode)
	return s
}

// Members returns the applied membership.
func (c *Core) Members() raftmsg.Membership { return c.members }

// Tracker returns the tracker of reads, for its methods that any goroutine may call.
func (c *Core) Tracker() *readindex.Tracker { return c.tracker }

// LastContact returns when a member last sent a message, or false if it never did.
func (c *Core) LastContact(node uint64) (time.Duration, bool) {
	if p := c.peer(node); p != nil && p.contactAt != 0 {
		return p.contactAt, true
	}
	return 0, false
}

// MatchIndex returns the last entry that a member has acknowledged to this leader, and the commit
// index.
func (c *Core) MatchIndex(node uint64) (match, commit uint64) {
	if p := c.peer(node); p != nil {
		match = p.matchIndex
	}
	return match, c.state.Commit
}

// Deadline returns when Timer has to be called, or Never.
func (c *Core) Deadline() time.Duration {
	at := min(c.electionDeadline(), c.pollAt, c.reads.deadline())
	for i := range c.proposals {
		at = min(at, c.proposals[i].deadline)
	}
	for _, p := range c.peers {
		at = min(at, p.snapshot.deadline())
	}
	return at
}

// Timer handles everything that is due. The time of all events is positive, and never decreases.
func (c *Core) Timer(now time.Duration) {
	c.now = now
	for _, p := range c.peers {
		if now >= p.snapshot.deadline() {
			c.reportSnapshot(p)
		}
	}
	if now >= c.electionDeadline() {
		c.onElectionTimer()
	}
	if now >= c.pollAt {
		c.pollAt = Never
		if c.tracker.Poll() {
			c.pollAt = now + readindex.PollInterval
		}
	}
	c.expireRequests()
	c.process()
}

// process takes the library's output until there is none. Every event ends with it.
func (c *Core) process() {
	c.requestReadIndex()
	for c.node.HasReady() {
		c.handleReady(c.node.Ready())
		c.requestReadIndex()
	}
	c.buffers.endStep() // the library may have ignored them
	if c.localProposals.isDue(c.state.Commit, c.lastIndex, len(c.peers)) {
		c.appendLocalProposals()
	}
	if c.storage.hasMissed {
		c.planLogReads()
	}
}

func (c *Core) handleReady(rd raft.Ready) {
	before, wasLeader := c.state, c.isLeader()
	if rd.HardState != nil {
		c.state = raftmsg.HardState{Term: rd.GetTerm(), Vote: rd.GetVote(), Commit: rd.GetCommit()}
	}
	leader := Leader{ID: c.leader.ID, Term: c.state.Term}
	if rd.SoftState != nil {
		leader.ID, c.role = rd.Lead, rd.RaftState
	}
	entries := c.enqueueSave(&rd, before)
	c.tracker.Stepped(c.state, leader.ID, entries)
	if leader != c.leader {
		c.onLeaderChange(leader, wasLeader, entries)
	}
	for _, r := range rd.ReadStates {
		c.onReadIndex(r)
	}
	for _, m := range rd.Messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			c.afterSaves(m.Responses...)
		case raft.LocalApplyThread:
			c.applies.add(c.now, applyItem{committed: m})
		default:
			c.sendFromRaft(m)
		}
	}
	c.buffers.endStep()
	if len(entries) > 0 {
		c.leaveIfRemoving()
	}
}

// step passes a message to Raft, which may refuse it: a proposal without a leader, or a response
// from a node that is not a member. Its sender retries.
func (c *Core) step(m *pb.Message) { _ = c.node.Step(m) }

// Close finishes all proposals and reads with an error, as it does with later ones.
func (c *Core) Close() {
	c.tracker.Close()
	c.closed = true
	for _, p := range c.proposals {
		c.finish(p.done, ErrUnknown)
	}
	for _, r := range c.reads.pending {
		c.finish(r.done, ErrClosed)
	}
	c.proposals, c.reads.pending = nil, nil
}

func (c *Core) finish(done func(error), err error) {
	c.Out.Finished = append(c.Out.Finished, Finished{done, err})
}
