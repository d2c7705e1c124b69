package core

import (
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// The clients of a member that is frozen or cut off move to another one. Its proposals may then
// wait for seconds in a socket, where it cannot take them back, and undo the newer writes of those
// clients. So a leader refuses what a member has proposed before it knew of its absence:
//
//  1. The leader has not heard a member for half a second, and draws a new token for it.
//  2. It answers a proposal that has another token with the new one.
//  3. The member leaves out the writes of clients that have gone, and proposes with that token.
//
// A new leader knows of no earlier absence. So it expects each member to answer soon, and accepts
// only the proposals of its own term, from which a member has left out those writes too.
//
// A limit on the age of proposals would be simpler, but would starve a member with a slow link.

const (
	// absenceMin is the silence after which the HAProxy of redoubt init leaves a member.
	absenceMin           = 500 * time.Millisecond
	absenceHeartbeatsMin = 4
	// firstAnswerHeartbeats is how long a new leader waits for a member that it has not heard.
	firstAnswerHeartbeats = 2
)

// Token shows which of its absences a member knows of.
type Token uint64

const (
	// NoToken is for a proposal that may arrive at any time. Releases before 0.15.0 send no other.
	NoToken Token = iota
	// FirstToken is that of a member that knows of no absence.
	FirstToken
)

// AbsenceError is the outcome of a proposal that may have been refused for its token. Like
// ErrUnknown, it does not say that the entry will never be applied.
type AbsenceError struct {
	Token Token
	Ago   time.Duration // since the end of the absence
}

func (AbsenceError) Error() string { return "replica: the leader has found this member absent" }

// absenceState is a member's part in that.
type absenceState struct {
	sending Token // of the proposal that is being passed to Raft

	lastLeaderID uint64        // the last one that was known
	countedAt    time.Duration // of a leader: see countAbsences
}

// absenceLimit allows for the heartbeat that passes before a silence is counted.
func (c *Core) absenceLimit() time.Duration {
	return max(absenceMin, absenceHeartbeatsMin*c.cfg.HeartbeatInterval) - c.cfg.HeartbeatInterval
}

// noteLeader is called when a leader becomes known. Followers do not talk to each other, so a new
// leader knows only for how long its predecessor has been silent.
func (c *Core) noteLeader(id uint64) {
	a := &c.absence
	if p := c.peer(a.lastLeaderID); p != nil && c.isLeader() {
		c.addAbsence(p, c.now-p.contactAt)
	}
	a.lastLeaderID = id
	a.countedAt = c.now
}

// stateForNewTerm is called before noteLeader. A leader that succeeds itself remembers absences,
// since the silence of a member is a reason for renewTerm. Any other assumes that a silent member
// was absent, unless it answers soon.
func (c *Core) stateForNewTerm(p *peer) followerState {
	switch c.absence.lastLeaderID {
	case c.cfg.NodeID:
		return followerState{absentFor: p.absentFor, returnedAt: p.returnedAt, token: p.token}
	case p.id: // noteLeader counts its silence
		return followerState{}
	}
	assumedMax := c.absenceLimit() - firstAnswerHeartbeats*c.cfg.HeartbeatInterval
	return followerState{absentFor: min(c.now-p.contactAt, assumedMax)}
}

// countAbsences is called at each tick of a leader. It counts only the time in which the group
// could write: while the leader is paused or cut off, all members seem silent.
func (c *Core) countAbsences() {
	step := c.absenceLimit() / 2
	since := max(c.absence.countedAt, c.now-step)
	c.absence.countedAt = c.now
	if !c.hasQuorumContact(c.now - step) {
		return
	}
	for _, p := range c.peers {
		c.addAbsence(p, c.now-max(since, p.contactAt))
	}
}

func (c *Core) addAbsence(p *peer, silence time.Duration) {
	wasAbsent := p.absentFor >= c.absenceLimit()
	p.absentFor += silence
	if !wasAbsent && p.absentFor >= c.absenceLimit() {
		p.token = FirstToken + Token(c.now)
	}
}

// endAbsence is called for each message of a member.
func (c *Core) endAbsence(p *peer) {
	if p.absentFor >= c.absenceLimit() {
		p.returnedAt = c.now
	}
	p.absentFor = 0
}

func (c *Core) hasQuorumContact(since time.Duration) bool {
	voters := 1
	for _, p := range c.peers {
		if c.members.IsVoter(p.id) && p.contactAt > since {
			voters++
		}
	}
	return voters > len(c.members.Voters)/2
}

// admitsProposal decides about the proposal of another member. Only the leader of its term can
// check the token, so any other drops it. Its sender repeats it when it learns of the new term.
func (c *Core) admitsProposal(m *raftmsg.Message) bool {
	token := Token(m.Hint)
	p := c.peer(m.From)
	switch {
	case token == NoToken:
		return true
	case !c.isLeader() || m.LogTerm != c.state.Term:
		return false
	case p == nil || p.token == NoToken || p.token == token:
		return true
	}
	c.sendLinkMessage(p.id, raftmsg.Message{Hint: raftmsg.Absent, Index: uint64(p.token), Commit: uint64(c.now - p.returnedAt)})
	return false
}

// finishRefused ends the proposals that a leader refuses, since they lack a token.
func (c *Core) finishRefused(refusal AbsenceError) {
	c.proposals = slices.DeleteFunc(c.proposals, func(p proposal) bool {
		if p.token == NoToken || p.token == refusal.Token {
			return false
		}
		c.finish(p.done, refusal)
		return true
	})
}
