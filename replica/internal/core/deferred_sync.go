package core

import (
	"fmt"
	"time"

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
	newTermRetry = time.Minute // a transfer that fails delays writes

	recoveryTransferWait = 300 * time.Millisecond
)

// deferredSyncPolicy decides when a member may acknowledge entries before it has synced them.
// Safety does not depend on it (see lostEntriesGuard), but availability does: a group stops if a
// majority crashes while deferring. So members defer only while all voters are healthy, and sync
// every write as soon as one is missing. Then a second crash, a moment later, loses nothing.
//
// The leader gives the permission with each heartbeat, for its term only.
type deferredSyncPolicy struct {
	enabled        bool
	permittedUntil time.Duration

	// Of a leader.
	permittedTerm uint64        // in which it has last permitted deferring
	endTermAt     time.Duration // when that term should end, unless there is another permission
	endAttempts   int           // chooses another successor each time

	recoveryTerm  uint64        // which a recovering member has rejected
	recoveryUntil time.Duration // until then a transfer may end that term
}

// EnableDeferredSyncs makes this member defer syncs when that is permitted, and permit it to
// others.
func (c *Core) EnableDeferredSyncs() { c.deferring.enabled = true }

func (c *Core) mayDeferUntil(isSingleNode bool) time.Duration {
	switch {
	case !c.deferring.enabled || c.guard.recovering || c.closed:
		return 0
	case isSingleNode:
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
// when a voter stays missing. That voter may have lost entries of the term, and when it returns,
// its vote will count only for a log that ends in a later one.
func (c *Core) decideDeferring() {
	d := &c.deferring
	if !d.enabled {
		return
	}
	healthy := c.healthyVoters()
	allHealthy := len(healthy) == len(c.members.Voters)-1
	permitted := allHealthy && len(c.members.Voters) >= deferringVotersMin && !c.isDiskStalled()
	switch c.permitDeferring(permitted); {
	case permitted:
		d.permittedTerm, d.endTermAt = c.state.Term, c.now+newTermAfter
	case d.permittedTerm == c.state.Term && c.now >= d.endTermAt && len(healthy) > 0 && !allHealthy:
		c.startNewTerm(healthy[d.endAttempts%len(healthy)].id)
		d.endTermAt, d.endAttempts = c.now+newTermRetry, d.endAttempts+1
	}
}

// transferForRecovery handles the message with which a recovering member rejects this leader's
// term. Raft would step down, and the group would wait for an election timeout. A leadership
// transfer leads to the next term at once. The result is false if Raft has to get the message.
func (c *Core) transferForRecovery(m *raftmsg.Message) bool {
	d := &c.deferring
	if !m.Recovering || !c.isLeader() || m.Term != c.state.Term+1 {
		return false
	}
	if d.recoveryTerm == c.state.Term {
		return c.now < d.recoveryUntil
	}
	for _, p := range c.healthyVoters() {
		if p.id != m.From {
			d.recoveryTerm, d.recoveryUntil = c.state.Term, c.now+recoveryTransferWait
			c.startNewTerm(p.id)
			return true
		}
	}
	return false
}

func (c *Core) startNewTerm(successor uint64) {
	c.cfg.Logger.Info("Transferring the leadership, since a member that may have crashed needs a new term",
		"to", fmt.Sprintf("%016x", successor))
	c.node.TransferLeader(successor)
}
