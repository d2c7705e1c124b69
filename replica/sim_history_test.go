package replica

import (
	"cmp"
	"slices"

	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// simHistory is what must be true of all members.
type simHistory struct {
	commands []simCommand // that any member has applied, in order
	leaders  map[uint64]*simProcess
	term     uint64             // the highest that had a leader
	members  raftmsg.Membership // the newest that was applied
	losses   int                // how often writes were lost in a way that the guarantees permit
}

type simCommand struct {
	index, term, key uint64
	isDurable        bool
	stateHash        uint64 // after it; 0 if that is not known
}

func (c *simCommand) isIn(log raftlog.Summary) bool {
	return c.index <= log.Snapshot.Index || c.index <= log.LastIndex && log.Terms.At(c.index) == c.term
}

func (h *simHistory) lastIndex() uint64 {
	if len(h.commands) == 0 {
		return 0
	}
	return h.commands[len(h.commands)-1].index
}

func (h *simHistory) find(index uint64) (position int, found bool) {
	return slices.BinarySearchFunc(h.commands, index, func(c simCommand, index uint64) int { return cmp.Compare(c.index, index) })
}

// checkCommands checks that the member's next commands are those of all others.
func (p *simProcess) checkCommands(entries []raftmsg.Entry) {
	h := &p.history
	next, _ := h.find(p.replica.machineIndex + 1)
	for i, e := range entries {
		if next+i == len(h.commands) {
			isDurable := e.Client() == raftmsg.DurableClient
			h.commands = append(h.commands, simCommand{index: e.Index, term: e.Term, key: e.Key(), isDurable: isDurable})
		}
		if c := h.commands[next+i]; c.index != e.Index || c.term != e.Term || c.key != e.Key() {
			p.Failf("member %d applies entry %d of term %d in place of entry %d of term %d", p.id, e.Index, e.Term, c.index, c.term)
		}
	}
}

// checkState checks that the member's commands have had the same effect as everywhere else.
func (p *simProcess) checkState() {
	position, found := p.history.find(p.replica.machineIndex)
	if !found || p.isDead {
		return
	}
	c, hash := &p.history.commands[position], p.machine.Space().Store.ChainHash()
	if orElse(&c.stateHash, hash); c.stateHash != hash {
		p.Failf("member %d has another state after entry %d", p.id, c.index)
	}
	if p.machine.Stats().DuplicateBatches > 0 && !p.sawDuplicate {
		p.sawDuplicate = true
		p.Reach("a batch is in the log twice")
	}
}

// checkLeases checks that no member would serve a stale read now, even if no client asks.
func (g *simGroup) checkLeases() {
	last := g.history.lastIndex()
	for _, m := range g.members {
		if p := m.process; p != nil && p.replica.machineIndex < last && p.replica.IsCurrent() {
			g.Failf("member %d would read entry %d without asking, after %d was applied", m.id, p.replica.machineIndex, last)
		}
	}
}

// observe follows the member's leader and membership after each of its events.
func (p *simProcess) observe() {
	h := &p.history
	if l := p.replica.Leader(); l != p.knownLeader {
		p.knownLeader = l
		p.notef("knows leader %d in term %d", l.ID, l.Term)
		p.onMoment(p.simMember)
		if l.IsSelf {
			p.checkNewLeader(l.Term)
		}
	}
	m := p.replica.members.Load()
	if m.ChangeIndex == p.knownChange {
		return
	}
	p.knownChange = m.ChangeIndex
	p.notef("has voters %v and learners %v from entry %d", m.Voters, m.Learners, m.ChangeIndex)
	p.onMoment(p.simMember)
	if m.ChangeIndex > h.members.ChangeIndex {
		if len(m.Voters) == 1 && len(h.members.Voters) == 2 {
			p.Reach("one of two voters is removed")
		}
		h.members = *m
	}
}

// checkNewLeader checks that a term is won once, after all leases have ended, and by a member that
// has all applied commands.
func (p *simProcess) checkNewLeader(term uint64) {
	h := &p.history
	if other := h.leaders[term]; other != nil {
		p.Failf("member %d wins term %d, which member %d has won before", p.id, term, other.id)
	}
	h.leaders[term] = p
	if term < h.term {
		return // its votes were delayed
	}
	h.term = term
	for _, m := range p.members {
		if other := m.process; other != nil && other.replica.HasLease() {
			p.Failf("member %d is elected while member %d holds a lease", p.id, m.id)
		}
	}
	log, count := p.replica.raftLog.Summary(), len(h.commands)
	for ; count > 0 && !h.commands[count-1].isIn(log); count-- {
		p.checkLoss(&h.commands[count-1])
	}
	if count == len(h.commands) {
		return
	}
	p.notef("continues without the entries from %d on", h.commands[count].index)
	p.Reach("a group resumes without its last writes")
	h.commands = h.commands[:count]
	h.losses++
	p.clients.ledger.Forget()
	p.clients.volatile = nil
}

// checkLoss checks that docs/guarantees.md permits a new leader to lack an applied command.
func (p *simProcess) checkLoss(c *simCommand) {
	if !p.deferSyncs || c.isDurable || !p.resume && len(p.currentMembers()) > 1 {
		p.Failf("leader %d lacks entry %d, which was applied", p.id, c.index)
	}
	for _, m := range p.currentMembers() {
		if m.process != nil && c.isIn(m.process.replica.raftLog.Summary()) {
			p.Failf("leader %d resumes without entry %d, which member %d has", p.id, c.index, m.id)
		}
	}
}
