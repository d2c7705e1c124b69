package lifecycle

import (
	"strings"
	"testing"
	"time"
)

// stoppedCache is in memory. a has its keys and has not led, b has restarted, and c is silent.
func stoppedCache() *Situation {
	r := Report{State: Running, LogTerm: 2, LogIndex: 9, Resumes: true, IsInMemory: true, KnowsPledges: true,
		Voters: VoterRecord{Term: 2, Index: 9, Sets: [][]uint64{{1, 2, 3}}}}
	s := threeNodes(r, r)
	s.ResumesAfterPowerLoss = true
	restart(&s.Answers[0].Report)
	s.Answers[1].Report = Report{}
	return s
}

func restart(r *Report) {
	r.LostTerm = r.LogTerm
	r.SavedIndex = 1
	r.LogTerm = 0
	r.LogIndex = 0
}

// withSurvivorOfLastRelease puts this member on disk, where it has lost power. b has its keys in
// memory, and runs release 0.14.0.
func withSurvivorOfLastRelease(s *Situation, b *Answer) {
	s.Self.IsInMemory = false
	s.Self.LostTerm = s.Self.LogTerm
	b.Report = Report{Address: "b", RunID: "b", State: Running, GroupID: 7, NodeID: 2, Members: b.Members, LogTerm: 2, LogIndex: 9,
		Resumes: true, IsInMemory: true}
}

func TestAdviceNamesWhatIsLost(t *testing.T) {
	for _, test := range []struct {
		name         string
		change       func(s *Situation, b, c *Answer)
		want, refuse string
	}{
		{"a majority runs", func(*Situation, *Answer, *Answer) {}, "evicted are then dropped", "ALL"},
		{"and has no keys", func(s *Situation, _, _ *Answer) { restart(&s.Self) }, "ALL keys are then lost", "other keys"},
		{"a follower is left", func(_ *Situation, b, _ *Answer) { b.Report = Report{} }, "evicted are then dropped", "by itself"},
		{"the leader is left", func(s *Situation, b, _ *Answer) {
			s.Self.LedTerm = s.Self.LogTerm
			b.Report = Report{}
		}, "Start b or c", "dropped"},
		{"the survivor runs 0.14.0", func(s *Situation, b, _ *Answer) {
			b.Report = Report{Address: "b", RunID: "b", State: Running, GroupID: 7, NodeID: 2, Members: b.Members, LogTerm: 2, LogIndex: 9,
				Resumes: true, IsInMemory: true}
			restart(&s.Self)
		}, "redoubt backup --stale at b, since stopping that member deletes ALL its keys", "--rdb"},
		{"this member is on disk, and behind one of 0.14.0", func(s *Situation, b, _ *Answer) {
			withSurvivorOfLastRelease(s, b)
			b.LogIndex++
		}, "redoubt backup --stale at b, since stopping that member deletes ALL its keys", "newest data"},
		{"or has the same log", func(s *Situation, b, _ *Answer) { withSurvivorOfLastRelease(s, b) },
			"run redoubt recover on a, which", "newest data"},
		{"and the survivor lacks a directive", func(s *Situation, b, c *Answer) {
			withSurvivorOfLastRelease(s, b)
			b.Resumes = false
			c.Report = Report{Address: "c", RunID: "c", State: Empty, Resumes: true}
		}, "Use CONFIG SET at b, since a restart of a member in memory deletes ALL its keys", "redoubt recover"},
		{"an empty node lacks a directive", func(_ *Situation, _, c *Answer) { c.Report = Report{Address: "c", RunID: "c", State: Empty} },
			"edit the configuration and restart at c", "Use CONFIG SET"},
		{"the group has resumed, and this member has moved", func(s *Situation, b, _ *Answer) {
			s.Self.Address = "moved"
			b.Report = Report{Address: "b", RunID: "b", State: Running, GroupID: 8, NodeID: 4, Predecessors: []uint64{7}, Resumes: true,
				HasLeader: true, IsServing: true}
		}, "to join, start with an empty directory", "redoubt recover"},
		{"a recovery must leave no second group", func(_ *Situation, b, _ *Answer) { b.Report = Report{} },
			"All other members must then get empty directories", "by itself"},
		{"a voter is loading", func(_ *Situation, _, c *Answer) { c.Err = DataLoadingError },
			"c (it is loading its data). Wait for c", "Start"},
	} {
		s := stoppedCache()
		test.change(s, &s.Answers[0], &s.Answers[1])
		d := Decide(s)
		got := d.Reason + ". " + Advise(s, d)
		if !strings.Contains(got, test.want) || strings.Contains(got, test.refuse) {
			t.Errorf("%s: %q; want %q, and no %q", test.name, got, test.want, test.refuse)
		}
	}
}

func TestMajorityWaitsForLoadingVoter(t *testing.T) {
	checkVariations(t, func() *Situation {
		s := stoppedCache()
		s.LeaderlessFor = time.Hour
		for _, r := range s.reports() {
			r.Backs = "a"
			r.Pledge = Member{ID: 1, Address: "a"}
		}
		return s
	}, []variation{
		{"it is silent", func(*Situation, *Answer, *Answer) {}, Resume, "(drops)"},
		{"it is loading", func(_ *Situation, _, c *Answer) { c.Err = DataLoadingError }, Wait, "loading its data"},
		{"its disk hangs", func(_ *Situation, _, c *Answer) {
			c.Err = DataLoadingError
			c.LoadingFor = loadingWaitMax
		}, Resume, ""},
		{"a stranger is loading", func(s *Situation, _, _ *Answer) {
			s.Answers = append(s.Answers, Answer{Contact: "d", Err: DataLoadingError})
		}, Resume, ""},
	})
}
