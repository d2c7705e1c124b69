package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/replica/internal/core"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// changeRetry is the time after which a membership change is proposed again. The leader discards a
// change while another one is pending, and a second copy of one is rejected.
const changeRetry = 250 * time.Millisecond

// localsMax limits the leader's work for each write. It lets 32 machines be replaced at once.
const localsMax = 64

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
	// ErrLocal: a local member can neither vote nor lead.
	ErrLocal = errors.New("that node is a local member, which never votes or leads")
	// ErrNotMoved: the leadership did not move in time.
	ErrNotMoved = errors.New("replica: the leadership did not move in time")
)

// Membership is the members of the group, as this node has applied them. Its slices are sorted.
type Membership struct {
	Voters, Learners, Locals []uint64
	Removed                  []uint64 // former voters and learners
}

// Role returns a node's role, and whether it is a member.
func (m *Membership) Role(node uint64) (Role, bool) {
	switch {
	case slices.Contains(m.Voters, node):
		return Voter, true
	case slices.Contains(m.Learners, node):
		return Learner, true
	case slices.Contains(m.Locals, node):
		return Local, true
	}
	return 0, false
}

// Membership returns the members as this node has applied them. It asks no other node, and does not
// wait for apply. Its slices are shared and must not be changed.
func (r *Replica) Membership() Membership {
	m := r.members.Load()
	byRole := Membership{Voters: m.Voters, Removed: m.Removed}
	for _, node := range m.Learners {
		if nodeid.IsLocal(node) {
			byRole.Locals = append(byRole.Locals, node)
		} else {
			byRole.Learners = append(byRole.Learners, node)
		}
	}
	return byRole
}

// Refuses reports whether this node takes nothing from another, since that is no member. An unknown
// voter is not refused: it may be the leader, while this node is behind. A local member never is,
// and leaves no trace when it is removed.
func (r *Replica) Refuses(node uint64) bool {
	m := r.members.Load()
	if nodeid.IsLocal(node) {
		return !m.IsMember(node)
	}
	return slices.Contains(m.Removed, node)
}

// LocalsMax returns how many local members this node can lead. Each has two connections to Raft's
// port, and must leave enough for the voters.
func (r *Replica) LocalsMax() int {
	if r.opts.ConnectionsMax == 0 {
		return localsMax
	}
	return min(localsMax, r.opts.ConnectionsMax/4)
}

// Forget frees what this node has stored about a former member.
func (r *Replica) Forget(node uint64) {
	r.transport.SetAddress(node, "")
	r.ackTimes.forget(node)
}

// AddLearner adds a node that receives the log and does not vote. The members need its address
// first; see SetAddress. It does not change a node that is a member already.
func (r *Replica) AddLearner(ctx context.Context, node uint64) error {
	if !raftmsg.ValidNode(node) {
		return fmt.Errorf("replica: %x cannot be the id of a node", node)
	}
	if err := r.Listen(); err != nil { // now, or the node's first answers and proposals would be refused
		return err
	}
	return r.changeMembership(ctx, raftmsg.AddLearner, node, func(m *raftmsg.Membership) (bool, error) {
		if slices.Contains(m.Removed, node) {
			return false, ErrRemoved
		}
		return m.IsMember(node), nil
	})
}

// Promote makes a learner a voter.
func (r *Replica) Promote(ctx context.Context, node uint64) error {
	if nodeid.IsLocal(node) {
		return ErrLocal
	}
	return r.changeMembership(ctx, raftmsg.AddVoter, node, func(m *raftmsg.Membership) (bool, error) {
		if !m.IsMember(node) {
			return false, ErrNotMember
		}
		return m.IsVoter(node), nil
	})
}

// Remove removes a member permanently: its id is never reused. If that is the leader, another voter
// takes over first.
func (r *Replica) Remove(ctx context.Context, node uint64) error {
	err := r.changeMembership(ctx, raftmsg.Remove, node, func(m *raftmsg.Membership) (bool, error) {
		switch {
		case slices.Contains(m.Removed, node), nodeid.IsLocal(node) && !m.IsMember(node):
			return true, nil
		case !m.IsMember(node):
			return false, ErrNotMember
		case m.IsSoleVoter(node):
			return false, ErrLastVoter
		}
		return false, nil
	})
	if node == r.identity.nodeID && errors.Is(err, ErrRemoved) {
		return nil // it was removed before the answer arrived
	}
	return err
}

// changeMembership retries one membership change until it is made or ctx is done. isMade says
// whether a membership has the change, or why it cannot get it.
func (r *Replica) changeMembership(
	ctx context.Context, kind raftmsg.ChangeKind, node uint64, isMade func(*raftmsg.Membership) (bool, error),
) error {
	for {
		current := make(chan error, 1)
		r.ReadIndex(func(err error) { current <- err })
		switch err := r.awaitStep(ctx, current, nil); {
		case errors.Is(err, ErrNoQuorum):
			continue
		case err != nil:
			return err
		}
		changed, m := r.nextChange(), r.members.Load()
		if made, err := isMade(m); made || err != nil {
			return err
		}
		r.proposeChange(raftmsg.Change{BaseIndex: m.ChangeIndex, Kind: kind, Node: node})
		retry := make(chan error, 1)
		timer := time.AfterFunc(changeRetry, func() { retry <- nil })
		err := r.awaitStep(ctx, retry, changed)
		timer.Stop()
		// The change may have left this node without a quorum for another read.
		if made, _ := isMade(r.members.Load()); made {
			return nil
		} else if err != nil {
			return err
		}
	}
}

func (r *Replica) proposeChange(c raftmsg.Change) {
	data := raftmsg.EntryData(raftmsg.EntryChange, r.lastKey.Add(1), 0, c.Encode())
	r.proposeEntry(raftmsg.Entry{Data: data}, core.NoToken, changeRetry, func(error) {})
}

// awaitStep waits for a result or a change, while a change of the membership can still succeed.
func (r *Replica) awaitStep(ctx context.Context, result <-chan error, changed <-chan struct{}) error {
	select {
	case err := <-result:
		return err
	case <-changed:
		return nil
	case <-r.removedFromGroup: // it would never get an answer
		return ErrRemoved
	case <-ctx.Done():
		return fmt.Errorf("replica: change the membership: %w", ctx.Err())
	case <-r.stop:
		return ErrClosed
	}
}

// Removed is closed when this node has learned that it was removed.
func (r *Replica) Removed() <-chan struct{} { return r.removedFromGroup }

// MarkRemoved records permanently that this node was removed; see Removed. A node that lagged at
// that time learns it from the other members' answers to RAFT HELLO.
func (r *Replica) MarkRemoved() {
	r.markRemovedOnce.Do(func() {
		if err := r.saveState(removed); err != nil {
			r.log.Error("the removal of this node could not be recorded", "err", err)
		}
		close(r.removedFromGroup)
	})
}
