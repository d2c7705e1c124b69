package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// conditions are what may have happened to a member. A copied one is intact, and a node at another
// address starts on a copy of its disk. Unreachable ones reach only each other, until the end.
var conditions = []string{"intact", "behind", "power loss", "damaged", "empty", "copied", "unreachable"}

const settleSteps = 25

// localJoins are the lists with which a local member restarts. Only the first is unchanged.
var localJoins = [][]string{{"b", "a", "c"}, {"a"}, {"a", "c", "x"}, {"nowhere", "gone", "x"}, secondGroupAddresses}

func firstMembers() []Member {
	return []Member{{ID: 1, Address: "b"}, {ID: 2, Address: "a"}, {ID: 3, Address: "c"}}
}

func newModel(t *testing.T, of [3]string, withJoin, isCache bool) *model {
	m := &model{t: t, isCache: isCache}
	members := firstMembers()
	var copies []*modelNode
	for i, member := range members {
		n := &modelNode{writes: allWrites, isCutOff: of[i] == "unreachable",
			settings: Settings{AutoRepair: true, ReplacesLostVoters: isCache, ResumesAfterPowerLoss: isCache},
			Report: Report{State: Running, GroupID: firstGroup, NodeID: member.ID, Members: members, LogTerm: 5,
				KnownConfigs: addressesOf(members)}}
		switch of[i] {
		case "behind":
			if slices.Index(of[:], "behind") == i { // a write that two members lack was not acknowledged
				n.writes = allWrites / 2
			}
		case "power loss":
			n.writes, n.LostTerm = allWrites-1, n.LogTerm
		case "damaged":
			n.State = Damaged
		case "empty":
			n.Report, n.writes = Report{State: Empty}, 0
		}
		n.Address, n.Resumes, n.LogIndex = member.Address, isCache, uint64(n.writes)
		if !withJoin {
			n.settings.InitialCluster, n.settings.IsListed = slices.Delete(addressesOf(members), i, i+1), true
		} else if i > 0 {
			n.settings.Join = []string{members[0].Address}
		}
		if m.nodes = append(m.nodes, n); of[i] == "copied" {
			c := *n
			c.Address, c.isCopy, c.settings.IsListed = "0"+n.Address, true, false
			copies = append(copies, &c)
		}
	}
	m.nodes = append(m.nodes, copies...)
	return m
}

// run makes steps in random order, until nothing changes. Nodes may also crash.
func (m *model) run(steps int, random *rand.Rand, crashes bool) {
	for idle := 0; steps > 0 && idle < 2; steps-- {
		before := m.changes
		for _, i := range random.Perm(len(m.nodes)) {
			// A founder without settings that restarts before it is claimed stays a single node.
			if n := m.nodes[i]; crashes && n.isUp && !m.isInBareGroup(n) && random.IntN(8) == 0 {
				m.trace = append(m.trace, n.Address+" crashes")
				m.start(n)
			}
			m.step(m.nodes[i])
		}
		m.claim()
		m.runRaft()
		m.checkOneGroup()
		m.stepLocal()
		if idle++; m.changes != before {
			idle = 0
		}
	}
}

func (m *model) play(of [3]string, order [3]int, gap int, random *rand.Rand) {
	for _, i := range order {
		for _, n := range m.nodes {
			if n == m.nodes[i] || n.isCopy && n.NodeID == uint64(i+1) {
				m.trace = append(m.trace, n.Address+" starts")
				m.start(n)
			}
		}
		m.run(gap, random, false)
	}
	m.run(settleSteps, random, false)
	m.checkQuorumServes(of, "intact", "behind", "copied")
	m.checkQuorumServes(of, "unreachable")
	if slices.Contains(of[:], "unreachable") {
		for _, n := range m.nodes {
			n.isCutOff = false
		}
		m.trace = append(m.trace, "the partition heals")
		m.run(settleSteps/2, random, m.isCache)
		m.run(settleSteps, random, false)
	}
	m.checkQuorumServes(of, "intact", "behind", "copied", "unreachable")
	for _, n := range m.nodes {
		mustServe := m.isCache || of == [3]string{"empty", "empty", "empty"}
		switch {
		case n.isCopy && n.isUp && !m.isCache && !slices.ContainsFunc(m.nodes, m.isInBareGroup):
			m.fail("the copy %s still runs", n.Address)
		case !n.isCopy && mustServe && (!n.isUp || !n.isJoinable() || n.GroupID != m.nodes[0].GroupID || len(n.Members) != 3):
			m.fail("all members run, and %s does not serve with the others: %s", n.Address, m.decide(n).Reason)
		}
	}
}

// checkQuorumServes expects the members in these conditions to serve all writes, if they are two.
func (m *model) checkQuorumServes(of [3]string, intact ...string) {
	var quorum []*modelNode
	for i, condition := range of {
		if slices.Contains(intact, condition) {
			quorum = append(quorum, m.nodes[i])
		}
	}
	for _, n := range quorum {
		if len(quorum) >= 2 && !(n.isUp && n.isJoinable() && n.GroupID == firstGroup && n.writes == allWrites) {
			m.fail("%s belongs to an intact quorum, and does not serve all writes", n.Address)
		}
	}
}

func TestEveryStartOfThreeMembers(t *testing.T) {
	random, count, n := rand.New(rand.NewPCG(7, 6)), 0, len(conditions)
	for i := range n * n * n * 4 {
		of, withJoin, isCache := [3]string{conditions[i/4%n], conditions[i/4/n%n], conditions[i/4/n/n]}, i&1 != 0, i&2 != 0
		for _, order := range [][3]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
			for _, gap := range []int{random.IntN(4), settleSteps / 2} { // steps between two starts
				m := newModel(t, of, withJoin, isCache)
				m.trace = []string{fmt.Sprintf("b, a, c: %q; join %t, directives %t, gap %d", of, withJoin, isCache, gap)}
				m.addLocal(firstMembers(), localJoins[count%len(localJoins)])
				m.play(of, order, gap, random)
				m.checkLocalServes()
				count++
			}
		}
	}
	t.Logf("%d cases", count)
}

// The group has replaced b with d while b was cut off. Then a and c lose their disks. Both b and d
// find that all their voters answer.
func TestTwoSurvivorsThatDoNotKnowEachOther(t *testing.T) {
	for seed := range uint64(500) {
		m := newModel(t, [3]string{"behind", "empty", "empty"}, false, true)
		d := *m.nodes[0]
		d.Address, d.NodeID, d.writes, d.LogIndex, d.settings.IsListed = "d", 4, allWrites, allWrites, false
		d.Members = append(slices.Clone(d.Members[1:]), Member{ID: 4, Address: "d"})
		d.Former = []Member{{ID: 1, Address: "b", WasReplaced: true}}
		m.nodes = append(m.nodes, &d)
		for _, n := range m.nodes {
			m.start(n)
		}
		m.run(settleSteps, rand.New(rand.NewPCG(seed, 0)), false)
		for _, n := range m.nodes {
			if !n.isJoinable() || n.writes != allWrites {
				m.fail("seed %d: %s does not serve the data of d: %s", seed, n.Address, m.decide(n).Reason)
			}
		}
	}
}
