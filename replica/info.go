package replica

import (
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/core"
	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
	"github.com/redoubt-db/redoubt/replica/internal/raftwire"
)

// Role is a member's role in the group.
type Role int

// The roles.
const (
	Voter   Role = iota + 1 // votes and counts towards the quorum
	Learner                 // receives the log and does neither
	Local                   // a learner that never becomes a voter, and that the group can do without
)

// Member is one node of the group, as this node's applied membership has it.
type Member struct {
	ID      uint64
	Role    Role
	Address string // empty if this node does not know it
}

// Info is a report on the replica, for INFO and RAFT.
type Info struct {
	NodeID, GroupID uint64
	Leader          Leader
	Term            uint64
	AppliedIndex    uint64 // see Replica.Applied
	FirstLogIndex   uint64 // the first and last index the log still holds
	LastLogIndex    uint64
	Members         []Member // in order of their ids
}

// SyncTimes is the distribution of the time taken to write and sync log records.
type SyncTimes = raftlog.SyncTimes

// SyncTimes returns the sync times of this process.
func (r *Replica) SyncTimes() SyncTimes { return r.raftLog.SyncTimes() }

// OnSync makes the replica call f with the duration of each sync of its log. f must not block.
func (r *Replica) OnSync(f func(took time.Duration)) {
	r.raftLog.OnSync(func(took time.Duration) {
		if r.opts.DeferSyncs { // most saves do not wait for the disk then, however slow it is
			r.diskSaveTimes.record(saveTiming{time.Now(), took})
		}
		f(took)
	})
}

// Stall says for how long a save of the log, or the machine, has made no progress. Each time is 0
// unless it exceeds five seconds.
type Stall = core.Stall

// Stall reports work of this member that hangs.
func (r *Replica) Stall() Stall {
	defer r.mu.Unlock()
	return r.core.Stall(r.lock())
}

// LeaderChanges returns how often this node has learned of a leader that differed from the previous
// one.
func (r *Replica) LeaderChanges() uint64 { return r.leaderChanges.Load() }

// Info reports on the replica.
func (r *Replica) Info() Info {
	info := Info{NodeID: r.identity.nodeID, GroupID: r.identity.groupID, Leader: r.Leader(), AppliedIndex: r.Applied()}
	info.Term = info.Leader.Term
	info.FirstLogIndex, info.LastLogIndex = r.firstIndex.Load(), r.lastIndex.Load()
	m := r.Membership()
	for _, node := range slices.Sorted(slices.Values(slices.Concat(m.Voters, m.Learners, m.Locals))) {
		role, _ := m.Role(node)
		info.Members = append(info.Members, Member{ID: node, Role: role, Address: r.Address(node)})
	}
	return info
}

// HasApplied reports whether the log is applied up to an index, including Raft's own entries.
func (r *Replica) HasApplied(index uint64) bool { return r.raftAppliedIndex.Load() >= index }

// applyLag returns the number of entries in this node's log that it has not applied. It includes
// those that are not committed. They are few, since no node proposes more than its window.
func (r *Replica) applyLag() uint64 {
	last := r.lastIndex.Load()
	return last - min(last, r.raftAppliedIndex.Load())
}

// LastContact returns how long ago another member last sent this one a Raft message, or false if it
// never did. The leader and each follower hear from each other with every heartbeat, but two
// followers need not.
func (r *Replica) LastContact(node uint64) (age time.Duration, ok bool) {
	now := r.lock()
	defer r.mu.Unlock()
	at, ok := r.core.LastContact(node)
	if !ok {
		return 0, false
	}
	return now - at, true
}

// MatchIndex returns the last entry that another member has acknowledged, and the commit index.
// Only the leader knows the former.
func (r *Replica) MatchIndex(node uint64) (match, commit uint64) {
	r.lock()
	defer r.mu.Unlock()
	return r.core.MatchIndex(node)
}

// Messages counts the messages from other members.
func (r *Replica) Messages() int64 { return r.transport.Received() }

// Bytes returns how many bytes this node has received from the other members, and sent to them.
func (r *Replica) Bytes() (in, out int64) { return r.transport.Bytes() }

// TLSRefusal is a host whose certificate Raft's port refused, or that refused this node's.
type TLSRefusal = raftwire.TLSRefusal

// Refusals lists those of the last minutes, by host.
func (r *Replica) Refusals() []TLSRefusal { return r.transport.Refusals() }
