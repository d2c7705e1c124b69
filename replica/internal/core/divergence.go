package core

import (
	"errors"
	"fmt"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// Raft assumes that a leader has every committed entry, so a follower never compares those. If an
// operator rolls the voters' disks back, a member that has kept its disk would take the leader's
// read index for one that it has applied, and serve overwritten values:
//
//	index    5  6  7  8
//	member   2  2  2  2     all are applied
//	leader   2  3  3        its disk was rolled back to entry 5
//
// So a member checks each message of its leader before Raft and the reads see the message. The
// terms show the case above. But the voters may also use term 2 a second time. A member that has
// kept running then sees a second process lead that term. A member that has restarted learns from
// the leader that it has acknowledged more than the leader has. If the leader has passed such a
// member meanwhile, only the hashes of package members show the difference.

// ErrAhead is part of the reason for Config.Fatal.
var ErrAhead = errors.New("this member has entries that its leader has lost")

// termLeadership says which process leads a term.
type termLeadership struct {
	term, process uint64
}

// describeLeadership completes an Append or a Heartbeat of this leader.
func (c *Core) describeLeadership(m *raftmsg.Message) {
	const processMask = 1<<28 - 1 // four bytes in a message
	if c.isLeader() && m.Term == c.leader.Term {
		m.TermStart, m.LeaderProcess = c.termStart, c.reads.processID&processMask
	}
}

// checkDivergence stops this member if a message shows that its log has diverged from the leader's.
func (c *Core) checkDivergence(m *raftmsg.Message) {
	var evidence string
	switch m.Type {
	case raftmsg.Append, raftmsg.Heartbeat:
		evidence = c.compareWithLeader(m)
	case raftmsg.Ping:
		if m.Hint == raftmsg.Ahead && m.LogTerm >= c.state.Term && m.Index < c.state.Commit {
			evidence = fmt.Sprintf("the leader's log ends at entry %d", m.Index)
		}
	}
	if evidence != "" {
		c.cfg.Fatal(fmt.Sprintf("%v: it has applied entry %d of term %d, but %s", ErrAhead, c.appliedIndex, c.appliedTerm, evidence))
	}
}

// compareWithLeader returns how an Append or a Heartbeat contradicts this member's log, or "".
func (c *Core) compareWithLeader(m *raftmsg.Message) string {
	if m.Term < c.state.Term { // a deposed leader may have any entries
		return ""
	}
	if m.LeaderProcess != 0 {
		if c.leadership.term == m.Term && c.leadership.process != m.LeaderProcess {
			return fmt.Sprintf("term %d has had two leaders", m.Term)
		}
		c.leadership = termLeadership{m.Term, m.LeaderProcess}
	}
	const hasEntry = "the leader has entry %d of term %d"
	switch {
	case m.TermStart != 0 && c.contradictsApplied(m.TermStart, m.Term):
		return fmt.Sprintf(hasEntry, m.TermStart, m.Term)
	case m.TermStart > c.appliedIndex && m.Term == c.appliedTerm:
		return fmt.Sprintf("the leader has begun that term with entry %d", m.TermStart)
	case m.Type == raftmsg.Append && c.contradictsApplied(m.Index, m.LogTerm):
		return fmt.Sprintf(hasEntry, m.Index, m.LogTerm)
	case len(m.Entries) > 0 && c.contradictsApplied(m.Entries[0].Index, m.Entries[0].Term): // an older leader has no TermStart
		return fmt.Sprintf(hasEntry, m.Entries[0].Index, m.Entries[0].Term)
	}
	return ""
}

// contradictsApplied reports whether no log can have both an entry and this member's last applied
// entry. The terms in a log never decrease.
func (c *Core) contradictsApplied(index, term uint64) bool {
	return index <= c.appliedIndex && term > c.appliedTerm || index >= c.appliedIndex && term < c.appliedTerm
}

// notifyAhead answers a member that has acknowledged an entry after the end of this leader's log.
func (c *Core) notifyAhead(m *raftmsg.Message) {
	if !m.Reject && c.peer(m.From) != nil {
		c.emit(raftmsg.Message{Type: raftmsg.Ping, Hint: raftmsg.Ahead, From: c.cfg.NodeID, To: m.From,
			LogTerm: c.state.Term, Index: c.lastIndex})
	}
}
