package replica

import (
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
)

// Role is a member's role in the group.
type Role int

// The roles.
const (
	Voter   Role = iota + 1 // votes and counts towards the quorum
	Learner                 // receives the log and does neither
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
	AppliedIndex    uint64 // dragonboat does not report the commit index; it is close to LastLogIndex
	FirstLogIndex   uint64 // the first and last index the log still holds
	LastLogIndex    uint64
	Members         []Member // in order of their ids
}

// SyncTimes is the distribution of the time taken to write and sync log records.
type SyncTimes = raftlog.SyncTimes

// SyncTimes returns the sync times of this process.
func (r *Replica) SyncTimes() SyncTimes { return r.raftLog.SyncTimes() }

// OnSync makes the replica call f with the duration of each sync of its log. f must not block.
func (r *Replica) OnSync(f func(took time.Duration)) { r.raftLog.OnSync(f) }

// LeaderChanges returns how often this node has learned of a leader that differed from the previous
// one.
func (r *Replica) LeaderChanges() uint64 { return r.leaderChanges.Load() }

// Info reports on the replica.
func (r *Replica) Info() Info {
	info := Info{NodeID: r.identity.nodeID, GroupID: r.identity.groupID, Leader: r.Leader(), AppliedIndex: r.Applied()}
	info.Term = info.Leader.Term
	if log, err := r.nodeHost.GetLogReader(shardID); err == nil {
		info.FirstLogIndex, info.LastLogIndex = log.GetRange()
	}
	roles := r.members()
	for _, node := range sortedKeys(roles) {
		address, _ := r.peerAddresses.address(node)
		info.Members = append(info.Members, Member{ID: node, Role: roles[node], Address: address})
	}
	return info
}

// applyLag returns the number of entries in this node's log that it has not applied. It includes
// those that are not committed, since dragonboat does not distinguish them. They are few, since no
// node proposes more than its window.
func (r *Replica) applyLag() uint64 {
	r.raftCallGate.RLock()
	defer r.raftCallGate.RUnlock()
	if r.raftCallGate.closed {
		return 0
	}
	log, err := r.nodeHost.GetLogReader(shardID)
	if err != nil {
		return 0
	}
	_, last := log.GetRange()
	return last - min(last, r.Applied())
}

// members returns the members of the applied membership.
func (r *Replica) members() map[uint64]Role {
	roles := make(map[uint64]Role)
	m := r.Membership()
	for _, node := range m.Voters {
		roles[node] = Voter
	}
	for _, node := range m.Learners {
		roles[node] = Learner
	}
	return roles
}
