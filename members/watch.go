package members

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/internal/tick"
	"github.com/redoubt-db/redoubt/members/internal/lifecycle"
	"github.com/redoubt-db/redoubt/replica"
)

// leaderlessAfter is how long a running node is without a leader before it asks the others why.
const leaderlessAfter = 500 * time.Millisecond

// Watch makes the decisions of a running node, until Stop. It may call one of the two functions,
// which should end the process. After restart, the next startup completes what was decided.
func (l *Lifecycle) Watch(restart, exit func(reason string)) {
	g := l.g
	g.done.Go((&membershipWatch{Lifecycle: l, voters: voterManager{Lifecycle: l}, locals: localRemover{Lifecycle: l}}).run)
	resumeOrRestart := func(reason string) {
		if l.last.Action == lifecycle.Resume {
			l.applyWholeLog()
		}
		restart(reason)
	}
	g.done.Go(func() {
		hadLeaderAt := time.Now()
		l.leaderSeenAt = hadLeaderAt
		for interval := time.Duration(0); ; {
			select {
			case <-time.After(tick.Near(interval)):
			case <-g.replica.Changed():
			case <-g.ctx.Done():
				return
			}
			if reason := l.g.State.Reason(nodestate.OlderMember); reason != "" && !g.State.IsStarting() && !g.IsStopping() {
				restart(reason)
				return
			}
			hadLeader := l.report.Load().HasLeader
			s := l.runningSituation()
			interval = l.interval()
			if hadLeader || s.Self.HasLeader {
				hadLeaderAt = time.Now()
				l.leaderSeenAt = hadLeaderAt
			}
			if s.Self.HasLeader && !s.Self.IsClaimed {
				interval = roundInterval
				l.onLeaderKnown(&s.Self)
			}
			if time.Since(hadLeaderAt) < leaderlessAfter && !l.isContested(&s) || g.IsStopping() {
				continue
			}
			if l.act(l.decide(s), &s.Self, resumeOrRestart, exit) {
				return
			}
		}
	})
}

// isContested reports whether a node may have to give way to another group although it has a
// leader.
func (l *Lifecycle) isContested(s *lifecycle.Situation) bool {
	if s.Self.IsLocal {
		return s.Self.HasLeader && l.joinStatus() == lifecycle.JoinEdited
	}
	l.g.mu.Lock()
	defer l.g.mu.Unlock()
	errs := slices.Collect(maps.Values(l.g.helloErrsByAddress))
	seesOtherGroup := slices.Contains(errs, errForeign) || slices.Contains(errs, errResuming)
	return s.Self.IsClaimed && (s.Self.Resumes || l.g.Conf.Bool("auto-repair")) || s.Self.Resumes && seesOtherGroup
}

func (l *Lifecycle) onLeaderKnown(self *lifecycle.Report) {
	l.last = lifecycle.Decision{}
	l.setWaitReason("")
	l.g.loggedErrors.isNew("wait", nil)
	if !l.g.State.IsStarting() { // it serves clients
		l.isUnused.Store(false)
		l.dropTicket()
	}
	if !self.IsNew {
		l.forgetCallers()
	}
}

// runningSituation describes this node, and publishes its report.
func (l *Lifecycle) runningSituation() (s lifecycle.Situation) {
	g := l.g
	r := lifecycle.Report{State: lifecycle.Starting, HasLeader: g.replica.Leader().Known}
	records, isOpen := l.records()
	if isOpen {
		records.addTo(&r)
		l.loss.Store(&records.loss)
	}
	end, isApplied := replica.ReadLogEnd(g.replica, !r.HasLeader)
	membership, addresses := g.replica.Membership(), map[uint64]string{}
	for _, m := range g.loggedMembers() {
		recent, _ := g.recentAddresses(m.NodeID)
		addresses[m.NodeID] = m.ClientAddress
		if m.NodeID != g.replica.ID() {
			addresses[m.NodeID] = cmp.Or(recent.clientAddress, m.ClientAddress)
		}
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(membership.Voters, membership.Learners, end.Voters)))) {
		isLearner := !slices.Contains(membership.Voters, id)
		r.Members = append(r.Members, lifecycle.Member{ID: id, Address: addresses[id], IsLearner: isLearner,
			IsPromoting: isLearner && slices.Contains(end.Voters, id)})
	}
	r.LogTerm, r.LogIndex, r.LostTerm = end.Term, end.Index, end.LostTerm
	r.LedTerm, r.SavedIndex, r.UncommittedEntries = end.LedTerm, end.SavedIndex, end.UncommittedEntries
	r.Voters = lifecycle.VoterRecord(end.VoterRecord)
	r.HasStaleKeys = !r.HasLeader && datadir.Has(g.DataDir, datadir.LostWrites)
	r.HasLocals = len(membership.Locals) > 0
	if table := g.machine.Slots(); table != nil {
		r.ClusterID = table.Cluster
	}
	isMember := slices.ContainsFunc(r.Members, func(m lifecycle.Member) bool { return m.ID == g.replica.ID() })
	switch {
	case g.JoinPlan.IsLocal:
		file, _ := readMembersFile(g.DataDir) // the log may be applied only up to voters that are long gone
		r.State, r.Members = lifecycle.Running, file.lifecycleMembers()
		if !g.joinRequests.wasAdded.Load() {
			r.State, s.JoinError = lifecycle.Empty, *cmp.Or(g.joinRequests.lastError.Load(), new(""))
		}
	case !isOpen || !isApplied || slices.Contains(membership.Removed, g.replica.ID()):
	case r.IsKeyless():
		r.State, r.Members = lifecycle.Running, l.savedMembers()
	case !isMember && (end.Index == 0 || g.Conf.Bool("resume-after-data-loss")): // nothing, or a part of its first copy
		file, _ := readMembersFile(g.DataDir)
		r.State = lifecycle.Empty
		r.Members = file.lifecycleMembers()
		r.ScanSeed = g.JoinPlan.ScanSeed
	default:
		r.State = lifecycle.Running
	}
	s.Self = l.publish(r)
	s.IsUnwritten = s.Self.IsClaimed && isOpen && g.IsLogReplayed() && g.revision() == 0
	s.IsUnused = l.isUnused.Load() && !g.State.IsStarting() && s.IsUnwritten
	for _, m := range r.Members {
		h, isRecent := g.RecentStatus(m.ID)
		s.IsDuplicate = s.IsDuplicate || isRecent && h.RequesterRole == roleDuplicate && h.LeaderID != 0
	}
	return s
}

// act carries out the decision of a running node, and reports whether that ends the process.
func (l *Lifecycle) act(d lifecycle.Decision, self *lifecycle.Report, restart, exit func(reason string)) bool {
	g := l.g
	if g.IsStopping() || g.replica.Leader().Known && !self.HasLeader { // the decision is out of date
		return false
	}
	var err error
	switch d.Action {
	case lifecycle.Refuse, lifecycle.RefuseCopy:
		exit(l.refusal(d, self.NodeID).Error())
		return true
	case lifecycle.Discard, lifecycle.SetAside:
		err = l.beginClearing(d, self.NodeID, l.wantsToVote())
	case lifecycle.Resume:
		err = l.beginResume(d, self)
	case lifecycle.Restart:
	default:
		return false
	}
	if err != nil {
		l.setWaitReason(d.Reason + ", but: " + err.Error())
		return false
	}
	restart(d.Reason)
	return true
}
