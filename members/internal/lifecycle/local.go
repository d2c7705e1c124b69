package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A local member takes no part in founding or resuming a group: the other nodes neither wait for it
// nor count its data. It only asks which group serves, and whether it is still a member of it. If
// it is not, it deletes its copy and joins again. It does that only for
//
//   - its own group, or one that has resumed from it;
//   - a cache that has taken the place of its cache, or that an edit of join names;
//   - another shard of its cluster, which an edit of join names.
//
// The copy of a store whose voters are gone may be the last one, so that waits for an operator.

func (s *Situation) decideLocal() Decision {
	other := s.intendedGroup()
	if other != nil && s.Self.GroupID != 0 && s.isJoinNew() && !s.joinHasOwnMember() {
		return s.decideLeaving(other)
	}
	if s.Self.HasLeader {
		return decision(Run, "")
	}
	var d Decision
	if leader := s.leaderForLocal(); leader != nil {
		d = s.decideLocalWith(leader)
	} else {
		d = s.decideLocalWithoutLeader()
	}
	if d.Action == Wait && s.Self.State == Closed && !s.isCopy() {
		d = decision(Run, "")
	}
	if other != nil && s.Self.State == Closed {
		d.IgnoredContact = other.Contact
	}
	return d
}

// findLeader returns a leader that can be joined, or nil. Only a leader is certain to know the
// latest members.
func (s *Situation) findLeader(matches func(*Answer) bool) *Answer {
	return s.find(func(a *Answer) bool { return a.IsLeader && a.isJoinable() && matches(a) })
}

// leaderForLocal returns the leader of the group that this node should belong to, or nil.
func (s *Situation) leaderForLocal() *Answer {
	configured := s.findLeader(func(a *Answer) bool { return s.answersAtMajority(a.GroupID, s.configured()) })
	switch {
	case s.Self.GroupID == 0:
		return cmp.Or(configured, s.findLeader(func(a *Answer) bool { return s.pointsTo(a.GroupID) }))
	case s.find(func(a *Answer) bool { return a.hasData() && s.isOwnOrSuccessor(a) }) != nil: // it may be electing a leader
		return s.findLeader(s.isOwnOrSuccessor)
	}
	others := slices.DeleteFunc(addressesOf(s.Self.Members), func(address string) bool { return address == s.Self.Address })
	return cmp.Or(configured, s.findLeader(func(a *Answer) bool { return s.answersAtMajority(a.GroupID, others) }))
}

// answersAtMajority reports whether a group answers at more than half of some addresses. A single
// address may have been reused by a stranger.
func (s *Situation) answersAtMajority(group uint64, addresses []string) bool {
	found := 0
	for _, address := range addresses {
		if r := s.at(address); r != nil && r.GroupID == group {
			found++
		}
	}
	return found > len(addresses)/2
}

func (s *Situation) decideLocalWith(leader *Answer) Decision {
	d := Decision{Action: Discard, Via: leader.Contact}
	switch isOwn := s.isOwnGroup(leader.GroupID); {
	case !leader.AdmitsLocals:
		return decision(Wait, "a local member can join only when all members of the group of %s run release 0.11.0 or later: "+
			"upgrade or remove the others, which redoubt status shows", leader.Contact)
	case s.Self.State == Empty && s.Self.NodeID == 0:
		d.Action, d.Reason = Join, "it has no data, and "+leader.Contact+" has a group"
	case s.Self.State == Empty && isOwn:
		return decision(Wait, "%s has not added this node yet: %s", leader.Contact, cmp.Or(s.JoinError, "it has not answered"))
	case s.Self.State != Empty && !isOwn && !s.isSuccessor(leader) && !s.isOtherShard(leader) && !(s.Self.Resumes && leader.Resumes):
		return decision(Wait, "%s has another group, and this may be the last copy of the old one: to keep it, run redoubt recover "+
			"on this directory; to join, start with an empty directory", leader.Contact)
	case s.Self.State == Damaged && s.RecentRepair != "" && !s.IsManualRepair:
		return Decision{Action: Wait, Reason: s.RecentRepair}
	case s.Self.State == Damaged:
		d.Action, d.Reason = Repair, "its group works without it"
	case !isOwn:
		d.Reason = "the group of " + leader.Contact + " has taken the place of its own"
	case s.isCopy():
		d.Reason = "its directory has not served at this address"
	case leader.LacksKey:
		d.Reason = "its leader lacks the group's key, as after a rollback of the voters' disks"
	case !slices.Contains(leader.Locals, s.Self.NodeID):
		d.Reason = "its group has removed it"
	default:
		return decision(Wait, "%s is the leader, and has not reached this node's Raft port yet: this node has announced %s; if the "+
			"leader cannot reach that host, set cluster-announce-ip", leader.Contact, s.Self.Address)
	}
	return d
}

func (s *Situation) decideLocalWithoutLeader() Decision {
	var details []string
	for _, a := range s.Answers {
		switch {
		case a.IsRefusal && s.Self.GroupID == 0 && s.find(func(a *Answer) bool { return a.hasData() }) == nil:
			return decision(Refuse, "cannot join: %s: %s", a.Contact, a.Err)
		case a.State == "":
			details = append(details, fmt.Sprintf("; %s: %s", a.Contact, describeError(a.Err)))
		}
	}
	return decision(Wait, "it finds no leader of its group%s", strings.Join(details, ""))
}
