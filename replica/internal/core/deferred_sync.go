package core

import (
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

const (
	// A member counts as missing after this many heartbeat intervals without a response.
	missedHeartbeatsMax = 3

	// With two voters, one that has lost entries would leave no quorum.
	deferringVotersMin = 3

	// newTermAfter is how long a voter may be missing before the leader ends a term in which syncs
	// were deferred.
	newTermAfter = time.Second
)

// deferredSyncPolicy decides when a member may acknowledge entries before it has synced them.
// Safety does not depend on it (see lostEntriesGuard), but availability does: a group stops if a
// majority crashes while deferring. So members defer only while all voters are healthy, and sync
// every write as soon as one is missing. Then a second crash, a moment later, loses nothing.
//
// The leader gives the permission with each heartbeat, for its term only. A local member needs
// none: no election depends on its log, and with a lease it would make all writes wait for its
// disk.
type deferredSyncPolicy struct {
	enabled        bool
	permittedUntil time.Duration

	// Of a leader.
	permittedTerm uint64        // in which it has last permitted deferring
	endTermAt     time.Duration // when that term should end, unless there is another permission
}

// EnableDeferredSyncs makes this member defer syncs when that is permitted, and permit it to
// others.
func (c *Core) EnableDeferredSyncs() { c.deferring.enabled = true }

func (c *Core) mayDeferUntil(isSingleNode bool) time.Duration {
	switch {
	case !c.deferring.enabled || c.guard.recovering || c.closed:
		return 0
	case isSingleNode, nodeid.IsLocal(c.cfg.NodeID):
		return Never
	case c.members.IsVoter(c.cfg.NodeID):
		return c.deferring.permittedUntil
	}
	return 0
}

func (c *Core) permitDeferring(permitted bool) {
	c.deferring.permittedUntil = 0
	if permitted {
		c.deferring.permittedUntil = c.now + missedHeartbeatsMax*c.cfg.HeartbeatInterval
	}
}

// healthyVoters returns the other voters that answer this leader, and are neither recovering nor
// stalled.
func (c *Core) healthyVoters() (voters []*peer) {
	for _, p := range c.peers {
		if p.healthyAt != 0 && c.now-p.healthyAt < missedHeartbeatsMax*c.cfg.HeartbeatInterval && c.members.IsVoter(p.id) {
			voters = append(voters, p)
		}
	}
	return voters
}

// decideDeferring is called before the leader's heartbeats. It also ends a term of deferred syncs
// when a voter stays missing without a goodbye. That voter may have lost entries of the term, and
// when it returns, its vote will count only for a log that ends in a later one.
func (c *Core) decideDeferring() {
	d := &c.deferring
	if !d.enabled {
		return
	}
	healthy := c.healthyVoters()
	allHealthy := len(healthy) == len(c.members.Voters)-1
	permitted := allHealthy && len(c.members.Voters) >= deferringVotersMin && !c.isDiskStalled()
	mayHaveCrashed := func(p *peer) bool {
		return c.members.IsVoter(p.id) && !p.hasSaidGoodbye && !slices.Contains(healthy, p)
	}
	switch c.permitDeferring(permitted); {
	case permitted:
		d.permittedTerm, d.endTermAt = c.state.Term, c.now+newTermAfter
	case d.permittedTerm == c.state.Term && c.now >= d.endTermAt && slices.ContainsFunc(c.peers, mayHaveCrashed):
		c.renewTerm()
	}
}

// renewTermForRecovery handles the message with which a recovering member rejects this leader's
// term. Raft would step down, and the group would wait for an election timeout. The result is false
// if Raft has to get the message.
func (c *Core) renewTermForRecovery(m *raftmsg.Message) bool {
	if !m.Recovering || !c.isLeader() || m.Term != c.state.Term+1 {
		return false
	}
	if p := c.peer(m.From); p != nil {
		p.healthyAt = 0
	}
	return c.renewTerm()
}

// renewTerm makes this leader its own successor, so that clients keep their master. It reports
// false, and does nothing, if it could not win that election at once.
//
// The library has no call for this. But a message of the next term makes it a follower, and if that
// is a TimeoutNow, it campaigns as in a transfer.
func (c *Core) renewTerm() bool {
	hasQuorum := len(c.healthyVoters()) >= len(c.members.Voters)/2
	if !hasQuorum || !c.mayCampaign() || c.isTransferring() || c.appliedIndex < max(c.termStart, c.changeIndex) {
		return false
	}
	c.cfg.Logger.Info("Starting a new term, since a member may have crashed")
	m := raftmsg.Message{Type: raftmsg.TimeoutNow, From: c.cfg.NodeID, To: c.cfg.NodeID, Term: c.state.Term + 1}
	c.tracker.Sending(&m) // ends the leases
	c.step(toRaft(&m))
	return true
}
