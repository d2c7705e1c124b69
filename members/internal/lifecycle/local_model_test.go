package lifecycle

import (
	"fmt"
	"slices"
)

// This file has a model of a local member. No voter depends on it, so it needs only the answers of
// other nodes, and takes part in both models of voters.

type localNode struct {
	Report
	join          []string
	confirmedJoin string // as in the file MEMBERS
	ask           func(contact string) Answer
	// onJoin judges the deletion of the node's files for the group of a leader, or the first join.
	onJoin func(leader *Report)

	isRemoved bool
	last      Decision
}

const localID = 1 << 40

func (n *localNode) restart() {
	n.IsLocal, n.RunID, n.HasLeader = true, "local", false
	n.State = Closed
	if n.NodeID == 0 {
		n.State = Empty
	}
}

func (n *localNode) joinStatus() JoinStatus {
	switch n.confirmedJoin {
	case "":
		return JoinUnrecorded
	case fmt.Sprint(n.join):
		return JoinConfirmed
	}
	return JoinEdited
}

func (n *localNode) survey() *Situation {
	s := &Situation{Self: n.Report, Settings: Settings{Join: n.join}, JoinStatus: n.joinStatus()}
	for asked := -1; asked < len(s.Answers); {
		asked = len(s.Answers)
		for _, contact := range s.Contacts() {
			if slices.ContainsFunc(s.Answers, func(a Answer) bool { return a.Contact == contact }) {
				continue
			}
			a := n.ask(contact)
			a.Contact, a.AdmitsLocals, a.IsLeader = contact, true, a.HasLeader // the models have no followers that lag
			if a.GroupID == n.GroupID && !n.isRemoved {
				a.Locals = []uint64{localID}
			}
			s.Answers = append(s.Answers, a)
		}
	}
	return s
}

// replicate gives the node a leader, if one of its voters has one.
func (n *localNode) replicate() {
	n.HasLeader = false
	if n.State != Running || n.isRemoved {
		return
	}
	for _, m := range n.Members {
		if a := n.ask(m.Address); a.HasLeader && a.GroupID == n.GroupID {
			n.HasLeader, n.Former = true, a.Former
			n.Members = append(slices.Clip(a.Members), Member{ID: localID, Address: n.Address})
			return
		}
	}
}

func (n *localNode) step() {
	n.replicate()
	if n.HasLeader && n.joinStatus() != JoinEdited {
		return
	}
	s := n.survey()
	n.last = Decide(s)
	if n.last.JoinStatus != s.JoinStatus {
		n.confirmedJoin = map[JoinStatus]string{JoinConfirmed: fmt.Sprint(n.join), JoinEdited: "none"}[n.last.JoinStatus]
	}
	switch n.last.Action {
	case Wait:
	case Run:
		n.State = Running
	case Restart:
		n.restart()
	case Discard, Join:
		leader := s.at(n.last.Via)
		n.onJoin(leader)
		n.GroupID, n.Members, n.Former, n.isRemoved = leader.GroupID, leader.Members, nil, false
		n.State, n.NodeID, n.HasLeader = Empty, 0, false
		if n.last.Action == Join {
			n.State, n.NodeID = Running, localID
		}
	default:
		panic(fmt.Sprintf("a local member decides %+v", n.last))
	}
	n.replicate()
}

func (n *localNode) serves(group uint64) bool { return n.HasLeader && n.GroupID == group }

// settle makes enough steps for a restart, a deletion and a join.
func (n *localNode) settle() {
	for range 4 {
		n.step()
	}
}

// The rest is for TestEveryStartOfThreeMembers.

const secondGroup = 99

var secondGroupAddresses = []string{"x", "y", "z"}

// addLocal adds a local member of the first group, whose join has just been set to a list. A second
// group serves all the time.
func (m *model) addLocal(members []Member, join []string) {
	n := &localNode{join: join, confirmedJoin: fmt.Sprint(addressesOf(members)), Report: Report{Address: "app", GroupID: firstGroup,
		NodeID: localID, Resumes: m.isCache, Members: append(slices.Clip(members), Member{ID: localID, Address: "app"})}}
	n.ask = func(contact string) Answer {
		if slices.Contains(secondGroupAddresses, contact) {
			return Answer{Report: Report{Address: contact, State: Running, GroupID: secondGroup, HasLeader: true, IsServing: true,
				Resumes: true, Members: []Member{{ID: 7, Address: "x"}, {ID: 8, Address: "y"}, {ID: 9, Address: "z"}}}}
		}
		for _, o := range m.nodes {
			if o.Address == contact && o.isUp && !o.isCutOff && o.State != Closed {
				return Answer{Report: o.Report}
			}
		}
		return Answer{Err: "timeout"}
	}
	n.onJoin = func(leader *Report) {
		if !m.isCache || (leader.GroupID == secondGroup) != slices.Equal(join, secondGroupAddresses) {
			m.fail("the local member with join %v deletes its copy for group %d", join, leader.GroupID)
		}
	}
	n.restart()
	m.local = n
}

// stepLocal also checks that the member never serves the first group against its join.
func (m *model) stepLocal() {
	n := m.local
	if n == nil {
		return
	}
	n.step()
	if slices.Equal(n.join, secondGroupAddresses) && n.State == Running && n.GroupID != secondGroup {
		m.fail("the local member runs in its old group, although join names another")
	}
}

// checkLocalServes is called when all voters run.
func (m *model) checkLocalServes() {
	n, voter := m.local, m.nodes[1]
	n.settle()
	want, mustServe := voter.GroupID, voter.isUp && voter.isJoinable() && (m.isCache || voter.GroupID == firstGroup)
	if slices.Equal(n.join, secondGroupAddresses) {
		want, mustServe = secondGroup, m.isCache
	}
	if mustServe && !n.serves(want) {
		m.fail("the local member with join %v does not serve group %d: %s", n.join, want, n.last.Reason)
	}
}
