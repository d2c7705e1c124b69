package members

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/members/internal/lifecycle"
	"github.com/redoubt-db/redoubt/replica"
	"golang.org/x/sys/unix"
)

// This file has what a member asks of a leader that manages the voters: see voters.go. Its request
// travels with each RAFT HELLO, so a new leader knows it too.

// leaveMax is how long a member that stops waits for its removal. The leader may have to remove a
// dead voter first.
const leaveMax = lifecycle.AbsentAfter + time.Second

func (g *Group) isStopping() bool { return g.IsStopping != nil && g.IsStopping() }

// voteRequest returns the request of a node that does not vote yet, or "". It has caught up when an
// entry that it proposed has come back to it through the log.
func (g *Group) voteRequest() lifecycle.Request {
	switch role := g.role(); {
	case role == replica.Voter || !g.JoinPlan.WantsToVote:
		return ""
	case role == replica.Learner && g.IsLogReplayed() && !g.isStopping() && (g.lastRepair.Load() == nil || g.oldIDRetired.Load()):
		return lifecycle.Promote
	}
	return lifecycle.Copying
}

// wantsToVote reports whether this node would ask for a vote if it had to join again. A learner
// does once an operator has promoted it.
func (l *Lifecycle) wantsToVote() bool {
	if l.g.role() == replica.Voter {
		l.hasVoted.Store(true)
	}
	return l.g.JoinPlan.WantsToVote || l.hasVoted.Load()
}

// promoteSelf makes this node a voter, unless the leader decides that.
func (g *Group) promoteSelf() {
	if leader := g.replica.Leader(); !leader.Known || g.managesVoters(leader.ID) {
		return
	}
	ctx, cancel := context.WithTimeout(g.ctx, ChangeMax)
	defer cancel()
	if err := g.replica.Promote(ctx, g.replica.ID()); err != nil {
		g.Log.Warn("This node is not a voter yet; retrying", "err", err)
	}
}

// JoinProblem says why a node that has just joined is not ready, or returns "". A rolling update
// stops the next machine when this one is ready, so the group must survive that. Once the result
// is "", it stays so: a later failure of another member is no reason to turn clients away.
func (l *Lifecycle) JoinProblem() string {
	g := l.g
	if l.hasJoined.Load() || !g.JoinPlan.WantsToVote || !g.JoinPlan.isJoining {
		return ""
	}
	records, isOpen := l.records()
	switch {
	case !isOpen || g.role() != replica.Voter:
		return "not a voter yet"
	case !g.managesVoters(g.replica.Leader().ID) && lifecycle.AwaitsRemoval(records.size, g.peers()):
		return "the group tolerates no failure until replace-lost-voters has removed the old member"
	}
	l.hasJoined.Store(true)
	return ""
}

// Leave gives up this node's vote if the group has more voters than its size. Otherwise several
// machines that stop together could take the quorum with them. A removed member cannot serve, so
// Leave comes after Stop, when the clients are gone and only Raft still runs.
func (g *Group) Leave() {
	records, _ := g.Lifecycle.records()
	isDue := func() bool {
		return g.role() == replica.Voter && lifecycle.HasSurplus(records.size, g.peers()) && !g.isWholeGroupStopping()
	}
	if !g.managesVoters(g.replica.ID()) || !isDue() {
		return
	}
	g.writeFile() // it may have been promoted since the last round
	g.Log.Info("Asking the leader to remove this member, since the group has enough voters without it", "voters", records.size)
	ctx, cancel := context.WithTimeout(context.Background(), leaveMax)
	var probes sync.WaitGroup
	defer probes.Wait()
	defer cancel()
	for isDue() && !g.askToLeave(ctx) {
		select {
		case <-time.After(fastRoundInterval):
			g.probeMembers(ctx, &probes)
		case <-g.replica.Removed():
			return
		case <-ctx.Done():
			g.Log.Warn("This member was not removed in time, and exits as a voter")
			return
		}
	}
}

// probeMembers finds the members that have closed their ports since Stop has ended the rounds. It
// does not wait, since a silent member would take all the time that Leave has.
func (g *Group) probeMembers(ctx context.Context, probes *sync.WaitGroup) {
	for _, address := range g.targets() {
		probes.Go(func() {
			if c, err := g.Dial(ctx, address); err == nil {
				c.Close()
			} else if errors.Is(err, unix.ECONNREFUSED) {
				g.recordResult(address, err)
			}
		})
	}
}

// askToLeave reports whether there is nothing more to wait for.
func (g *Group) askToLeave(ctx context.Context) bool {
	g.HandOver()
	leader, members := g.replica.Leader(), g.Members()
	i := slices.IndexFunc(members, func(m Member) bool { return m.NodeID == leader.ID })
	if i < 0 || leader.IsSelf {
		return false
	}
	h, err := g.requestHello(ctx, members[i].ClientAddress, g.introduction(leader.ID, lifecycle.Leave).args()...)
	if err != nil || h.GroupID != g.replica.Cluster() {
		return false
	}
	if h.RequesterRole == roleRemoved {
		g.replica.MarkRemoved()
	}
	return !h.ManagesVoters
}
