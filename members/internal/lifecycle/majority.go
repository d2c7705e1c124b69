package lifecycle

import (
	"cmp"
	"slices"
	"time"
)

// A cache resumes without silent voters if a majority runs with its files, and can elect no leader.
// The silent ones may be running beyond a partition. They are no quorum, but they would be one
// together with a member of that majority: in the old group, or in a second new one.
//
// So a member pledges itself before it backs a survivor. It cuts its Raft off from the group, also
// after a restart, and backs no other node until that survivor has shown that it has not resumed:
//
//	pledge  ->  back  ->  join the new group
//	             |
//	             +->  stop backing  ->  see that the survivor does not back itself  ->  release
//
// A survivor backs itself from before it asks for the answers on which it resumes. So if it does
// not when this member has stopped backing it, any later answers show that.
//
// Members also pledge when all voters answer. Otherwise they could resume again, as a majority, if
// the first survivor were cut off.

const (
	// absentAfter is how long a group waits for silent voters, which may have writes that the
	// others lack. It outlasts a restart, and leaves most of the promised 30 s for the resume.
	absentAfter = 10 * time.Second
	// absentAfterTimeouts raises it for members that are far apart, in election timeouts.
	absentAfterTimeouts = 3
	// loadingWaitMax is how long it waits for a voter that runs and opens its files. That ends by
	// itself, unless a disk hangs.
	loadingWaitMax = 5 * time.Minute
)

// VoterRecord is a replica.VoterRecord.
type VoterRecord struct {
	Term  uint64     `json:"term"`
	Index uint64     `json:"index"`
	Sets  [][]uint64 `json:"sets"`
}

// latestVoters returns the record of the most complete log that any survivor has had. A majority
// of its sets includes a member of each quorum that could commit the next change. So no such change
// is committed: that member would have a later record.
func latestVoters(survivors []*Report) VoterRecord {
	return slices.MaxFunc(survivors, func(r, other *Report) int {
		a := r.Voters
		b := other.Voters
		return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index), cmp.Compare(len(b.Sets), len(a.Sets)))
	}).Voters
}

func (v VoterRecord) hasMajority(nodes []*Report) bool {
	return len(v.Sets) > 0 && !slices.ContainsFunc(v.Sets, func(set []uint64) bool {
		absent := slices.DeleteFunc(slices.Clone(set), func(id uint64) bool {
			return slices.ContainsFunc(nodes, func(r *Report) bool { return r.NodeID == id })
		})
		return len(set)-len(absent) <= len(set)/2
	})
}

// isKnownTo reports whether a survivor's members have these voters, and no others.
func (v VoterRecord) isKnownTo(r *Report) bool {
	var voters []uint64
	for _, m := range r.Members {
		if !m.IsLearner {
			voters = append(voters, m.ID)
		}
	}
	slices.Sort(voters)
	return len(v.Sets) == 1 && slices.Equal(v.Sets[0], voters)
}

// obstacle says why a survivor cannot take part in a resume without all voters, or returns "".
func (r *Report) obstacle() string {
	switch {
	case !r.Resumes:
		return "lacks resume-after-data-loss"
	case !r.KnowsPledges:
		return "runs a release before 0.15.0"
	case len(r.Voters.Sets) == 0:
		return "has lost its log without a record of the voters"
	case memberWithID(r.Members, r.NodeID).Address != r.Address:
		return "has a new address, and may be a copy"
	}
	return ""
}

func ableSurvivors(survivors []*Report) []*Report {
	return slices.DeleteFunc(slices.Clone(survivors), func(r *Report) bool { return r.obstacle() != "" })
}

// acceptsLossOf reports whether this node's directives let it give up what the survivors have lost.
func (s *Situation) acceptsLossOf(survivors []*Report) bool {
	return s.Self.Resumes && (s.ResumesAfterPowerLoss || slices.ContainsFunc(survivors, func(r *Report) bool { return r.SavedIndex > 0 }))
}

func (s *Situation) absenceLimit() time.Duration {
	return max(absentAfter, absentAfterTimeouts*s.ElectionTimeout)
}

// loadingVoters returns the addresses of the voters that will soon report what they have.
func (s *Situation) loadingVoters(survivors []*Report) (addresses []string) {
	_, lost := s.votersOf(bestSurvivor(survivors))
	for _, a := range s.Answers {
		if a.Err == DataLoadingError && a.LoadingFor < loadingWaitMax && slices.Contains(lost, a.Contact) {
			addresses = append(addresses, a.Contact)
		}
	}
	return addresses
}

// mayResumeAsMajority reports whether the survivors need neither Raft nor any other node.
func (s *Situation) mayResumeAsMajority(survivors []*Report) bool {
	if s.Self.State != Running || s.Self.obstacle() != "" || !s.acceptsLossOf(survivors) || len(s.loadingVoters(survivors)) > 0 {
		return false
	}
	mayGetLeader := func(r *Report) bool { return r.State == Starting || r.HasLeader || s.canBeElected(r) }
	return !slices.ContainsFunc(survivors, mayGetLeader) && bestSurvivor(survivors).obstacle() == "" &&
		latestVoters(survivors).hasMajority(ableSurvivors(survivors))
}

// decideAsMajority is for a node that would otherwise wait for voters that are gone.
func (s *Situation) decideAsMajority(survivors []*Report, otherwise Decision) Decision {
	if otherwise.Action != Wait || !s.mayResumeAsMajority(survivors) || s.LeaderlessFor < s.absenceLimit() {
		return otherwise
	}
	best := bestSurvivor(survivors)
	record := latestVoters(survivors)
	voters, lost := s.votersOf(best)
	d := decision(Resume, "only a majority of the voters runs, too few have all their data, and %s has the most recent", best.Address)
	d.After = resumeAfter + s.ElectionTimeout // the leases of a silent leader end
	d.DropsKeys = mayLackWrites(best, voters, len(lost)) || !record.isKnownTo(best) ||
		slices.ContainsFunc(survivors, func(r *Report) bool { return r.HasStaleKeys })
	backers := slices.DeleteFunc(ableSurvivors(survivors), func(r *Report) bool {
		return r.Backs != best.RunID || r.Pledge.ID != best.NodeID
	})
	if best == &s.Self && !(slices.Contains(backers, best) && record.hasMajority(backers)) {
		d = decision(Wait, "%s, but a majority has not agreed to a new group yet", d.Reason)
	}
	return s.pledge(best, s.back(best, nil, d))
}

// pledge makes a decision that backs a survivor depend on a pledge. The report that first shows the
// backing is made after the isolation, so it has all entries that this node has acknowledged.
func (s *Situation) pledge(chosen *Report, d Decision) Decision {
	if s.Self.State != Running || len(s.Self.Members) <= 1 {
		return d
	}
	d.Pledge = Member{ID: chosen.NodeID, Address: chosen.Address}
	if d.Pledge.ID != s.Self.Pledge.ID {
		d.Action = Wait
		d.Backs = ""
	}
	return d
}

// honorPledge changes a decision that would break this node's pledge. Leaving breaks none.
func (s *Situation) honorPledge(d Decision) Decision {
	pledge := s.Self.Pledge
	if pledge.ID == 0 || pledge.ID == d.Pledge.ID || s.isReleased() {
		return d
	}
	if d.Action == Wait || d.Action == Resume {
		d = decision(Wait, "it has agreed that %s resumes the group, and waits for the result", pledge.Address)
		if a := s.find(func(a *Answer) bool { return a.isJoinable() && s.isOwnGroup(a.GroupID) }); a != nil {
			d = s.enter(a, "its group works, and "+pledge.Address+", which it has agreed to follow, does not answer")
			d.After = s.absenceLimit()
		}
	}
	d.Pledge = pledge
	d.Backs = ""
	return d
}

// isReleased reports whether the survivor of this node's pledge has not resumed, and cannot count
// on this node any more. One that has lost its disk may have resumed before, but then a voter that
// has followed it would be among the answers.
func (s *Situation) isReleased() bool {
	pledge := s.Self.Pledge
	if s.Self.State != Running || pledge.ID != s.Self.NodeID && s.Self.Backs != "" {
		return false
	}
	if pledge.ID == s.Self.NodeID || s.find(func(a *Answer) bool {
		return s.isOwnGroup(a.GroupID) && a.NodeID == pledge.ID && (a.State == Running || a.HasLeader) && a.Backs != a.RunID
	}) != nil {
		return true
	}
	r := s.at(pledge.Address)
	if r == nil || !r.LacksData() && !(s.isOwnGroup(r.GroupID) && r.NodeID != pledge.ID) {
		return false
	}
	survivors := s.survivors()
	nodes, silent := s.participants(survivors)
	return len(silent) == 0 && !slices.ContainsFunc(nodes, func(r *Report) bool { return r.hasData() && !slices.Contains(survivors, r) })
}
