package members

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
)

// joinRequests asks the group to add this node. It asks one member at a time. Each request writes
// to the log, and each such write makes all members poll each other. So requests to all members
// would make the cost of a join grow with the cube of their number.
type joinRequests struct {
	g             *Group
	wasAdded      atomic.Bool // at any time; it may have been removed since
	lastError     atomic.Pointer[string]
	firstAnswerAt atomic.Pointer[time.Time] // of a member that could be asked

	mu         sync.Mutex // is held during a request
	acceptedAt time.Time
}

// onAnswer is called with each answer to RAFT HELLO, and its connection.
func (j *joinRequests) onAnswer(c *client.Conn, h *HelloReply) {
	g := j.g
	if h.RequesterRole != roleUnknown || g.replica.Info().LastLogIndex > 0 {
		j.wasAdded.Store(true)
	}
	if h.RequesterRole != roleUnknown || h.State != stateMember || h.LeaderID == 0 || g.role() != 0 {
		return
	}
	// The group keeps no list of removed local members, so they must not use their IDs again.
	if g.JoinPlan.IsLocal && (j.wasAdded.Load() || h.LeaderID != h.NodeID) {
		return
	}
	// The leader gets a head start, since a follower that lags would not reply before the timeout.
	j.firstAnswerAt.CompareAndSwap(nil, new(time.Now()))
	if h.LeaderID != h.NodeID && time.Since(*j.firstAnswerAt.Load()) < roundInterval {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if time.Since(j.acceptedAt) < roundInterval { // that member has not applied the change yet
		return
	}
	self := g.Self()
	_, err := c.Do(2*ChangeMax, "RAFT", "ADD", FormatID(self.NodeID), self.RaftAddress, self.ClientAddress, self.Name)
	if err == nil {
		j.acceptedAt = time.Now()
		j.wasAdded.Store(true)
	} else {
		j.lastError.Store(new(err.Error()))
	}
	if g.loggedErrors.isNew("RAFT ADD "+FormatID(h.NodeID), err) {
		g.Log.Warn("The cluster has not added this node yet; retrying", "err", err)
	}
}
