package replica

import (
	"slices"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// The files sim_*_test.go simulate a group: see docs/design/simulation.md. This one has the steps
// from which runs and scenarios are made.

const (
	simGroupID  = 7
	simElection = defaultElection * defaultTick
	// simServiceBound is the time in which a group must serve again.
	simServiceBound = 20 * simElection
)

var simCommands = command.NewTable(command.Families()...)

// simOptions are the same for all members.
type simOptions struct {
	voters                          int // at the start
	leases, deferSyncs, resume      bool
	hasPages                        bool               // see sim_pages_test.go
	hasLocals                       bool               // see sim_locals_test.go
	unappliedBytesMax               uint64             // by default so few that members often drop entries
	durableOneIn                    int                // of the writes
	clockRates                      map[uint64]float64 // by member; random by default
	latency, diskTime, writeTimeout time.Duration
}

// simGroup is the members, their network, and their clients.
type simGroup struct {
	*simulate.Run
	simOptions
	members  []*simMember // by simNumber, from 1
	network  simNetwork
	sockets  simSockets
	outgoing []simOutgoing
	history  simHistory
	clients  simClients

	segmentsMoved int

	// onMoment is called when a member reaches a state that lasts only milliseconds.
	onMoment func(*simMember)
}

// newSimGroup forms a group that member 1 leads. The caller must close it.
func newSimGroup(r *simulate.Run, o simOptions) *simGroup {
	orElse(&o.latency, time.Millisecond)
	orElse(&o.diskTime, time.Millisecond)
	g := &simGroup{Run: r, simOptions: o, onMoment: func(*simMember) {}}
	g.network, g.sockets.freeAt = newSimNetwork(), map[simLink]time.Duration{}
	g.history.leaders = map[uint64]*simProcess{}
	g.clients.ledger = simulate.NewLedger(r)
	g.Notef("%d voters, leases %v, deferred syncs %v, resume %v, latency %v, disk %v",
		o.voters, o.leases, o.deferSyncs, o.resume, o.latency, o.diskTime)
	first := g.addMember()
	first.do(func(p *simProcess) { p.submitInternal(sm.SemanticsCommand, formatUint(sm.NewestSemantics)) })
	g.mustServe(first)
	for range o.voters - 1 {
		m := g.addMember()
		g.mustChange(first, raftmsg.AddLearner, m.id)
		g.mustChange(first, raftmsg.AddVoter, m.id)
	}
	g.run(simElection)
	return g
}

func (g *simGroup) close() {
	for _, m := range g.members {
		if m.process != nil {
			m.process.release()
		}
	}
}

func (g *simGroup) member(id uint64) *simMember { return g.members[simNumber(id)-1] }

func (g *simGroup) run(d time.Duration) { g.runUntil(d, func() bool { return false }) }

// runUntil reports whether a condition came true within a time.
func (g *simGroup) runUntil(d time.Duration, condition func() bool) bool {
	for end := g.Now() + d; !condition(); {
		g.flushNetwork()
		if wait := min(g.NextEventAt(), end) - g.Now(); wait > 0 {
			g.Advance(wait)
			g.flushNetwork() // what the timers of the transports have caused
		}
		if g.Failed() {
			g.Advance(end - g.Now())
			return false
		}
		if !g.RunDueEvent() {
			return false
		}
		synctest.Wait()
		g.checkLeases()
	}
	return true
}

// leader returns the running leader of the highest term, or nil.
func (g *simGroup) leader() *simMember {
	if p := g.history.leaders[g.history.term]; p != nil && !p.isDead && p.replica.Leader().IsSelf {
		return p.simMember
	}
	return nil
}

// currentMembers returns the voters and learners of the newest membership that was applied.
func (g *simGroup) currentMembers() (list []*simMember) {
	for _, m := range g.members {
		if g.history.members.IsMember(m.id) {
			list = append(list, m)
		}
	}
	return list
}

// serves reports whether a member answers a write and then a read within the bound.
func (g *simGroup) serves(m *simMember) bool {
	served := false
	for end := g.Now() + simServiceBound; g.Now() < end && !served && !m.hasLeft; {
		m.do(func(p *simProcess) {
			p.appendToken("a", func() { p.later(0, func() { p.readTokens("a", func() { served = true }) }) })
		})
		g.runUntil(simElection, func() bool { return served })
	}
	return served
}

func (g *simGroup) mustServe(m *simMember) {
	if !g.serves(m) {
		g.failWithStates("member %d does not serve", m.id)
	}
}

func (g *simGroup) mustChange(at *simMember, kind raftmsg.ChangeKind, node uint64) {
	before := g.history.members.ChangeIndex
	for range 20 {
		at.do(func(p *simProcess) { p.proposeChange(kind, node) })
		if g.runUntil(simElection, func() bool { return g.history.members.ChangeIndex > before }) {
			return
		}
	}
	g.failWithStates("the change of member %d is not made", node)
}

// hasAlarm reports whether a member says that power losses prevent an election.
func (g *simGroup) hasAlarm() bool {
	return slices.ContainsFunc(g.members, func(m *simMember) bool {
		return m.process != nil && m.process.replica.Recovery().GroupCannotElect
	})
}

// requireServiceOrAlarm reports whether all members serve, except a broken one, which may be nil.
func (g *simGroup) requireServiceOrAlarm(broken *simMember) (served bool) {
	for _, m := range g.currentMembers() {
		if m == broken || g.serves(m) || !g.history.members.IsMember(m.id) {
			continue
		}
		if !g.runUntil(4*simElection, g.hasAlarm) {
			g.failWithStates("member %d does not serve, and no member says why", m.id)
		}
		return false
	}
	return true
}

func (g *simGroup) failWithStates(format string, node uint64) {
	for _, m := range g.members {
		if p := m.process; p != nil && !g.Failed() {
			r := p.replica
			m.notef("%+v %+v %+v, lost term %d", r.Leader(), r.status, r.Membership(), r.raftLog.LostTerm())
		}
	}
	g.Failf(format, node)
}
