package lifecycle

import (
	"fmt"
	"slices"
	"strings"
)

const (
	recoverAdvice = "make sure that none of them runs, and run redoubt recover on the member with the newest data, which loses " +
		"the writes that it lacks"
	recoverOnDiskAdvice = "make sure that none of them runs, and run redoubt recover on %s, which loses the writes that it lacks. " +
		"On a member in memory it would keep no keys"
	recoverInMemoryAdvice = "make sure that none of them runs, and save the keys first with %s at %s, since stopping that " +
		"member deletes ALL its keys. Then run redoubt recover, which keeps only users and settings, start that member, and bring " +
		"the keys back with redoubt restore --to or redoubt import --to"
	recoverKeylessAdvice = "make sure that none of them runs, and run redoubt recover on a member, which keeps users and settings, " +
		"but no keys"
	// Otherwise a majority of them could resume the old group, and both groups would take writes.
	afterRecoverAdvice = ". All other members must then get empty directories, and join the recovered one"
)

// Advise says what an operator can do for a running voter or learner that waits, or returns "" if
// there is nothing to do. The log, the alarm POWERLOSS, redoubt status and the console print it
// after Decision.Reason. A step that loses keys says so.
func Advise(s *Situation, d Decision) string {
	if d.Action != Wait || s.Self.State != Running || s.Self.IsLocal || s.Self.HasLeader {
		return ""
	}
	if s.Self.Resumes && s.find(s.isSuccessor) != nil { // redoubt recover would make a second group
		return ""
	}
	survivors := s.survivors()
	best := bestSurvivor(survivors)
	voters, lost := s.votersOf(best)
	absent := slices.DeleteFunc(slices.Clone(lost), func(address string) bool { return s.at(address) != nil })
	pledge := s.Self.Pledge
	loading := s.loadingVoters(survivors)
	dropWarning := describeLoss(best)
	switch {
	case len(loading) > 0:
		return fmt.Sprintf("Wait for %s, which may have writes that the others lack", someOf(len(loading), loading))
	case pledge.ID != 0 && s.at(pledge.Address) == nil:
		return fmt.Sprintf("Start %s, or repair the network. If it is lost permanently, and so are the other silent voters, %s",
			pledge.Address, lastResort(survivors))
	case slices.ContainsFunc(survivors, func(r *Report) bool { return r.State == Starting || r.HasLeader || s.canBeElected(r) }):
		return ""
	case len(absent) > 0 && s.mayResumeAsMajority(survivors):
		return fmt.Sprintf("The group resumes by itself after %v without a leader; %s. Starting %s before that may prevent it",
			s.absenceLimit(), dropWarning, someOf(len(absent), absent))
	case len(absent) > 0:
		advice := "Start " + someOf(s.votersToStart(voters, lost, absent), absent) + ", or repair the network. "
		hasLastLeader := slices.ContainsFunc(voters, func(r *Report) bool { return r.LedTerm != 0 && r.LedTerm == best.LogTerm })
		if s.Self.Resumes && s.expectsLoss(voters) && !hasLastLeader {
			advice += "If they have stopped, starting them can make the group resume; " + dropWarning + ". "
		}
		return advice + "If they are lost permanently, " + lastResort(survivors)
	case d.Backs != "" || d.Pledge.ID != 0:
		return ""
	case len(lost) == 0 && !s.ResumesAfterPowerLoss:
		return "To continue with the most complete log, run CONFIG SET resume-after-power-loss yes on each voter; " + dropWarning +
			". If the group has learners or local members, set resume-after-data-loss yes too"
	case slices.ContainsFunc(s.reports(), func(r *Report) bool { return !r.Resumes }):
		return "To continue with the most recent data, set resume-after-data-loss yes on all nodes; " + dropWarning + s.howToSetResume()
	}
	if _, silent := s.participants(survivors); len(silent) > 0 { // as in a join or initial-cluster that is out of date
		return "Start the nodes that do not answer, or repair the network. If they are lost permanently, " + lastResort(survivors)
	}
	return ""
}

// describeLoss says what a resume with the data of a survivor costs.
func describeLoss(survivor *Report) string {
	if survivor.IsKeyless() {
		return "ALL keys are then lost, since the member that resumes has none"
	}
	return "keys that may be evicted are then dropped, and the last writes of other keys may be lost"
}

// expectsLoss reports whether the voters that run have lost entries, or those that start will have.
func (s *Situation) expectsLoss(running []*Report) bool {
	return s.Self.IsInMemory || slices.ContainsFunc(running, func(r *Report) bool { return r.LostTerm > 0 && r.LostTerm >= r.LogTerm })
}

// howToSetResume names the nodes at which only one way to set resume-after-data-loss is right.
func (s *Situation) howToSetResume() (text string) {
	var inMemory, withoutData []string
	for _, r := range s.reports() {
		switch {
		case r.Resumes:
		case r.LacksData():
			withoutData = append(withoutData, r.Address)
		case r.hasKeysInMemory():
			inMemory = append(inMemory, r.Address)
		}
	}
	if len(inMemory) > 0 {
		text += ". Use CONFIG SET at " + someOf(len(inMemory), inMemory) + ", since a restart of a member in memory deletes ALL its keys"
	}
	if len(withoutData) > 0 {
		text += ". A node without data refuses CONFIG SET, so edit the configuration and restart at " +
			someOf(len(withoutData), withoutData)
	}
	return text
}

// votersToStart returns how many of the absent voters the group needs. A majority is not enough if
// they, or those that run, come with lost entries that only all voters together may give up.
func (s *Situation) votersToStart(running []*Report, lost, absent []string) int {
	missing := (len(running)+len(lost))/2 + 1 - len(running)
	mayResume := s.Self.Resumes && (s.Self.IsInMemory || s.ResumesAfterPowerLoss) && len(ableSurvivors(running)) == len(running)
	if missing <= 0 || s.expectsLoss(running) && !mayResume {
		return len(absent)
	}
	return missing
}

// lastResort returns the steps that make a new group of one survivor.
func lastResort(survivors []*Report) string { return howToRecover(survivors) + afterRecoverAdvice }

func howToRecover(survivors []*Report) string {
	latest := slices.MaxFunc(survivors, compareLogs)
	switch {
	case latest.IsKeyless():
		return recoverKeylessAdvice
	case !slices.ContainsFunc(survivors, func(r *Report) bool { return r.IsInMemory }):
		return recoverAdvice
	case !latest.IsInMemory: // a member in memory may seem to have the newest data too
		return fmt.Sprintf(recoverOnDiskAdvice, latest.Address)
	case !latest.KnowsPledges: // release 0.14.0 refuses SYNC without a quorum
		return fmt.Sprintf(recoverInMemoryAdvice, "the new release's redoubt backup --stale", latest.Address)
	}
	return fmt.Sprintf(recoverInMemoryAdvice, "redis-cli --rdb or redoubt backup --stale", latest.Address)
}

// someOf returns "a or b", "a and b" or "2 of a, b and c".
func someOf(count int, names []string) string {
	last := len(names) - 1
	rest := strings.Join(names[:last], ", ")
	switch {
	case last == 0:
		return names[0]
	case count > last:
		return rest + " and " + names[last]
	case count == 1:
		return rest + " or " + names[last]
	}
	return fmt.Sprintf("%d of %s and %s", count, rest, names[last])
}
