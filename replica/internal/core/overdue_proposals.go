package core

import (
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// A proposal that is overdue may only be waiting on a full link, where a second copy would prolong
// the overload. So its member first finds out whether it is lost:
//
//  1. A follower sends a probe after the proposal, on the same connection.
//  2. The leader's answer says where its log ends. The entry is there or before, if it has arrived.
//  3. The member applies the log up to there. If the entry was not among that, it is lost.

// probedTimeouts is how many timeouts a proposal waits for that answer.
const probedTimeouts = 3

func (p *proposal) mayStillArrive(c *Core) bool {
	if c.isLeader() && p.indexMax == 0 {
		p.indexMax = c.lastIndex
	}
	switch {
	case p.term != c.state.Term || c.leader.ID == 0:
		return false
	case p.indexMax != 0:
		return c.appliedIndex < p.indexMax
	case c.now < p.timeoutAt || c.now >= p.probeUntil: // the deadline comes early if the connection has failed
		return false
	}
	c.sendLinkMessage(c.leader.ID, raftmsg.Message{Hint: raftmsg.LinkProbe, Index: uint64(c.now)})
	return true
}

// boundProposals takes the answer to a probe.
func boundProposals(c *Core, echo *raftmsg.Message) {
	for i := range c.proposals {
		p := &c.proposals[i]
		if p.indexMax != 0 || echo.From != c.leader.ID || time.Duration(echo.Index) < p.timeoutAt {
			continue
		}
		if p.indexMax = c.lastIndex; echo.LogTerm == p.term {
			p.indexMax = echo.Commit
		}
	}
}
