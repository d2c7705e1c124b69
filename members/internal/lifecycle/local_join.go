package lifecycle

import (
	"slices"
	"strings"
)

// A local member's files may belong to one group while its join leads to another group:
//
//   - The operator has edited join, or the machine has started from an image of another
//     environment. The member must not serve the old group.
//   - The voters have moved, and a stranger has got their old addresses. The member must stay.
//
// So the member records which list has led to its group. While a new list leads nowhere, the member
// serves its old group, and keeps asking.

// JoinStatus is what a local member knows about its current list in join.
type JoinStatus int

const (
	JoinUnrecorded JoinStatus = iota + 1 // the directory is new, or comes from release 0.11.0; the list counts as unchanged
	JoinConfirmed                        // the list has led to the directory's group
	JoinEdited                           // the list has not led there yet
)

func (s *Situation) configured() []string { return slices.Concat(s.Join, s.InitialCluster) }

// isCopy reports whether a local member's directory has served at another address. It may come from
// a machine image, so it never keeps its ID.
func (s *Situation) isCopy() bool {
	return s.Self.State == Closed && memberWithID(s.Self.Members, s.Self.NodeID).Address != s.Self.Address
}

func (s *Situation) isOwnOrSuccessor(a *Answer) bool {
	return s.isOwnGroup(a.GroupID) || s.isSuccessor(a)
}

// isJoinNew reports whether join may be meant for another group than that of the files. The same
// names lead to other machines in another environment.
func (s *Situation) isJoinNew() bool { return s.JoinStatus == JoinEdited || s.isCopy() }

// joinNamesOwnGroup reports whether join leads to this node's group, or has done so in the past.
func (s *Situation) joinNamesOwnGroup() bool {
	isNamed := func(r *Report) bool {
		if s.JoinStatus == JoinEdited { // a new cache may be about to start at a former member's address
			r = &Report{Members: r.Members}
		}
		return s.listedShare(r) > 0.5
	}
	return len(s.configured()) == 0 || isNamed(&s.Self) || s.find(func(a *Answer) bool {
		return a.hasData() && s.isOwnOrSuccessor(a) && (s.isConfigured(a) || isNamed(&a.Report))
	}) != nil
}

// joinHasOwnMember reports whether an edited join still has a member of this node's group, even a
// silent member. The other addresses may then be outdated, so a majority of them means nothing.
func (s *Situation) joinHasOwnMember() bool {
	return !s.isCopy() && slices.ContainsFunc(s.Answers, func(a Answer) bool {
		isSilentMember := a.State == "" && !a.IsRefusal && memberAt(s.Self.Members, a.Contact).ID != 0
		isOwn := isSilentMember || a.hasData() && s.isOwnOrSuccessor(&a)
		return isOwn && a.Contact != s.Self.Address && slices.Contains(s.Join, a.Contact)
	})
}

// isOtherShard reports whether a node is in the same cluster as this node's group, which serves.
func (s *Situation) isOtherShard(other *Answer) bool {
	own := s.findLeader(s.isOwnOrSuccessor)
	return own != nil && own.ClusterID != 0 && own.ClusterID == other.ClusterID
}

// intendedGroup returns an answer from the other group that a new list in join leads to, or nil.
// One stray address in the list is not enough.
func (s *Situation) intendedGroup() *Answer {
	isOther := func(a *Answer) bool {
		return s.isConfigured(a) && a.hasData() && !s.isOwnOrSuccessor(a) && !a.IsClaimed && !s.willBeClaimed(a)
	}
	majority := s.find(func(a *Answer) bool { return isOther(a) && s.answersAtMajority(a.GroupID, s.configured()) })
	if majority != nil || s.joinNamesOwnGroup() || s.Self.State == Running {
		return majority
	}
	if other := s.find(func(a *Answer) bool { return isOther(a) && s.listedShare(&a.Report) > 0.5 }); other != nil {
		return other
	}
	// Nodes that refuse the password which this node's group accepts are not of that group.
	refusals := slices.DeleteFunc(slices.Clone(s.Answers), func(a Answer) bool {
		isAboutPassword := strings.Contains(a.Err, "WRONGPASS") || strings.Contains(a.Err, "NOAUTH")
		return !a.IsRefusal || !isAboutPassword || !s.isConfigured(&a)
	})
	if len(refusals) > len(s.configured())/2 && s.find(s.isOwnOrSuccessor) != nil {
		return &refusals[0]
	}
	return nil
}

// decideLeaving is for a local member whose join is meant for the group of another node.
func (s *Situation) decideLeaving(other *Answer) Decision {
	if s.Self.State == Running {
		return decision(Restart, "join leads to another group at %s", other.Contact)
	}
	if other.IsRefusal {
		return decision(Wait, "join leads to another group than that of its files, and %s refuses it: %s", other.Contact, other.Err)
	}
	leader := s.findLeader(func(a *Answer) bool { return a.GroupID == other.GroupID })
	if leader == nil {
		return decision(Wait, "join leads to another group than that of its files, at %s, and that group has no leader", other.Contact)
	}
	return s.decideLocalWith(leader)
}

// joinStatusAfter returns the status that a local member has when it has carried out a decision.
func (s *Situation) joinStatusAfter(d Decision) JoinStatus {
	via := s.find(func(a *Answer) bool { return a.Contact == d.Via })
	switch {
	case d.Action == Wait, d.Action == Restart:
		return s.JoinStatus
	case via != nil && !s.isOwnOrSuccessor(via) && s.find(func(a *Answer) bool {
		return a.GroupID == via.GroupID && s.isConfigured(a)
	}) != nil:
		return JoinConfirmed
	case s.isJoinNew() && !s.joinNamesOwnGroup():
		return JoinEdited
	}
	return JoinConfirmed
}
