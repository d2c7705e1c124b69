package lifecycle

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// TestLocalMemberDecisions enumerates what a local member may find at the three addresses in join.
func TestLocalMemberDecisions(t *testing.T) {
	const own, self = 1, 9
	leader := func(r Report, locals ...uint64) Answer {
		r.State, r.HasLeader, r.IsServing = Running, true, true
		return Answer{Report: r, IsLeader: true, AdmitsLocals: true, Locals: locals}
	}
	follower, old := leader(Report{GroupID: own}), leader(Report{GroupID: own})
	follower.IsLeader, old.AdmitsLocals = false, false
	answers := map[string]Answer{
		"silent": {}, "empty": {Report: Report{State: Empty}}, "leaderless": {Report: Report{State: Running, GroupID: own}},
		"follower": follower, "old": old, "lists": leader(Report{GroupID: own}, self), "removed": leader(Report{GroupID: own}),
		"resumed": leader(Report{GroupID: 2, Predecessors: []uint64{own}, Resumes: true}),
		"cache":   leader(Report{GroupID: 3, Resumes: true}), "store": leader(Report{GroupID: 4}),
	}
	kinds := slices.Sorted(maps.Keys(answers))
	for n := range 1000 * 8 {
		found := []string{kinds[n%10], kinds[n/10%10], kinds[n/100%10]}
		isCache, isClosed, hasMoved := n/1000&1 != 0, n/1000&2 != 0, n/1000&6 == 6
		s := Situation{Settings: Settings{Join: []string{"a", "b", "c"}}, Self: Report{IsLocal: true, State: Running, RunID: "self",
			Address: "here", GroupID: own, NodeID: self, Resumes: isCache, Members: []Member{{ID: self, Address: "here"}}}}
		s.JoinStatus = JoinConfirmed
		if isClosed {
			s.Self.State = Closed
		}
		if hasMoved {
			s.Self.Address = "there"
		}
		counts := map[string]int{}
		for i, kind := range found {
			s.Answers = append(s.Answers, answers[kind])
			s.Answers[i].Contact = s.Join[i]
			counts[kind]++
		}
		mayDiscardFor := map[string]bool{"removed": true, "resumed": true, "lists": hasMoved,
			"cache": isCache && counts["cache"] > 1 && (hasMoved || counts["leaderless"] == 0)}
		d, problem := Decide(&s), ""
		switch {
		case d.Action != Run && d.Action != Wait && d.Action != Discard:
			problem = "it exits, or begins a group"
		case d.Action == Discard && !mayDiscardFor[found[slices.Index(s.Join, d.Via)]]:
			problem = "it deletes a copy that may be needed"
		case d.Action != Discard && mayDiscardFor[found[0]] && counts[found[0]]+counts["silent"] == 3:
			problem = "it does not come back"
		case isClosed && d.Action != Discard && (d.Action == Run) == hasMoved:
			problem = "only a directory that has not moved must use its ID"
		case !isClosed && counts["old"] == 3 && !strings.Contains(d.Reason, "0.11.0"):
			problem = "it does not say why it waits"
		}
		if problem != "" {
			t.Fatalf("%+v finds %v, and decides %+v: %s", s.Self, found, d, problem)
		}
	}
}

// The voters have moved from a and b to c, and a stranger has got their old addresses.
func TestCorrectedJoinLeadsToNoStranger(t *testing.T) {
	leader := func(contact string, group uint64) Answer {
		r := Report{State: Running, HasLeader: true, IsServing: true, Resumes: true, GroupID: group, Address: contact}
		return Answer{Report: r, Contact: contact, IsLeader: true, AdmitsLocals: true, Locals: []uint64{9}}
	}
	for _, settings := range []Settings{{Join: []string{"a", "b", "c"}}, {Join: []string{"c"}, InitialCluster: []string{"a", "b"}}} {
		for _, own := range []Answer{leader("c", 1), {Contact: "c"}} {
			s := Situation{Settings: settings, JoinStatus: JoinEdited}
			s.Answers = []Answer{leader("a", 2), leader("b", 2), own, leader("d", 1)}
			s.Self = Report{IsLocal: true, State: Closed, RunID: "self", Address: "here", GroupID: 1, NodeID: 9, Resumes: true,
				Members: []Member{{ID: 9, Address: "here"}, {ID: 1, Address: "c"}, {ID: 2, Address: "d"}}}
			if d := Decide(&s); d.Action != Run {
				t.Errorf("with %+v and the state %q at c, it decides %+v", settings, own.State, d)
			}
		}
	}
}
