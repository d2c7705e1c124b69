package core

import (
	"slices"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// Each proposal costs a broadcast: messages to and from every member. If all members of a fleet
// write, that work grows with the square of their number, and after a pause it arrives all at once.
// So the leader limits the uncommitted broadcasts for local members. Further proposals wait for the
// next commit, and then share one broadcast. The slower the group is, the more of them do.
//
//	other members             8    16    32    64
//	uncommitted broadcasts    8     4     2     1

// uncommittedAppendsMax limits those broadcasts, multiplied by the other members.
const uncommittedAppendsMax = 64

// localProposals are the proposals of local members at the leader. They are dropped with the
// leadership, since their senders repeat them in the next term.
type localProposals struct {
	waiting      []raftmsg.Entry
	waitingBytes int
	broadcasts   []uint64 // the first index of each that may be uncommitted
}

func (q *localProposals) add(m *raftmsg.Message) {
	q.waiting = append(q.waiting, m.Entries...)
	q.waitingBytes += m.SizeMax()
}

// isDue reports whether the waiting proposals are to be appended now. A full message gains nothing
// by waiting.
func (q *localProposals) isDue(commitIndex, lastIndex uint64, peers int) bool {
	if len(q.waiting) == 0 {
		return false
	}
	// An index beyond the log belongs to proposals that Raft has refused.
	q.broadcasts = slices.DeleteFunc(q.broadcasts, func(index uint64) bool { return index <= commitIndex || index > lastIndex })
	return len(q.broadcasts)*peers < uncommittedAppendsMax || q.waitingBytes >= messageBytesMax
}

// appendLocalProposals passes the waiting proposals to Raft.
func (c *Core) appendLocalProposals() {
	q := &c.localProposals
	if len(q.waiting) == 0 || c.closed {
		return
	}
	m := raftmsg.Message{Type: raftmsg.Propose, From: c.cfg.NodeID, Entries: q.waiting}
	*q = localProposals{broadcasts: append(q.broadcasts, c.lastIndex+1)}
	c.receiveProposal(&m)
	c.process()
}
