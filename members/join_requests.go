package members

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/internal/longlock"
	"github.com/redoubt-db/redoubt/resp"
)

// joinRequests asks the group to add this node. It asks one member at a time. Each request writes
// to the log, and each such write makes all members poll each other. So requests to all members
// would make the cost of a join grow with the cube of their number.
//
// The reply has the group's key. So a member that lacks the key asks to be added again, which only
// rewrites its addresses in the log.
type joinRequests struct {
	g             *Group
	wasAdded      atomic.Bool // at any time; it may have been removed since
	lastError     atomic.Pointer[string]
	firstAnswerAt atomic.Pointer[time.Time] // of a member that could be asked

	mu         longlock.Mutex // is held during a request
	acceptedAt time.Time
}

// onAnswer is called with each answer to RAFT HELLO, and the address from which it came.
func (j *joinRequests) onAnswer(address string, h *HelloReply) {
	g := j.g
	if h.RequesterRole != roleUnknown || g.replica.Info().LastLogIndex > 0 {
		j.wasAdded.Store(true)
	}
	// Raft keeps no list of removed local members, so they must not use their IDs again.
	isNew := h.RequesterRole == roleUnknown && g.role() == 0 && !(g.JoinPlan.IsLocal && j.wasAdded.Load())
	isMember := h.RequesterRole == roleVoter || h.RequesterRole == roleLearner || h.RequesterRole == roleLocal
	if isMember && g.keys.isMissing(h) && h.LeaderID == 0 && !g.JoinPlan.IsLocal {
		g.keys.requestWithoutLeader(address, h)
	}
	if !isNew && !(isMember && g.keys.isMissing(h)) || h.State != stateMember || h.LeaderID == 0 {
		return
	}
	if g.JoinPlan.IsLocal && h.LeaderID != h.NodeID {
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
	err := j.request(address, h)
	switch {
	case err == nil:
		j.acceptedAt = time.Now()
		j.wasAdded.Store(true)
	case isMember: // the alarm KEY is logged
		g.keys.requestError.Store(new(err.Error()))
		return
	default:
		j.lastError.Store(new(err.Error()))
	}
	if g.loggedErrors.isNew("RAFT ADD "+FormatID(h.NodeID), err) {
		g.Log.Warn("The cluster has not added this node yet; retrying", "err", err)
	}
}

// JoinerHello returns an answer to RAFT HELLO that has nothing but IDs and the release, and so
// needs no login. It returns None unless this node waits to be added. With arguments after these
// two words, it is Lifecycle.AnonymousReport.
func (g *Group) JoinerHello(args [][]byte) resp.Value {
	if len(args) > 0 {
		return g.Lifecycle.AnonymousReport(args)
	}
	if !g.JoinPlan.isJoining || g.role() != 0 {
		return resp.None
	}
	h := HelloReply{State: stateJoining, Loading: true, RequesterRole: roleUnknown, GroupID: g.replica.Cluster(), NodeID: g.replica.ID(),
		NewestSemantics: g.NewestSemantics}
	return h.Value()
}

// request sends RAFT ADD to the node that has given an answer. It needs a connection of its own,
// since the members' user may not run that command.
func (j *joinRequests) request(address string, h *HelloReply) error {
	g := j.g
	c, err := g.dialToJoin(dialTarget{address: address}, h.NodeID)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(g.ctx, func() { c.Close() })()
	self, needsKey := g.Self(), g.keys.isMissing(h)
	node := FormatID(self.NodeID)
	if needsKey {
		node += "/" + g.keys.recipient.PublicKey()
	}
	reply, err := c.Do(2*ChangeMax, "RAFT", "ADD", node, self.RaftAddress, self.ClientAddress, self.Name)
	if err != nil || !needsKey {
		return err
	}
	return g.keys.adopt(reply.Text)
}
