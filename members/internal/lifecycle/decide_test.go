package lifecycle

import (
	"cmp"
	"strings"
	"testing"
	"time"
)

// A variation changes a situation, in which a is this node, and b and c answer.
type variation struct {
	name   string
	change func(s *Situation, b, c *Answer)
	action Action
	reason string
}

func checkVariations(t *testing.T, base func() *Situation, list []variation) {
	t.Helper()
	for _, v := range list {
		s := base()
		v.change(s, &s.Answers[0], &s.Answers[1])
		d := Decide(s)
		if d.DropsKeys {
			d.Reason += " (drops)"
		}
		if d.Action != v.action || !strings.Contains(d.Reason, v.reason) {
			t.Errorf("%s: action %d, %q; want %d, %q", v.name, d.Action, d.Reason, v.action, v.reason)
		}
	}
}

func threeNodes(self, others Report) *Situation {
	named := func(r Report, name string, id uint64) Report {
		if r.Address, r.RunID = name, name; r.State != Empty {
			r.GroupID, r.NodeID = 7, id
			r.Members = []Member{{ID: 1, Address: "a"}, {ID: 2, Address: "b"}, {ID: 3, Address: "c"}}
		}
		if r.State == Running && r.Backs == "a" {
			r.Pledge = Member{ID: 1, Address: "a"}
		}
		return r
	}
	return &Situation{Self: named(self, "a", 1),
		Answers: []Answer{{Report: named(others, "b", 2), Contact: "b"}, {Report: named(others, "c", 3), Contact: "c"}}}
}

func TestFounding(t *testing.T) {
	checkVariations(t, func() *Situation {
		r := Report{State: Empty, MayFound: true, Backs: "a", Found: []string{"a", "b", "c"}}
		s := threeNodes(r, r)
		s.InitialCluster, s.IsListed = []string{"b", "c"}, true
		return s
	}, []variation{
		{"all agree", func(*Situation, *Answer, *Answer) {}, Found, ""},
		{"one backs another", func(_ *Situation, b, _ *Answer) { b.Backs = "c" }, Wait, "b has not agreed"},
		{"it has just backed another", func(s *Situation, _, _ *Answer) { s.Self.Backs = "b" }, Wait, "a has not agreed"},
		{"other lists", func(_ *Situation, b, _ *Answer) { b.Found = []string{"a", "b", "d"} }, Wait, "b has found a b d"},
		{"one address twice", func(_ *Situation, b, _ *Answer) { b.Address = "a" }, Refuse, "cluster-announce-ip"},
		{"at a node that forms no group", func(_ *Situation, b, _ *Answer) { b.Address, b.Found = "a", nil }, Wait, ""},
		{"a wrong password", func(_ *Situation, b, _ *Answer) { b.State, b.IsRefusal = "", true }, Refuse, "cannot join"},
		{"not listed", func(s *Situation, _, _ *Answer) { s.IsUnlisted = true }, Refuse, "does not name this node"},
		{"too few", func(s *Situation, _, _ *Answer) { s.ExpectedVoters = 7 }, Wait, "only 3 of the 7"},
		{"a silent caller", func(s *Situation, b, _ *Answer) { s.Self.Resumes, b.Callers = true, []string{"d"} }, Wait, "from d"},
		{"found by its answer", func(s *Situation, _, _ *Answer) {
			s.IsListed, s.InitialCluster = false, append(s.InitialCluster, "alias")
			s.Answers = append(s.Answers, Answer{Report: s.Self, Contact: "alias"})
		}, Found, ""},
	})
}

func TestJoiningNodeAfterRecover(t *testing.T) {
	checkVariations(t, func() *Situation {
		s := threeNodes(Report{State: Running, ScanSeed: 5}, Report{})
		s.Self.State = Empty
		s.InitialCluster = []string{"b", "c"}
		s.Answers[0].Report = Report{Address: "b", RunID: "b", State: Running, GroupID: 8, NodeID: 9, ScanSeed: 5,
			Members: []Member{{ID: 9, Address: "b"}}, HasLeader: true, IsServing: true}
		return s
	}, []variation{
		{"its Raft runs", func(*Situation, *Answer, *Answer) {}, Discard, "recovered at b"},
		{"it has no files", func(s *Situation, _, _ *Answer) { s.Self.NodeID = 0 }, Join, "recovered at b"},
		{"it has data", func(s *Situation, _, _ *Answer) { s.Self.State = Running }, Wait, "from c"},
		{"a stranger has the address", func(_ *Situation, b, _ *Answer) { b.ScanSeed = 6 }, Wait, "from c"},
		{"no directive names the survivor", func(s *Situation, _, _ *Answer) { s.InitialCluster = nil }, Wait, "from c"},
		{"its group still has a member", func(_ *Situation, _, c *Answer) { c.State = Running }, Wait, ""},
	})
}

func TestResuming(t *testing.T) {
	learner := func(isPromoting bool) func(*Situation, *Answer, *Answer) {
		return func(s *Situation, _, _ *Answer) {
			s.Self.Members = append(s.Self.Members, Member{ID: 4, Address: "d", IsLearner: true, IsPromoting: isPromoting})
		}
	}
	checkVariations(t, func() *Situation {
		return threeNodes(Report{State: Running, LogTerm: 1, Resumes: true, Backs: "a"}, Report{State: Empty, Resumes: true, Backs: "a"})
	}, []variation{
		{"all agree", func(*Situation, *Answer, *Answer) {}, Resume, "(drops)"},
		{"one has not opted in", func(_ *Situation, _, c *Answer) { c.Resumes = false }, Wait, "c lacks resume-after-data-loss"},
		{"one refuses it", func(_ *Situation, _, c *Answer) { c.State, c.Err = "", "NOAUTH" }, Wait, "masterauth"},
		{"a silent learner", learner(false), Resume, ""},
		{"which may be a voter", learner(true), Wait, "from d"},
		{"a silent contact", func(s *Situation, _, _ *Answer) { s.Join = []string{"d"} }, Wait, "from d"},
		{"which was removed", func(s *Situation, _, _ *Answer) {
			s.Join, s.Self.Former = []string{"d"}, []Member{{ID: 4, Address: "d"}}
		}, Resume, ""},
		{"a copy whose original is silent", func(s *Situation, _, _ *Answer) { s.Self.Address = "z" }, Wait, "from a"},
		{"a copy, as a member says", func(s *Situation, _, _ *Answer) { s.IsDuplicate = true }, RefuseCopy, ""},
		{"a stranger", func(_ *Situation, b, _ *Answer) {
			b.State, b.GroupID, b.HasLeader, b.IsServing = Running, 8, true, true
		}, Wait, "another group"},
	})
}

// TestWhichResumesDropKeys: c has lost its disk, and a has the longest log, which ends in term 5.
func TestWhichResumesDropKeys(t *testing.T) {
	for name, test := range map[string]struct {
		a, b  Report
		drops bool
	}{
		"b has lost power":                   {Report{}, Report{LostTerm: 5}, true},
		"while a was the leader":             {Report{LedTerm: 5}, Report{LostTerm: 5}, false},
		"after a was the leader":             {Report{LedTerm: 4}, Report{LostTerm: 5}, true},
		"a has lost power, and b has led":    {Report{LostTerm: 5}, Report{LedTerm: 5}, false},
		"an earlier loss is not made up for": {Report{LedTerm: 5}, Report{LostTerm: 5, HasStaleKeys: true}, true},
		"a has led, and b has lost its disk": {Report{LedTerm: 5}, Report{State: Empty}, true},
	} {
		for _, r := range []*Report{&test.a, &test.b} {
			r.State, r.LogTerm, r.Resumes, r.Backs = cmp.Or(r.State, Running), 5, true, "a"
		}
		s := threeNodes(test.a, test.b)
		s.Answers[1].Report = Report{Address: "c", RunID: "c", State: Empty, Resumes: true, Backs: "a"}
		if d := Decide(s); d.Action != Resume || d.DropsKeys != test.drops {
			t.Errorf("%s: %+v", name, d)
		}
	}
}

func TestOldPowerLossDropsNoKeys(t *testing.T) {
	s := threeNodes(Report{State: Running, LogTerm: 5, LostTerm: 2, Resumes: true, Backs: "a"},
		Report{State: Empty, Resumes: true, Backs: "a"})
	s.Self.Members, s.Answers = s.Self.Members[:2], s.Answers[:1]
	if d := Decide(s); d.Action != Resume || d.DropsKeys {
		t.Errorf("one of two voters has lost its disk: %+v", d)
	}
}

func TestGivingWayToAnotherGroup(t *testing.T) {
	resumed := func(index uint64) func(*Situation, *Answer, *Answer) {
		return func(_ *Situation, b, _ *Answer) { b.Predecessors, b.Inherited = []uint64{7}, []LogEnd{{7, 2, index}} }
	}
	checkVariations(t, func() *Situation {
		s := threeNodes(Report{State: Running, LogTerm: 2, LogIndex: 9, Resumes: true, ConfigHash: "mine"},
			Report{State: Running, HasLeader: true, IsServing: true, Resumes: true, KnownConfigs: []string{"mine"}})
		s.Answers[0].GroupID, s.Answers[0].NodeID, s.Answers[1].GroupID, s.Answers[1].NodeID = 8, 4, 8, 5
		return s
	}, []variation{
		{"which began empty", func(*Situation, *Answer, *Answer) {}, SetAside, ""},
		{"which has resumed with all its entries", resumed(9), Discard, ""},
		{"or without the last", resumed(8), SetAside, ""},
		{"or with a longer log of another group", func(_ *Situation, b, _ *Answer) {
			b.Predecessors, b.Inherited = []uint64{6, 7}, []LogEnd{{6, 3, 20}, {7, 2, 8}}
		}, SetAside, ""},
		{"or does not say", func(_ *Situation, b, _ *Answer) { b.Predecessors = []uint64{7} }, SetAside, ""},
		{"from which its own has resumed", func(s *Situation, _, _ *Answer) { s.Self.Predecessors = []uint64{8} }, Wait, "FOREIGN"},
		{"a neighbor at an address in join", func(s *Situation, _, _ *Answer) {
			s.Join, s.Self.ConfigHash, s.Answers[0].Members = []string{"b"}, "unknown", []Member{{ID: 4, Address: "b"}}
		}, Wait, "FOREIGN"},
		{"after it has resumed alone", func(s *Situation, _, _ *Answer) {
			s.Self.HasLeader, s.Self.Members, s.Self.Predecessors = true, s.Self.Members[:1], []uint64{6}
		}, SetAside, ""},
		{"but not to the group that it has resumed from", func(s *Situation, _, _ *Answer) {
			s.Self.HasLeader, s.Self.Members, s.Self.Predecessors = true, s.Self.Members[:1], []uint64{8}
		}, Run, ""},
		{"but not after redoubt recover", func(s *Situation, _, _ *Answer) {
			s.Self.HasLeader, s.Self.Members = true, s.Self.Members[:1]
		}, Run, ""},
		{"which claims a new node", func(s *Situation, _, _ *Answer) { s.Self.IsClaimed = true }, SetAside, ""},
		{"or a stranger", func(s *Situation, _, _ *Answer) { s.Self.IsClaimed, s.Self.ConfigHash = true, "unknown" }, Run, ""},
	})
}

func TestRepairing(t *testing.T) {
	checkVariations(t, func() *Situation {
		s := threeNodes(Report{State: Damaged}, Report{State: Running, HasLeader: true, IsServing: true})
		s.FileGroupID, s.Answers[1].Report = 7, Report{}
		return s
	}, []variation{
		{"its own group", func(*Situation, *Answer, *Answer) {}, Repair, "c may be first"},
		{"a wrong identity", func(s *Situation, _, _ *Answer) { s.Self.GroupID, s.Self.NodeID = 9, 9 }, Repair, ""},
		{"no MEMBERS", func(s *Situation, _, _ *Answer) { s.FileGroupID, s.Self.Members = 0, nil }, Repair, ""},
		{"a new group", func(_ *Situation, b, _ *Answer) { b.GroupID = 8 }, Wait, "another group"},
		{"no quorum", func(_ *Situation, b, _ *Answer) { b.HasLeader = false }, Wait, "no leader"},
		{"removed", func(_ *Situation, b, _ *Answer) { b.Members = nil }, Wait, "does not list this node"},
		{"removed, by hand", func(s *Situation, b, _ *Answer) { b.Members, s.IsManualRepair = nil, true }, Repair, ""},
		{"a copy", func(_ *Situation, b, _ *Answer) { b.Reachable = []uint64{1} }, Wait, "has answered"},
		{"another is corrupt", func(_ *Situation, b, _ *Answer) { b.Corrupt = []uint64{2} }, Wait, "b has the alarm CORRUPT"},
		{"too soon", func(s *Situation, _, _ *Answer) { s.RecentRepair = "soon" }, Wait, "soon"},
		{"another copies", func(_ *Situation, _, c *Answer) { c.State, c.GroupID, c.NodeID = Empty, 7, 4 }, Wait, "c is first"},
	})
}

func TestReturningAfterRemoval(t *testing.T) {
	checkVariations(t, func() *Situation {
		s := threeNodes(Report{State: Removed}, Report{State: Running, HasLeader: true, IsServing: true})
		s.AutoRepair, s.ReplacesLostVoters = true, true
		s.Answers[0].Members, s.Answers[0].Former = nil, []Member{{ID: 1, Address: "a", WasReplaced: true}}
		return s
	}, []variation{
		{"replaced", func(*Situation, *Answer, *Answer) {}, Discard, ""},
		{"without auto-repair", func(s *Situation, _, _ *Answer) { s.AutoRepair = false }, Discard, ""},
		{"before its group", func(s *Situation, _, _ *Answer) { s.AutoRepair, s.Answers = false, nil }, Wait, "no leader"},
		{"without both", func(s *Situation, _, _ *Answer) { s.AutoRepair, s.ReplacesLostVoters = false, false }, Refuse, ""},
		{"removed by hand", func(_ *Situation, b, _ *Answer) { b.Former[0].WasReplaced = false }, Refuse, ""},
		{"not recorded", func(_ *Situation, b, _ *Answer) { b.Former = nil }, Refuse, ""},
		{"a copy", func(s *Situation, _, _ *Answer) { s.Self.Address = "z" }, Refuse, ""},
	})
}

func TestReplacement(t *testing.T) {
	const limit, asked = time.Minute, time.Second
	kinds := map[rune]Peer{
		'+': {IsServing: true}, 'd': {IsStopping: true}, 'o': {IsStopping: true, ExitsUnasked: true}, 'k': {ConfirmedAgo: asked},
		'q': {IsStopping: true, Request: Leave, RequestAge: asked},
		's': {SilentFor: AbsentAfter - 1}, 'S': {SilentFor: AbsentAfter}, 'L': {SilentFor: limit},
		'x': {SilentFor: stoppedAfter, HasExited: true},
		'b': {LagsFor: AbsentAfter}, 'B': {LagsFor: limit},
		'n': {IsLearner: true, Request: Promote, RequestAge: asked}, 'c': {IsLearner: true, Request: Copying, SilentFor: limit},
		'N': {IsLearner: true, Request: Promote, RequestAge: asked, SilentFor: stoppedAfter},
		'C': {IsLearner: true, Request: Copying, SilentFor: limit, HelloAge: limit},
		'l': {IsLearner: true, SilentFor: limit, HelloAge: limit},
	}
	for _, test := range []struct {
		expected, last int
		// Voters serve (+), drain, are old and drain, were just killed, ask to quit, are silent,
		// Lost, have exited or are behind. Learners are new, copy, or are for good. A capital
		// letter says that the trouble has lasted.
		members string
		size    int
		change  int // the position, from 1, of a member to promote; negative to remove it
	}{
		{0, 3, "++L", 3, 0}, {0, 3, "++S+", 3, -3}, {0, 3, "++s+", 3, 0}, {0, 3, "+++x", 3, -4}, {0, 3, "+++d", 3, 0},
		{0, 3, "++SL+", 3, -4},
		{0, 3, "+++b", 3, 0}, {0, 3, "+++B", 3, -4}, {4, 3, "+++L", 4, 0}, {3, 5, "+++x", 3, -4}, {0, 3, "++Ls", 3, 0},
		{0, 3, "+++n", 3, 4}, {0, 3, "++dn", 3, 4}, {0, 3, "++on", 3, 0}, {0, 3, "++kn", 3, 0}, {0, 3, "++sn", 3, 0}, {0, 3, "++Sn", 3, -3},
		{0, 3, "++bn", 3, -3}, {0, 3, "++SN", 3, 0}, {0, 3, "++Sc", 3, 0}, {0, 0, "+n", 3, 2}, {5, 5, "++++Sn", 5, -5},
		{5, 5, "+++Sn", 5, 5}, {5, 5, "+++SLn", 5, -5},
		{0, 3, "++q", 3, 0}, {0, 3, "+++q", 3, -4}, {3, 3, "qqq+++", 3, -1}, {3, 3, "++kkq", 3, 0},
		{0, 3, "+++C", 3, -4}, {0, 3, "+++l", 3, 0},
		{0, 0, "+++L", 3, -4}, {0, 3, "++++", 3, 0}, {0, 3, "+++++", 5, 0}, {0, 5, "++++L", 5, 0}, {0, 5, "++++", 5, 0},
		{0, 5, "+++", 3, 0},
		{0, 5, "+++SL", 5, 0}, {0, 5, "+++LL", 5, 0}, {0, 5, "+++S", 5, 0}, {0, 5, "+++L", 3, -4},
		{0, 5, "ddd+++", 3, 0}, {0, 5, "dd++++", 5, 0}, {0, 5, "dd+++", 5, 0}, {0, 5, "ddd++", 5, 0}, {0, 5, "dddddd", 5, 0},
		{0, 5, "dds+++", 5, 0}, {0, 5, "ddd++s", 5, 0}, {0, 5, "dd++ss", 5, 0},
	} {
		var members []Peer
		for i, kind := range test.members {
			members = append(members, kinds[kind])
			members[i].ID = uint64(i + 1)
		}
		r := Replacement{LostAfter: limit, ExpectedVoters: test.expected}
		size := r.Size(test.last, members)
		next := r.Next(size, members)
		if size != test.size || int(next.ID) != max(test.change, -test.change) || next.IsPromotion != (test.change > 0) {
			t.Errorf("%+v: size %d, %+v", test, size, next)
		}
	}
}
