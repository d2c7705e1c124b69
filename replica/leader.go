package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/replica/internal/core"
)

// transferWait is how long a request to transfer the leadership gets before it is repeated.
const transferWait = 300 * time.Millisecond

// Leader is this node's knowledge of the group's leader.
type Leader struct {
	ID     uint64 // node id; 0 when not Known
	Term   uint64
	Known  bool
	IsSelf bool
}

// announcements are the changes that runAnnouncements has yet to report. They are guarded by
// Replica.mu.
type announcements struct {
	wake           chan struct{}
	leaders        []Leader
	membersChanged bool
	leaderHooks    []func(Leader)
	changed        chan struct{} // closed and replaced at every change of the leader or the members

	lastLeaderID uint64 // only reportChanges uses it, without the lock
}

// announce publishes changes, and leaves the callbacks to runAnnouncements. The caller holds mu.
func (r *Replica) announce(leaders []core.Leader, membersChanged bool) {
	a := &r.announcements
	for _, l := range leaders {
		leader := Leader{ID: l.ID, Term: l.Term, Known: l.ID != 0, IsSelf: l.ID == r.identity.nodeID}
		r.leader.Store(&leader)
		a.leaders = append(a.leaders, leader)
	}
	if membersChanged {
		r.members.Store(new(r.core.Members()))
		a.membersChanged = true
	}
	close(a.changed)
	a.changed = make(chan struct{})
	signal(a.wake)
}

func (r *Replica) runAnnouncements() {
	for {
		select {
		case <-r.announcements.wake:
			r.reportChanges()
		case <-r.stop:
			return
		}
	}
}

// reportChanges runs the callbacks for the announced changes. Calls must not overlap.
func (r *Replica) reportChanges() {
	a := &r.announcements
	r.mu.Lock()
	leaders := a.leaders
	membersChanged := a.membersChanged
	hooks := a.leaderHooks
	a.leaders, a.membersChanged = nil, false
	r.mu.Unlock()
	for _, leader := range leaders {
		if leader.Known && leader.ID != a.lastLeaderID {
			a.lastLeaderID = leader.ID
			r.leaderChanges.Add(1)
		}
		r.reportLeader(leader, hooks)
	}
	if membersChanged {
		r.transport.Disconnect(r.Refuses)
		if err := r.listenIfNeeded(); err != nil { // the log has added a member that Open did not know of yet
			r.fatal(err.Error())
		}
	}
	if membersChanged && slices.Contains(r.Membership().Removed, r.identity.nodeID) {
		r.MarkRemoved()
	}
	if membersChanged && r.opts.OnMembershipChange != nil {
		r.opts.OnMembershipChange()
	}
}

func (r *Replica) reportLeader(leader Leader, hooks []func(Leader)) {
	if leader.Known {
		r.log.Info("The group has a leader", "node", fmt.Sprintf("%016x", leader.ID), "term", leader.Term, "this", leader.IsSelf)
	} else {
		r.log.Info("The group has no leader", "term", leader.Term)
	}
	for _, hook := range hooks {
		hook(leader)
	}
	if r.opts.OnLeaderChange != nil {
		r.opts.OnLeaderChange(leader)
	}
}

// onLeader adds a function that is called at every change of leader.
func (r *Replica) onLeader(hook func(Leader)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.announcements.leaderHooks = append(r.announcements.leaderHooks, hook)
}

// nextChange returns a channel that is closed when the leader or the membership changes.
func (r *Replica) nextChange() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.announcements.changed
}

// Leader returns this node's knowledge of the leader, which may be out of date.
func (r *Replica) Leader() Leader { return *r.leader.Load() }

// AwaitLeader returns when this node knows of a leader, or with ctx's error.
func (r *Replica) AwaitLeader(ctx context.Context) error {
	return r.awaitLeader(ctx, func(l Leader) bool { return l.Known })
}

func (r *Replica) awaitLeader(ctx context.Context, fits func(Leader) bool) error {
	for {
		changed := r.nextChange()
		if fits(r.Leader()) {
			return nil
		}
		select {
		case <-changed:
		case <-r.stop:
			return ErrClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Transfer makes another voter the leader, if possible. Writes continue until that voter has caught
// up.
func (r *Replica) Transfer(ctx context.Context, node uint64) error {
	switch m := r.members.Load(); {
	case !m.IsMember(node):
		return ErrNotMember
	case nodeid.IsLocal(node):
		return ErrLocal
	case !m.IsVoter(node):
		return ErrNotVoter
	}
	return r.transferUntil(ctx, node, func(l Leader) bool { return l.ID == node })
}

// TransferToAny replaces the leader by a voter that keeps up with it, if possible.
func (r *Replica) TransferToAny(ctx context.Context) error {
	old := r.Leader()
	if !old.IsSelf && r.members.Load().IsSoleVoter(old.ID) {
		return ErrNotMoved
	}
	return r.transferUntil(ctx, core.AnyVoter, func(l Leader) bool { return l.Known && l.ID != old.ID })
}

// transferUntil repeats a request for a transfer until there is a leader that fits.
func (r *Replica) transferUntil(ctx context.Context, successor uint64, fits func(Leader) bool) error {
	for ctx.Err() == nil {
		if now := r.lock(); !fits(r.Leader()) {
			r.core.Transfer(now, successor)
		}
		r.unlock()
		attempt, cancel := context.WithTimeout(ctx, transferWait)
		err := r.awaitLeader(attempt, fits)
		cancel()
		if err == nil || errors.Is(err, ErrClosed) {
			return err
		}
	}
	return ErrNotMoved
}

// BeforeTransfer makes this leader call prepare before a planned transfer, repeatedly until it
// returns true. prepare must neither block nor call the replica.
func (r *Replica) BeforeTransfer(prepare func() bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.prepareTransfer = prepare
}
