package replica

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"
	"unsafe"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/raftpb"
)

// changeRetry is the pause before a membership change is retried, because another change came first
// or there was no leader.
const changeRetry = 50 * time.Millisecond

// Errors of changes of the membership.
var (
	// ErrRemoved: this node was removed from its cluster, and can never come back under its id.
	ErrRemoved = errors.New("replica: this node was removed from its cluster; to join again, start with an empty data directory")
	// ErrNotMember: no member has that id.
	ErrNotMember = errors.New("replica: there is no member of that id")
	// ErrLastVoter: a group needs a voter.
	ErrLastVoter = errors.New("replica: the last voter cannot be removed")
	// ErrNotVoter: a learner cannot lead.
	ErrNotVoter = errors.New("replica: that member is a learner and cannot lead")
	// ErrNotMoved: the leadership did not move in time.
	ErrNotMoved = errors.New("replica: the leadership did not move in time")
)

// Membership is the members of the group, as this node has applied them. Its slices are sorted.
type Membership struct {
	Voters, Learners, Removed []uint64
}

// Role returns a node's role, and whether it is a member.
func (m *Membership) Role(node uint64) (Role, bool) {
	switch {
	case slices.Contains(m.Voters, node):
		return Voter, true
	case slices.Contains(m.Learners, node):
		return Learner, true
	}
	return 0, false
}

// Membership returns the members as this node has applied them. It asks no other node. It does not
// wait for apply, except for the first time after a change. Its slices are shared and must not be
// changed.
func (r *Replica) Membership() Membership {
	shard := r.shard()
	if last := r.membership.Load(); last != nil && last.changeIndex == shard.ConfigChangeIndex && !shard.Pending {
		return last.Membership
	}
	all, ok := membershipOf(r.nodeUser)
	if !ok {
		return votersOnly(shard)
	}
	m := versionedMembership{Membership{sortedKeys(all.Addresses), sortedKeys(all.NonVotings), sortedKeys(all.Removed)}, all.ConfigChangeId}
	r.membership.Store(&m)
	return m.Membership
}

// versionedMembership is a membership and the index of the entry that made it.
type versionedMembership struct {
	Membership
	changeIndex uint64
}

// shard returns dragonboat's information about the group, without taking a lock that dragonboat
// holds during apply.
func (r *Replica) shard() dragonboat.ShardInfo {
	if host := r.nodeHost.GetNodeHostInfo(dragonboat.NodeHostInfoOption{SkipLogInfo: true}); host != nil {
		for _, shard := range host.ShardInfoList {
			if shard.ShardID == shardID {
				return shard
			}
		}
	}
	return dragonboat.ShardInfo{Pending: true}
}

func votersOnly(shard dragonboat.ShardInfo) Membership {
	m := Membership{Voters: sortedKeys(shard.Replicas)}
	if shard.IsNonVoting {
		m.Learners = []uint64{shard.ReplicaID}
	}
	return m
}

// membershipOf reads a field of dragonboat's node by reflection. dragonboat's API that lists all
// members needs a quorum, and the one that needs none omits learners. TestMembershipIsReadLocally
// fails if the fields change.
func membershipOf(user dragonboat.INodeUser) (raftpb.Membership, bool) {
	machine, ok := machineOf(user).(interface{ GetMembership() raftpb.Membership })
	if !ok {
		return raftpb.Membership{}, false
	}
	return machine.GetMembership(), true
}

// appliedByRaft returns the index of the last applied entry, including Raft's own. After startup it
// begins at the snapshot, even if the machine is further ahead.
func appliedByRaft(user dragonboat.INodeUser) (uint64, bool) {
	machine, ok := machineOf(user).(interface{ GetLastApplied() uint64 })
	if !ok {
		return 0, false
	}
	return machine.GetLastApplied(), true
}

// machineOf returns dragonboat's state of the machine, or nil if the fields have changed.
func machineOf(user dragonboat.INodeUser) any {
	v := reflect.ValueOf(user)
	for _, name := range []string{"node", "sm"} {
		if v.Kind() != reflect.Pointer || v.IsNil() || v.Elem().Kind() != reflect.Struct {
			return nil
		}
		v = v.Elem().FieldByName(name)
	}
	if !v.IsValid() || !v.CanAddr() {
		return nil
	}
	return reflect.NewAt(v.Type(), unsafe.Pointer(v.UnsafeAddr())).Elem().Interface()
}

// AddLearner adds a node that receives the log and does not vote. The members need its address
// first; see SetAddress. It does not change a node that is a member already.
func (r *Replica) AddLearner(ctx context.Context, node uint64) error {
	return r.changeMembership(ctx, func(m *dragonboat.Membership, timeout time.Duration) (*dragonboat.RequestState, error) {
		if _, removed := m.Removed[node]; removed {
			return nil, ErrRemoved
		}
		if has(m.Nodes, node) || has(m.NonVotings, node) {
			return nil, nil
		}
		return r.nodeHost.RequestAddNonVoting(shardID, node, targetOf(node), m.ConfigChangeID, timeout)
	})
}

// Promote makes a learner a voter.
func (r *Replica) Promote(ctx context.Context, node uint64) error {
	return r.changeMembership(ctx, func(m *dragonboat.Membership, timeout time.Duration) (*dragonboat.RequestState, error) {
		switch {
		case has(m.Nodes, node):
			return nil, nil
		case !has(m.NonVotings, node):
			return nil, ErrNotMember
		}
		return r.nodeHost.RequestAddReplica(shardID, node, targetOf(node), m.ConfigChangeID, timeout)
	})
}

// Remove removes a member permanently: its id is never reused.
func (r *Replica) Remove(ctx context.Context, node uint64) error {
	err := r.changeMembership(ctx, func(m *dragonboat.Membership, timeout time.Duration) (*dragonboat.RequestState, error) {
		if _, removed := m.Removed[node]; removed {
			return nil, nil
		}
		switch {
		case !has(m.Nodes, node) && !has(m.NonVotings, node):
			return nil, ErrNotMember
		case has(m.Nodes, node) && len(m.Nodes) == 1:
			return nil, ErrLastVoter
		}
		return r.nodeHost.RequestDeleteReplica(shardID, node, m.ConfigChangeID, timeout)
	})
	if node == r.identity.nodeID && errors.Is(err, ErrRemoved) {
		return nil // it was removed before the answer arrived
	}
	return err
}

func has(members map[uint64]string, node uint64) bool {
	_, ok := members[node]
	return ok
}

// changeMembership retries one membership change until it is made or ctx is done. request gets the
// current membership. It returns nil, nil if there is nothing to change, so a retry after a lost
// answer is harmless.
func (r *Replica) changeMembership(
	ctx context.Context, request func(*dragonboat.Membership, time.Duration) (*dragonboat.RequestState, error),
) error {
	for {
		done, err := r.tryChange(ctx, request)
		if done || err != nil {
			return err
		}
		select {
		case <-time.After(changeRetry):
		case <-ctx.Done():
			return fmt.Errorf("replica: change the membership: %w", ctx.Err())
		case <-r.stop:
			return ErrClosed
		}
	}
}

func (r *Replica) tryChange(
	ctx context.Context, request func(*dragonboat.Membership, time.Duration) (*dragonboat.RequestState, error),
) (done bool, err error) {
	r.raftCallGate.RLock()
	defer r.raftCallGate.RUnlock()
	if r.raftCallGate.closed {
		return false, ErrClosed
	}
	attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	scaled, release := r.raftContext(attempt, attemptTimeout)
	defer release()
	m, err := r.nodeHost.SyncGetShardMembership(scaled, shardID)
	if err != nil {
		return false, r.errIfRemoved()
	}
	state, err := request(m, r.raftTimeout(attemptTimeout))
	if state == nil {
		if err == nil || errors.Is(err, ErrRemoved) || errors.Is(err, ErrNotMember) || errors.Is(err, ErrLastVoter) {
			return true, err
		}
		return false, r.errIfRemoved()
	}
	select {
	case result := <-state.ResultC():
		state.Release()
		return result.Completed(), nil // otherwise it was rejected or lost; the next read of the membership shows which
	case <-attempt.Done():
		return false, nil
	case <-r.stop:
		return false, ErrClosed
	}
}

// errIfRemoved stops the retries of a removed node, which would never get an answer.
func (r *Replica) errIfRemoved() error {
	if stopped(r.removedFromGroup) {
		return ErrRemoved
	}
	return nil
}

// Transfer makes another voter the leader, if possible.
func (r *Replica) Transfer(ctx context.Context, node uint64) error {
	switch role, ok := r.roleOf(node); {
	case !ok:
		return ErrNotMember
	case role != Voter:
		return ErrNotVoter
	}
	tick := time.NewTicker(transferWait)
	defer tick.Stop()
	for {
		if l := r.Leader(); l.Known && l.ID == node {
			return nil
		}
		if err := r.requestTransfer(node); err != nil {
			return err
		}
		wait, cancel := context.WithTimeout(ctx, transferWait)
		err := r.awaitLeader(wait, func(l Leader) bool { return l.Known && l.ID == node })
		cancel()
		if err == nil || errors.Is(err, ErrClosed) {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ErrNotMoved
		}
	}
}

func (r *Replica) requestTransfer(node uint64) error {
	r.raftCallGate.RLock()
	defer r.raftCallGate.RUnlock()
	if r.raftCallGate.closed {
		return ErrClosed
	}
	if err := r.nodeHost.RequestLeaderTransfer(shardID, node); err != nil && !errors.Is(err, dragonboat.ErrSystemBusy) {
		return fmt.Errorf("replica: %w", err)
	}
	return nil
}

func (r *Replica) roleOf(node uint64) (Role, bool) {
	m := r.Membership()
	return m.Role(node)
}

// Removed is closed when this node has learned that it was removed.
func (r *Replica) Removed() <-chan struct{} { return r.removedFromGroup }

// MarkRemoved records permanently that this node was removed; see Removed. A node that was down at
// that time learns it from the other members' answers to RAFT HELLO.
func (r *Replica) MarkRemoved() {
	r.markRemovedOnce.Do(func() {
		id := r.identity
		id.state = removed
		if err := r.dir.save(id); err != nil {
			r.log.Error("the removal of this node could not be recorded", "err", err)
		}
		close(r.removedFromGroup)
	})
}
