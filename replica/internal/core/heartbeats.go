package core

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// For each ReadIndex request, the library sends a heartbeat to all members. A leader that is late
// gets such requests from all of them, so its work would grow with the square of their number, and
// make it later still. But only voters confirm reads, and the response to a heartbeat confirms all
// earlier requests too. So a learner gets one heartbeat for each tick. A voter gets a few, and then
// the newest one for each of its responses.

const unansweredHeartbeatsMax = 4 // to a voter, since the last tick

// heartbeatWindow limits a leader's heartbeats to one member.
type heartbeatWindow struct {
	remaining int
	deferred  *pb.Message // the newest heartbeat that did not fit; may be nil
}

// allowHeartbeats is called before each tick, and when the voters may have changed.
func (c *Core) allowHeartbeats() {
	for _, p := range c.peers {
		p.heartbeats.remaining = 1
		if c.members.IsVoter(p.id) {
			p.heartbeats.remaining = unansweredHeartbeatsMax
		}
	}
}

func (c *Core) sendHeartbeat(m *pb.Message) {
	p := c.peer(m.GetTo())
	if p == nil {
		return
	}
	if p.heartbeats.remaining == 0 {
		p.heartbeats.deferred = m
		return
	}
	p.heartbeats = heartbeatWindow{remaining: p.heartbeats.remaining - 1}
	if !c.members.IsVoter(p.id) {
		m.Context = nil
	}
	c.send(fromRaft(m, c.cfg.NodeID))
}

// onHeartbeatAnswered gets the response of a member.
func (c *Core) onHeartbeatAnswered(m *raftmsg.Message) {
	if m.Hint == 0 || m.Term != c.state.Term || !c.isLeader() {
		return
	}
	w := &c.peer(m.From).heartbeats
	w.remaining = min(w.remaining+1, unansweredHeartbeatsMax)
	if w.deferred != nil {
		c.sendHeartbeat(w.deferred)
	}
}
