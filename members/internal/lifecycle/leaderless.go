package lifecycle

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

const (
	// resumeAfter lets Raft messages arrive that were sent before the reports were made.
	resumeAfter = 500 * time.Millisecond
	// foundAfter lets members call that initial-cluster does not name. They try every 200 ms.
	foundAfter = time.Second

	joinAdvice = "if its group runs at other addresses now, restart this node with those in join"
)

// decideWithoutLeader is for a node that finds no leader of its group, or no group.
func (s *Situation) decideWithoutLeader() Decision {
	survivors := s.survivors()
	nodes, silent := s.participants(survivors)
	if len(silent) > 0 {
		d := decision(Wait, "it finds no leader, and has no answer from %s", strings.Join(silent, ", "))
		if s.Self.State == Empty {
			d.Reason += "; start the nodes that do not run yet; " + joinAdvice +
				"; if no node has data and the addresses have changed, correct initial-cluster on all nodes"
		}
		return s.decideAsMajority(survivors, d)
	}
	for _, r := range survivors {
		switch {
		case r.State == Starting || r.HasLeader:
			return decision(Wait, "%s has data, and does not serve yet", r.Address)
		case s.canBeElected(r):
			return decision(Wait, "a quorum has its data, and has not elected a leader yet")
		}
	}
	for _, r := range nodes {
		if r.hasData() && !slices.Contains(survivors, r) {
			return s.decideAsMajority(survivors, s.decideAboutOtherGroup(r))
		}
	}
	if i := slices.IndexFunc(nodes, func(r *Report) bool { return !r.Resumes }); i >= 0 &&
		slices.ContainsFunc(nodes, func(r *Report) bool { return r.State != Empty }) {
		d := decision(Wait, "too few voters have all their data, and %s lacks resume-after-data-loss", nodes[i].Address)
		if !slices.ContainsFunc(survivors, func(r *Report) bool { return r.IsInMemory }) { // it would lose their keys
			d.Reason += ": see redoubt recover"
		}
		return d
	}
	if len(survivors) == 0 {
		return s.decideFounding(nodes)
	}
	return s.decideResuming(nodes, bestSurvivor(survivors))
}

// bestSurvivor returns the survivor with the latest log, unless that lacks a change of users or
// settings which another has saved.
func bestSurvivor(survivors []*Report) *Report {
	best := slices.MaxFunc(survivors, func(a, b *Report) int { return cmp.Or(compareLogs(a, b), cmp.Compare(b.Address, a.Address)) })
	saved := slices.MaxFunc(survivors, func(a, b *Report) int {
		return cmp.Or(cmp.Compare(a.SavedIndex, b.SavedIndex), cmp.Compare(votesOf(a), votesOf(b)), cmp.Compare(b.Address, a.Address))
	})
	mayBeReplaced := saved.LostTerm > best.LogTerm // by a later leader, with other entries at the same indexes
	if saved.SavedIndex > best.LogIndex || mayBeReplaced && saved.SavedIndex > best.LogIndex-best.UncommittedEntries {
		return saved
	}
	return best
}

// votesOf returns 0 for a learner, which a resume would turn into a voter, and otherwise 1.
func votesOf(r *Report) int {
	if memberWithID(r.Members, r.NodeID).IsLearner {
		return 0
	}
	return 1
}

// survivors returns the nodes with data of this node's group. If there are none, a node without
// data takes those of a group that it points to, and that has no leader.
func (s *Situation) survivors() []*Report {
	with := func(matches func(*Report) bool) []*Report {
		return slices.DeleteFunc(s.reports(), func(r *Report) bool { return !r.hasData() || !matches(r) })
	}
	if own := with(func(r *Report) bool { return s.isOwnGroup(r.GroupID) }); len(own) > 0 {
		return own
	}
	if others := with(func(r *Report) bool { return !r.HasLeader && s.pointsTo(r.GroupID) }); len(others) > 0 {
		return with(func(r *Report) bool { return r.GroupID == others[0].GroupID })
	}
	return nil
}

// participants returns the nodes that must agree to a new group, and describes those of them that
// are silent. Learners and former members need not answer, unless they have shown that they run.
func (s *Situation) participants(survivors []*Report) (nodes []*Report, silent []string) {
	members := s.locateMembers()
	required := addressesOf(members)
	// A configuration older than a survivor's data names no voter that the survivor does not
	// know. It may well name a machine that is gone, or a load balancer that leads nowhere yet.
	if !slices.ContainsFunc(survivors, s.isRecognizedBy) {
		required = slices.Concat(required, s.Join, s.InitialCluster)
	}
	required = slices.DeleteFunc(required, func(address string) bool {
		return slices.ContainsFunc(s.reports(), func(r *Report) bool {
			m := memberAt(r.Members, address)
			return r.hasData() && !s.isNeighbor(r) && (m.IsLearner && !m.IsPromoting || m.ID == 0 && memberAt(r.Former, address).ID != 0)
		})
	})
	hasLatestLog := s.Self.hasData() && !slices.ContainsFunc(survivors, func(r *Report) bool { return compareLogs(r, &s.Self) > 0 })
	for _, m := range members {
		if hasLatestLog && (!m.IsLearner || m.IsPromoting) {
			required = append(required, m.Address)
		}
	}
	callers := slices.DeleteFunc(s.callers(), func(address string) bool { return s.isNeighbor(s.at(address)) })
	required = append(append(required, s.Self.Address, cmp.Or(s.oldAddress(), s.Self.Address)), callers...)
	slices.Sort(required)
	nodes = slices.Clone(survivors)
	for _, address := range slices.Compact(required) {
		if r := s.at(address); r != nil {
			nodes = append(nodes, r)
		} else if i := slices.IndexFunc(s.Answers, func(a Answer) bool { return a.Contact == address }); i >= 0 {
			silent = append(silent, address+" ("+describeError(s.Answers[i].Err)+")")
		} else {
			silent = append(silent, cmp.Or(address, "a member whose address is unknown"))
		}
	}
	return nodes, silent
}

// locateMembers returns this node's members, with the contacts of those that have restarted in
// memory at another address. Without a leader, the log cannot record that.
func (s *Situation) locateMembers() []Member {
	members := slices.Clone(s.Self.Members)
	for i, m := range members {
		moved := s.find(func(a *Answer) bool {
			return a.IsKeyless() && a.GroupID == s.Self.GroupID && a.NodeID == m.ID && memberWithID(a.Members, m.ID).Address == a.Address
		})
		if moved != nil && m.ID != s.Self.NodeID {
			members[i].Address = moved.Contact
		}
	}
	return members
}

func compareLogs(a, b *Report) int {
	return cmp.Or(cmp.Compare(a.LogTerm, b.LogTerm), cmp.Compare(a.LogIndex, b.LogIndex))
}

// votersOf returns those of a survivor's voters that can still vote, and the addresses of the rest.
func (s *Situation) votersOf(survivor *Report) (remaining []*Report, lost []string) {
	all := s.reports()
	for _, m := range survivor.Members {
		i := slices.IndexFunc(all, func(r *Report) bool { return r.NodeID == m.ID && (r.hasData() || r.State == Empty) })
		switch {
		case m.IsLearner:
		case i >= 0:
			remaining = append(remaining, all[i])
		default:
			lost = append(lost, m.Address)
		}
	}
	return remaining, lost
}

// canBeElected applies Raft's rule. After a power loss, a vote counts only for a log that ends
// after the lost term, or for the leader of that term.
func (s *Situation) canBeElected(candidate *Report) bool {
	voters, lost := s.votersOf(candidate)
	size := len(voters) + len(lost)
	voters = slices.DeleteFunc(voters, func(r *Report) bool {
		hasLed := candidate.KnowsPledges && candidate.LedTerm == candidate.LogTerm && r.LostTerm == candidate.LogTerm
		return size > 1 && (compareLogs(r, candidate) > 0 || r.LostTerm >= candidate.LogTerm && !hasLed)
	})
	return !candidate.IsKeyless() && slices.Contains(voters, candidate) && len(voters) > size/2
}

// decideAboutOtherGroup is for a node whose own group, if any, is certain to have no quorum, and
// that finds another one among the participants.
func (s *Situation) decideAboutOtherGroup(other *Report) Decision {
	a := s.find(func(a *Answer) bool {
		isIntended := s.pointsTo(a.GroupID)
		if s.Self.State != Empty && s.Self.State != Damaged { // one reused address must not make it give up intact files
			isIntended = s.isRecognizedBy(&a.Report) || s.isConfigured(a) && s.shareOf(addressesOf(s.Self.Members), &a.Report) > 0.5
		}
		return a.GroupID == other.GroupID && (a.isJoinable() && !s.willBeClaimed(a) || s.winsTie(a)) && isIntended &&
			!slices.Contains(s.Self.Predecessors, a.GroupID)
	})
	if a != nil && (s.Self.Resumes && a.Resumes || s.Self.State == Empty) {
		return s.enter(a, "the other members have another group at "+a.Contact)
	}
	if s.Self.State == Empty && !s.pointsTo(other.GroupID) {
		return decision(Wait, "%s has data of a group that this node may or may not belong to: to join it, name only its members in "+
			"join; otherwise remove the addresses that the two groups share from one of them, and restart this node", other.Address)
	}
	if other.IsClaimed || other.IsServing {
		return decision(Wait, "it finds no leader, and %s belongs to another group: see the alarm FOREIGN", other.Address)
	}
	return decision(Wait, "%s is starting", other.Address)
}

// winsTie decides between two groups of which neither has a quorum, as when some members have their
// volumes and the others still run without. That with the longer log goes on to resume.
func (s *Situation) winsTie(a *Answer) bool {
	return s.Self.State == Running && a.State == Running && !a.HasLeader && !slices.ContainsFunc(s.survivors(), func(r *Report) bool {
		return cmp.Or(cmp.Compare(r.LogIndex, a.LogIndex), cmp.Compare(r.GroupID, a.GroupID)) > 0
	})
}

// foundNodes returns the nodes of initial-cluster without data, if this node is one. Lists may name
// a node in different ways, so it goes by the address that it advertises:
//
//	on a: localhost:1,b:1        on b: a:1,127.0.0.1:1
func (s *Situation) foundNodes() (found []string) {
	if s.IsListed {
		found = append(found, s.Self.Address)
	}
	for _, contact := range s.InitialCluster {
		if r := s.at(contact); r != nil && !r.hasData() {
			found = append(found, r.Address)
		}
	}
	if s.Self.hasData() || len(s.Join) > 0 || !slices.Contains(found, s.Self.Address) {
		return nil
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// MayFound returns the value of Report.MayFound. A list in join need not be complete, so nodes that
// know nothing else could be a minority that is cut off.
func MayFound(r *Report) bool {
	return r.State != Removed && (len(r.Found) > 0 || memberAt(r.Members, r.Address).ID != 0)
}

// decideFounding is for nodes of which none has data. That with the lowest address founds a group.
func (s *Situation) decideFounding(nodes []*Report) (d Decision) {
	defer func() { d.IsForming = true }()
	own := s.foundNodes()
	for _, r := range nodes {
		if r != &s.Self && slices.Contains(own, r.Address) && len(r.Found) > 0 && !slices.Equal(r.Found, own) {
			return decision(Wait, "the nodes of initial-cluster do not agree: %s has found %s, and this node %s",
				r.Address, strings.Join(r.Found, " "), strings.Join(own, " "))
		}
	}
	candidates := slices.DeleteFunc(slices.Clone(nodes), func(r *Report) bool { return !r.MayFound })
	if len(candidates) == 0 {
		return decision(Wait, "no node has data, and none has found itself in initial-cluster; others reach this one at %s; %s",
			s.Self.Address, joinAdvice)
	}
	if len(own) > 0 && len(own) <= s.ExpectedVoters/2 {
		return decision(Wait, "initial-cluster leads to only %d of the %d nodes of expected-voters", len(own), s.ExpectedVoters)
	}
	founder := slices.MinFunc(candidates, func(a, b *Report) int { return cmp.Compare(a.Address, b.Address) })
	d = decision(s.afterClearing(Found), "no node has data")
	for _, r := range nodes {
		if d.Founders = append(d.Founders, r.ConfigHash); r != &s.Self {
			d.After = foundAfter
		}
	}
	for _, r := range s.reports() {
		if s.isNeighbor(r) {
			d.Neighbors = append(d.Neighbors, r.GroupID)
		}
	}
	return s.back(founder, nodes, d)
}

// decideResuming is for a group that cannot elect a leader although all voters answer.
func (s *Situation) decideResuming(nodes []*Report, best *Report) Decision {
	voters, lost := s.votersOf(best)
	hasLearners := len(voters)+len(lost) < len(best.Members) || best.HasLocals
	dropsKeys := mayLackWrites(best, voters, len(lost)) || slices.ContainsFunc(nodes, func(r *Report) bool { return r.HasStaleKeys })
	isLossInMemory := best.IsKeyless() || dropsKeys && slices.ContainsFunc(voters, func(r *Report) bool { return r.SavedIndex > 0 })
	if len(lost) == 0 && !(hasLearners && s.ResumesAfterPowerLoss) && !isLossInMemory { // Raft resumes by itself in the other cases
		return decision(Wait, "all voters have their files, and resume-after-power-loss decides whether they elect a leader")
	}
	d := decision(Resume, "too few voters have all their data, and %s has the most recent", best.Address)
	if d.DropsKeys = dropsKeys; len(best.Members) > 1 || !best.IsKeyless() {
		d.After = resumeAfter
	}
	return s.pledge(best, s.back(best, nodes, d))
}

// mayLackWrites reports whether an acknowledged write may be missing from the most recent log. A
// quorum had each write, so that takes a quorum that has lost its disks or the ends of its logs.
//
// The leader of the log's last term has all writes of that term unless it has crashed. A later
// term has left its first entry on the disks of a quorum, so only their loss can hide one, or
// that of logs in memory.
func mayLackWrites(best *Report, remaining []*Report, lostDisks int) bool {
	size, lostEnds, lostLaterTerms, hasLastLeader := len(remaining)+lostDisks, 0, 0, false
	for _, r := range remaining {
		if r.LostTerm >= best.LogTerm {
			lostEnds++
		}
		if r.SavedIndex > 0 && r.LostTerm > best.LogTerm {
			lostLaterTerms++
		}
		hasLastLeader = hasLastLeader || r.LedTerm == best.LogTerm
	}
	return lostDisks+lostLaterTerms > size/2 || lostDisks+lostEnds > size/2 && !hasLastLeader
}

// back returns d if this node is the chosen one and all back it, and otherwise waits for that one.
// Its own earlier report counts too. So of two nodes that ask each other at once, only one acts.
func (s *Situation) back(chosen *Report, nodes []*Report, d Decision) Decision {
	if chosen != &s.Self {
		d = decision(Wait, "%s, so it waits for %s to begin a new group", d.Reason, chosen.Address)
	} else if i := slices.IndexFunc(nodes, func(r *Report) bool { return r.Backs != chosen.RunID }); i >= 0 {
		d = decision(Wait, "%s, but %s has not agreed to a new group yet", d.Reason, nodes[i].Address)
	}
	d.Backs = chosen.RunID
	return d
}
