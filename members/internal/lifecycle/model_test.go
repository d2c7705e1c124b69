package lifecycle

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// This file has a model of nodes that do what Decide says, and of as much Raft as that needs.

const (
	firstGroup = 100
	allWrites  = 50 // the log index of the last acknowledged write
)

type modelNode struct {
	Report   // its files, and what it publishes
	settings Settings

	isUp, isCutOff, isCopy, isUnused bool
	isOpen                           bool // Raft runs
	writes                           int  // how many of the acknowledged writes it has
	pending                          *Decision
	via                              Report // of the pending decision
}

type model struct {
	t       *testing.T
	isCache bool
	nodes   []*modelNode
	local   *localNode // may be nil
	lastID  uint64
	trace   []string
	changes int // counts the decisions that have had an effect
	// bareGroups were founded by a node with neither join nor initial-cluster.
	bareGroups []uint64
}

func (m *model) fail(format string, args ...any) {
	m.t.Helper()
	m.t.Fatalf("%s\n%s", fmt.Sprintf(format, args...), strings.Join(m.trace, "\n"))
}

func (m *model) newID() uint64 { m.lastID++; return firstGroup + m.lastID }

// visible returns the nodes that n reaches, with itself, if they match.
func (m *model) visible(n *modelNode, matches func(*modelNode) bool) []*modelNode {
	return slices.DeleteFunc(slices.Clone(m.nodes), func(o *modelNode) bool { return !o.isUp || o.isCutOff != n.isCutOff || !matches(o) })
}

func (m *model) start(n *modelNode) {
	n.isUp, n.isOpen, n.HasLeader, n.IsServing, n.IsNew, n.isUnused = true, false, false, false, false, false
	n.RunID, n.Backs, n.Found, n.Callers, n.pending = fmt.Sprint(m.newID()), "", nil, nil, nil
	if n.ConfigHash = n.Address; n.State == Running || n.State == Empty && n.NodeID != 0 {
		n.State = Closed
	}
}

// step lets a node decide, or act on its last decision. So others run between the two.
func (m *model) step(n *modelNode) {
	switch d := n.pending; {
	case !n.isUp:
	case d != nil:
		n.pending = nil
		m.changes++
		m.trace = append(m.trace, fmt.Sprintf("%s (%s): action %d: %s", n.Address, n.State, d.Action, d.Reason))
		m.act(n, d)
	case n.isJoinable() && !slices.ContainsFunc(m.nodes, func(o *modelNode) bool { return o.GroupID != n.GroupID }):
	default:
		d := m.decide(n)
		if n.Backs != d.Backs || !slices.Equal(n.Found, d.Found) || n.Pledge != d.Pledge {
			m.changes++
		}
		n.Backs = d.Backs
		n.Found = d.Found
		n.Pledge = d.Pledge
		if n.MayFound = MayFound(&n.Report); d.Action != Wait && (d.Action != Run || !n.isOpen) {
			n.pending = &d
			m.changes++
		}
		if d.Action != Run && d.Reason == "" {
			m.fail("%s gives no reason for action %d", n.Address, d.Action)
		}
	}
}

func (m *model) decide(n *modelNode) Decision {
	s := Situation{Self: n.Report, Settings: n.settings, IsUnused: n.isUnused, IsUnwritten: n.isUnused}
	for asked := -1; asked < len(s.Answers); {
		asked = len(s.Answers)
		for _, contact := range s.Contacts() {
			if slices.ContainsFunc(s.Answers, func(a Answer) bool { return a.Contact == contact }) {
				continue
			}
			a := Answer{Contact: contact, Err: "timeout"}
			for _, o := range m.visible(n, func(o *modelNode) bool { return o.Address == contact && o.State != Closed }) {
				if a.Report, a.Err = o.Report, ""; n.ExpectsMembers() && !o.HasLeader {
					o.addCaller(n)
				}
			}
			s.Answers = append(s.Answers, a)
		}
	}
	d := Decide(&s)
	if d.Via != "" {
		n.via = *s.at(d.Via)
	}
	return d
}

func (n *modelNode) addCaller(caller *modelNode) {
	if !slices.Contains(n.Callers, caller.Address) {
		n.Callers = append(slices.Clone(n.Callers), caller.Address)
	}
}

func (m *model) act(n *modelNode, d *Decision) {
	if n.isCopy && d.Action != Run && d.Action != Refuse && d.Action != RefuseCopy {
		m.fail("a copy acts")
	}
	switch d.Action {
	case Run:
		if n.isOpen, n.State = true, Running; n.LogIndex == 0 {
			n.State = Empty
		}
	case Refuse, RefuseCopy:
		if n.isUp = false; !n.isCopy && !slices.ContainsFunc(m.nodes, m.isInBareGroup) {
			m.fail("a member refuses to start")
		}
	case Found, Resume:
		m.beginGroup(n, d)
	default:
		hasQuorum := slices.ContainsFunc(m.nodes, func(o *modelNode) bool { return o != n && o.HasLeader && o.writes == allWrites })
		if !m.isCache && (n.writes > 0 && !hasQuorum || m.isInBareGroup(n) && n.LogIndex > 0 && !n.isUnused) {
			m.fail("%s gives up writes without the directive", n.Address)
		}
		n.Report, n.writes = Report{Address: n.Address, RunID: n.RunID, Resumes: n.Resumes, State: Empty, GroupID: n.GroupID,
			Members: n.Members, ConfigHash: n.ConfigHash}, 0
		if d.Via != "" {
			n.GroupID, n.Members = n.via.GroupID, n.via.Members
		}
		if d.Action == Join {
			n.NodeID, n.isOpen = m.newID(), true
		} else {
			m.start(n)
		}
	}
}

func (m *model) isInBareGroup(n *modelNode) bool { return slices.Contains(m.bareGroups, n.GroupID) }

func (m *model) beginGroup(n *modelNode, d *Decision) {
	isBare := n.GroupID == 0 && len(n.settings.Join)+len(n.settings.InitialCluster) == 0
	for _, o := range m.nodes {
		switch {
		case isBare || o.isCopy:
		case !o.isUp || o.isCutOff != n.isCutOff:
			m.fail("%s begins a group while %s is silent", n.Address, o.Address)
		case !m.isCache && o.writes > 0, o.State != Damaged && o.writes > n.writes:
			m.fail("%s begins a group without the writes of %s", n.Address, o.Address)
		case o.HasLeader:
			m.fail("%s begins a group while %s has a leader", n.Address, o.Address)
		}
	}
	if d.Action == Resume {
		if n.writes < allWrites-1 && !d.DropsKeys {
			m.fail("%s was far behind, and keeps its keys", n.Address)
		}
		n.Predecessors = append(slices.Clone(n.Predecessors), n.GroupID)
		m.start(n)
	}
	n.KnownConfigs = slices.Concat(n.KnownConfigs, d.Founders)
	n.State = Running
	n.isOpen = true
	n.IsNew = d.Action == Found
	n.Backs = ""
	n.Pledge = Member{}
	n.GroupID, n.NodeID, n.LogTerm, n.LogIndex, n.LostTerm = m.newID(), m.newID(), 1, 1, 0
	if n.Members = []Member{{ID: n.NodeID, Address: n.Address}}; isBare {
		m.bareGroups = append(m.bareGroups, n.GroupID)
	}
}

// claim lets members find a new group at the address of one of theirs.
func (m *model) claim() {
	for _, n := range m.nodes {
		for _, o := range m.visible(n, func(o *modelNode) bool {
			return n.isUp && n.IsNew && o.State == Running && o.GroupID != n.GroupID && memberAt(o.Members, n.Address).ID != 0
		}) {
			n.addCaller(o)
			n.IsClaimed, n.isUnused = true, n.isUnused || !n.IsServing
		}
	}
}

// runRaft elects leaders, which add the nodes that ask for it, and replicate to all.
func (m *model) runRaft() {
	for _, n := range m.nodes {
		n.HasLeader = false
	}
	for _, n := range m.nodes {
		if !n.isUp || n.State != Running || n.HasLeader || n.isCopy || n.Pledge.ID != 0 {
			continue
		}
		peers := m.visible(n, func(o *modelNode) bool { return o.isOpen && o.GroupID == n.GroupID && !o.isCopy && o.Pledge.ID == 0 })
		granted, counted := 0, 0
		for _, o := range peers {
			if memberWithID(n.Members, o.NodeID).ID != 0 && o.LogTerm <= n.LogTerm && o.LogIndex <= n.LogIndex {
				if granted++; max(o.LostTerm, n.LostTerm) < n.LogTerm {
					counted++
				}
			}
		}
		if counted > len(n.Members)/2 || granted == len(n.Members) && n.settings.ResumesAfterPowerLoss {
			n.lead(peers)
		}
	}
}

func (n *modelNode) lead(peers []*modelNode) {
	for _, o := range peers {
		if o.State == Empty {
			rest := slices.DeleteFunc(slices.Clone(n.Members), func(old Member) bool { return old.Address == o.Address })
			n.Members, n.IsNew = append(rest, Member{ID: o.NodeID, Address: o.Address}), false
		}
	}
	n.LogTerm, n.LogIndex = n.LogTerm+1, n.LogIndex+1
	for _, o := range peers {
		o.State, o.HasLeader, o.IsServing, o.IsClaimed, o.KnownConfigs = Running, true, true, n.IsClaimed, n.KnownConfigs
		o.Members, o.Predecessors, o.LogTerm, o.LogIndex, o.writes = n.Members, n.Predecessors, n.LogTerm, n.LogIndex, n.writes
	}
}

// checkOneGroup fails if two groups serve, or one that has lost writes without the directive.
func (m *model) checkOneGroup() {
	var group uint64
	for _, n := range m.nodes {
		switch {
		case !n.isUp || !n.isJoinable() || m.isInBareGroup(n):
		case group != 0 && n.GroupID != group:
			m.fail("two groups serve")
		case !m.isCache && n.GroupID == firstGroup && n.writes != allWrites:
			m.fail("%s serves without all writes", n.Address)
		default:
			group = n.GroupID
		}
	}
}
