package shards

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

var simCampaign = simulate.Campaign{
	Package: "shards", Flags: simulate.NewFlags(), Simulate: simulateCluster,
	Seeds: []uint64{1, 2, 3},
	RareStates: []string{
		"a handoff is aborted",
		"a leader is killed during a move",
		"a page has several pieces",
		"a proposal is applied after its timeout",
		"an import is aborted",
		"an import is committed",
		"the reply to a forwarded write is lost",
	},
}

func TestSimulation(t *testing.T)        { simCampaign.Test(t) }
func TestSimulationRepeats(t *testing.T) { simCampaign.TestRepeats(t) }

const (
	simPhases       = 10
	simPhaseSteps   = 100
	simQuietTime    = 15 * time.Second // after which no fault or late message is left
	simServiceBound = 30 * time.Second
)

// simFaults happen to a node, for a time.
var simFaults = []func(n *simNode, d time.Duration){
	func(n *simNode, d time.Duration) {
		if n.process.isDead() {
			return
		}
		n.Notef("%s is down for %v", n.address, d)
		if t := n.newestTable; n.isLeader && (t.Import != nil || t.Handoff != nil) {
			n.Reach("a leader is killed during a move")
		}
		n.process.kill()
		n.After(d, func() { n.catchUp(n.start) })
	},
	func(n *simNode, d time.Duration) {
		n.Notef("%s applies nothing for %v", n.address, d)
		n.lagsUntil = n.Now() + d
	},
	func(n *simNode, d time.Duration) {
		n.Notef("%s leads, which the other member learns after %v", n.address, d)
		n.isLeader = true
		n.After(d, func() {
			for _, m := range n.members {
				m.isLeader = m == n
			}
		})
	},
}

func simulateCluster(r *simulate.Run) {
	s := newSimCluster(r, simulate.Pick(r, 2, 3))
	defer s.close()
	s.clients.wantsLargeWrite = r.OneIn(4)
	for range simPhases {
		s.runPhase()
	}
	s.finish()
}

// finish ends the faults, and checks the cluster that they leave.
func (s *simCluster) finish() {
	s.Notef("the faults end")
	s.lossOneIn, s.failureOneIn, s.delayOneIn = 0, 0, 0
	s.run(simQuietTime)
	if !s.runUntil(simServiceBound, s.isSettled) {
		s.Failf("the moves do not end")
	}
	s.requireService()
	s.run(time.Second)
	if !s.Failed() {
		s.checkKeys()
	}
}

func newSimCluster(r *simulate.Run, shards int) *simCluster {
	s := &simCluster{Run: r, latency: time.Millisecond << r.Rand.IntN(5), hasNewCall: make(chan struct{}, 1)}
	s.clients = simClients{ledger: simulate.NewLedger(r), list: make([]*simClient, 8)}
	for range shards {
		s.addShard(uint64(sm.NewestSemantics))
	}
	first := s.nodes[0].describeGroup()
	create := slot.Change{Op: slot.CreateCluster, Shard: first.ID, Addresses: first.addresses()}
	s.shards[0].commitCommand(sm.SlotsCommand, string(slot.Encode(&create)), "")
	for _, g := range s.shards[1:] {
		s.operate(s.nodes[0].process, "ADD", g.members[0].address)
		if s.run(time.Second); g.newestTable == nil {
			s.Failf("shard %d has not joined", g.id)
		}
	}
	return s
}

func (s *simCluster) close() {
	for _, n := range s.nodes {
		n.process.kill()
		s.Must(n.machine.Close())
	}
}

// operate sends RAFT SHARD to a member of the first shard, unless that is busy with one.
func (s *simCluster) operate(p *simProcess, words ...string) {
	if p.isOperating {
		return
	}
	p.isOperating = true
	var reply resp.Value
	p.spawn("operator", func() { reply = p.cluster.Operate(simulate.Args(words...)) }, func() {
		p.isOperating = false
		s.Notef("RAFT SHARD %s: %q", words, reply.Encode(resp.RESP2))
	})
}

func (s *simCluster) move(operator *simProcess, key string, to *simShard) {
	s.operate(operator, "MOVE", fmt.Sprint(slot.Of([]byte(key))), members.FormatID(to.id))
}

// runPhase runs clients, moves and faults at rates of its own.
func (s *simCluster) runPhase() {
	faultOneIn, moveOneIn := simulate.Pick(s.Run, 0, 15, 60), simulate.Pick(s.Run, 5, 20)
	for _, rate := range []*int{&s.lossOneIn, &s.failureOneIn, &s.delayOneIn} {
		*rate = simulate.Pick(s.Run, 0, 0, 10, 50)
	}
	s.Notef("1/%d of the messages are lost, 1/%d of the proposals fail, 1/%d are late", s.lossOneIn, s.failureOneIn, s.delayOneIn)
	for i := 0; i < simPhaseSteps && !s.Failed(); i++ {
		switch c, operator := s.idleClient(), simulate.Pick(s.Run, s.shards[0].members...).process; {
		case s.OneIn(faultOneIn):
			simulate.Pick(s.Run, simFaults...)(simulate.Pick(s.Run, s.nodes...), s.faultDuration())
		case s.OneIn(20 * moveOneIn):
			s.operate(operator, "STOP")
		case s.OneIn(moveOneIn):
			s.move(operator, simulate.Pick(s.Run, simKeys...), simulate.Pick(s.Run, s.shards...))
		case c != nil:
			c.sendRandom()
		}
		s.run(s.Around(simulate.Pick[time.Duration](s.Run, 2, 20, 120) * time.Millisecond))
	}
}

// isSettled reports whether all slots are served, and nothing is left of any move.
func (s *simCluster) isSettled() bool {
	served := 0
	for _, g := range s.shards {
		t := g.newestTable
		if t.Import != nil || t.Handoff != nil || !t.Wanted.Empty() || !t.Stale.Empty() {
			return false
		}
		served += t.Served().Len()
	}
	return served == slot.Count
}

func (s *simCluster) requireService() {
	for _, key := range simKeys {
		served := false
		for range simServiceBound / time.Second {
			if c := s.idleClient(); c != nil && !served {
				c.appendToken(key, func() { c.readTokens(key, func() { served = true }) })
			}
			s.runUntil(time.Second, func() bool { return served })
		}
		if !served {
			s.Failf("key %s is not served", key)
		}
	}
}

// checkKeys checks that the moves have neither lost a key nor brought a deleted one back.
func (s *simCluster) checkKeys() {
	for _, m := range s.clients.markers {
		owner := s.shards[slices.IndexFunc(s.shards, func(g *simShard) bool { return g.newestTable.ServesKey(0, []byte(m.key)) })]
		exists := len(simulate.BulkOf(simulate.Read(owner.members[0].machine, simCommands, simulate.Args("GET", m.key)))) > 0
		if exists && m.isDeleted || !exists && !m.mayBeDeleted {
			s.Failf("key %s exists: %v, but was deleted: %v", m.key, exists, m.isDeleted)
		}
	}
	for _, g := range s.shards {
		if s.ContentHash(g.members[0].machine) != s.ContentHash(g.members[1].machine) {
			s.Failf("the members of shard %d differ", g.id)
		}
	}
}
