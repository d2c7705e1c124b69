// Package lifecycle decides whether a node runs, founds a group, joins one, repairs itself or
// resumes its group after a loss. Decide is a pure function. Package members gathers its input
// before the node opens its files and whenever it has no leader, and carries out the result.
//
// Safety rests on these rules:
//
//   - A node deletes intact files only for a group that has inherited their writes.
//   - A node joins only a group that its files or its configuration point to.
//   - Only an answer shows that a member has lost its data. Silence never does.
//   - A node acts only on answers to its own requests. An incoming request, which must be
//     authenticated, merely adds an address to ask.
//   - A new group begins only at a node that all others back, and each backs one at a time. In a
//     cache a majority is enough, since it first leaves the old group: see majority.go.
//   - A member that is ahead of its leader never serves from those files again.
//   - Without resume-after-data-loss, a node gives up data only if its group works without it.
//
// Local members have simpler rules, which are in local.go and local_join.go.
//
// A resumed group has a new ID, so Raft keeps it apart from whatever is left of the old one.
package lifecycle

import (
	"fmt"
	"slices"
	"time"
)

// Action is what a node does.
type Action int

// The actions.
const (
	Run        Action = iota + 1 // be the member that the files describe
	Wait                         // change nothing, and decide again; a Raft that runs keeps running
	Found                        // form an empty group
	Join                         // join the group of Decision.Via
	Repair                       // have Via commit an entry, set the files aside, and restart
	Discard                      // delete the files, and restart
	SetAside                     // move the intact files to a folder of their own, and restart
	Resume                       // make the files those of a new group with one member, and restart
	Refuse                       // exit
	RefuseCopy                   // exit, and never start on these files again
	Restart                      // stop serving, and decide again before the files are opened
)

// Decision is the result of Decide.
type Decision struct {
	Action Action
	Reason string
	After  time.Duration // act only when the decisions of this long have had the same action
	Via    string        // the contact whose group the node joins next; "" if there is none yet

	OldNodeID uint64 // Repair: the ID under which the group knows this node, or 0
	DropsKeys bool   // Resume: the node may lack acknowledged writes

	JoinStatus     JoinStatus // of a local member, when it has carried out the action
	IgnoredContact string     // of a local member: where its unchanged join leads to another group, or ""

	// The node reports these to the others.
	Backs string   // the run ID of the node that may found or resume the group
	Found []string // the nodes of initial-cluster that have no data, sorted

	Pledge Member // what a Running node's Report.Pledge becomes, before it reports Backs

	IsForming bool     // all nodes have answered, and none has data
	Founders  []string // Found: the ConfigHash of each node that has agreed
	Neighbors []uint64 // Found: the groups whose claims to this address the node ignores
}

func decision(action Action, format string, args ...any) Decision {
	return Decision{Action: action, Reason: fmt.Sprintf(format, args...)}
}

// Decide returns what a node does, and why.
func Decide(s *Situation) Decision {
	if s.IsAhead {
		return s.decideAhead()
	}
	if s.Self.IsLocal {
		d := s.decideLocal()
		d.JoinStatus = s.joinStatusAfter(d)
		return d
	}
	d := s.honorPledge(s.decide())
	d.Found = s.foundNodes()
	return d
}

func (s *Situation) decide() Decision {
	if d, isCopy := s.checkCopy(); isCopy {
		return d
	}
	switch {
	case s.Self.State == Closed:
		return s.decideOpening()
	case s.Self.State == Removed && !s.mayRejoin():
		return decision(Refuse, RemovedReason)
	case s.Self.IsClaimed:
		return s.decideClaimed()
	}
	if a := s.find(s.isSuccessor); a != nil && s.Self.Resumes {
		if a.isJoinable() || s.Self.hasData() {
			return s.enter(a, "its group has resumed at "+a.Contact+" after a loss of data")
		}
	}
	if s.Self.HasLeader {
		return s.decideServing()
	}
	if a := s.find(func(a *Answer) bool { return a.HasLeader && s.isOwnGroup(a.GroupID) }); a != nil {
		return s.decideWithLeader(a)
	}
	if s.Self.State == Empty && s.Self.GroupID == 0 {
		if d, ok := s.decideFirstStart(); ok {
			return d
		}
	}
	if s.Self.State == Empty { // it has begun to join a group that may be gone for good
		if a := s.find(func(a *Answer) bool { return a.isJoinable() && s.hasOwnGroupsData(a) && s.pointsTo(a.GroupID) }); a != nil {
			return s.enter(a, "it has no data, and the group that it was joining has been recovered at "+a.Contact)
		}
	}
	if s.Self.State == Damaged && !s.Self.Resumes {
		return s.decideRepair()
	}
	return s.decideWithoutLeader()
}

// decideAhead is for a member that has writes which its group has lost.
func (s *Situation) decideAhead() Decision {
	const reason = "this member has writes that its group has lost, as after a rollback of the voters' disks"
	switch {
	case !s.Self.Resumes && !s.Self.IsLocal:
		return decision(Refuse, reason+": to read them, run redoubt recover on its directory; to join again, start with an empty "+
			"directory; if the voters have their newer disks back, delete the file AHEAD in its directory")
	case s.Self.Resumes && s.Self.IsLocal:
		return decision(Discard, reason)
	}
	return decision(SetAside, reason)
}

// RemovedReason is why a member that an operator has removed does not start.
const RemovedReason = "replica: this node was removed from its cluster; to join again, start with an empty data directory"

// decideServing is for a node with a leader. If it has resumed and then started without its volume,
// the others may have begun a group with it meanwhile.
func (s *Situation) decideServing() Decision {
	a := s.find(func(a *Answer) bool {
		return a.isJoinable() && !s.isOwnGroup(a.GroupID) && s.isRecognizedBy(&a.Report) && memberAt(a.Members, s.Self.Address).ID != 0 &&
			!slices.Contains(s.Self.Predecessors, a.GroupID)
	})
	if a != nil && s.Self.Resumes && len(s.Self.Predecessors) > 0 && len(s.Self.Members) == 1 {
		return s.enter(a, "no member has followed it, and the others have another group at "+a.Contact)
	}
	return decision(Run, "")
}

// mayRejoin is for a removed member. With replace-lost-voters it waits until it learns why.
func (s *Situation) mayRejoin() bool {
	wasReplaced := s.find(func(a *Answer) bool { return memberWithID(a.Former, s.Self.NodeID).WasReplaced }) != nil
	return s.ReplacesLostVoters || s.AutoRepair && wasReplaced
}

// checkCopy reports whether another process is the member that this node's files describe.
func (s *Situation) checkCopy() (Decision, bool) {
	if s.Self.HasLeader || s.Self.State != Closed && !s.Self.hasData() {
		return Decision{}, false
	}
	twin := s.find(func(a *Answer) bool {
		return a.hasData() && a.GroupID == s.Self.GroupID && a.NodeID == s.Self.NodeID && (a.HasLeader || a.Contact == s.oldAddress())
	})
	if twin == nil && !s.IsDuplicate {
		return Decision{}, false
	}
	return decision(RefuseCopy, "the data directory is a copy of that of member %016x, which runs elsewhere", s.Self.NodeID), true
}

// otherGroupInJoin returns a node in join that has another group than the directory, or nil. A
// member that has lost its disk and founded a group must not keep the others from restarting.
func (s *Situation) otherGroupInJoin() *Answer {
	return s.find(func(a *Answer) bool {
		mayBeMember := memberAt(s.Self.Members, a.Address).ID != 0 && (a.IsNew || a.IsClaimed) || s.Self.Resumes && len(s.Self.Members) > 0
		return slices.Contains(s.Join, a.Contact) && a.hasData() && a.GroupID != s.Self.GroupID && !mayBeMember
	})
}

// decideOpening refuses a directory of another group than join names, unless the node has been a
// member with this configuration. Then the address in join has been reused.
func (s *Situation) decideOpening() Decision {
	isUnchanged := s.find(func(a *Answer) bool { return s.isOwnGroup(a.GroupID) && s.isRecognizedBy(&a.Report) }) != nil
	if a := s.otherGroupInJoin(); a != nil && !isUnchanged {
		return decision(Refuse, "the data directory belongs to cluster %016x and %s to cluster %016x: start with an empty directory to "+
			"join that one", s.Self.GroupID, a.Contact, a.GroupID)
	}
	return decision(Run, "")
}

// decideClaimed is for a node that has founded a group because it had lost its disk and knew of no
// other node, and that its old group has found since.
func (s *Situation) decideClaimed() Decision {
	if !s.Self.Resumes && !(s.AutoRepair && s.IsUnused) {
		return decision(Run, "") // the alarm says the rest
	}
	if a := s.find(func(a *Answer) bool {
		return a.hasData() && a.GroupID != s.Self.GroupID && !a.IsClaimed && memberAt(a.Members, s.Self.Address).ID != 0 &&
			s.pointsTo(a.GroupID)
	}); a != nil {
		return s.enter(a, "it has founded a group, but is a member of the group of "+a.Contact+" that has lost its disk")
	}
	mayHaveData := func(address string) bool { r := s.at(address); return r == nil || r.hasData() }
	if len(s.Self.Callers) > 0 && !slices.ContainsFunc(s.Self.Callers, mayHaveData) {
		return decision(s.afterClearing(Found), "the members that have claimed it have lost their data too")
	}
	return decision(Run, "")
}

// decideWithLeader is for a node whose group works without it, according to a.
func (s *Situation) decideWithLeader(a *Answer) Decision {
	joinable := s.find(func(a *Answer) bool { return a.isJoinable() && s.isOwnGroup(a.GroupID) })
	switch {
	case s.Self.State == Damaged:
		return s.decideRepair()
	case s.Self.hasData(), s.Self.State == Empty && s.Self.NodeID != 0:
		return decision(Wait, "%s has a leader, which has not reached this node's Raft port yet", a.Contact)
	case joinable == nil:
		return decision(Wait, "%s is starting", a.Contact)
	case s.Self.State == Empty:
		return s.enter(joinable, "its group works")
	case memberWithID(joinable.Members, s.Self.NodeID).ID != 0:
		return decision(Wait, "%s has not applied the removal of this node yet", joinable.Contact)
	case memberWithID(joinable.Former, s.Self.NodeID).ID == 0:
		return decision(Refuse, RemovedReason)
	}
	return s.enter(joinable, "its group has replaced it while it was lost")
}

// decideFirstStart has the rules for a node that knows nothing but its settings.
func (s *Situation) decideFirstStart() (Decision, bool) {
	if a := s.find(func(a *Answer) bool { return a.isJoinable() && s.pointsTo(a.GroupID) && !s.willBeClaimed(a) }); a != nil {
		return s.enter(a, "it has no data, and "+a.Contact+" has a group"), true
	}
	for _, a := range s.Answers {
		if a.IsRefusal && s.isConfigured(&a) {
			return decision(Refuse, "cannot join: %s: %s", a.Contact, a.Err), true
		}
	}
	if a := s.find(func(a *Answer) bool { return a.Address == s.Self.Address && len(a.Found) > 0 }); a != nil {
		return decision(Refuse, "initial-cluster: the node at %s says that others reach it at %s, as this one does: set "+
			"cluster-announce-ip or cluster-announce-port on both", a.Contact, a.Address), true
	}
	switch {
	case len(s.Join)+len(s.InitialCluster) == 0:
		return decision(Found, "it has no data, and knows of no other node"), true
	case s.IsUnlisted && s.find(func(a *Answer) bool { return a.GroupID != 0 || s.Self.Resumes }) == nil:
		return decision(Refuse, "initial-cluster does not name this node, which others reach at %s, and no node that it names has a "+
			"cluster to join", s.Self.Address), true
	}
	return Decision{}, false
}

// willBeClaimed reports whether a node has founded a group at the address of another's member.
func (s *Situation) willBeClaimed(a *Answer) bool {
	return a.IsNew && slices.ContainsFunc(s.reports(), func(r *Report) bool {
		return r.hasData() && r.GroupID != a.GroupID && memberAt(r.Members, a.Address).ID != 0 && !s.isNeighbor(r)
	})
}

// enter returns the next step toward being a new member of the group of a.
func (s *Situation) enter(a *Answer, reason string) Decision {
	former := memberWithID(a.Former, s.Self.NodeID)
	switch {
	case s.Self.State == Empty:
	case former.WasReplaced && s.find(func(b *Answer) bool { return b.GroupID == a.GroupID && s.isConfigured(b) }) != nil:
		// It may have moved, or be a copy. Either way it would join if its directory were empty.
	case former.ID != 0 && (!former.WasReplaced || former.Address != s.Self.Address):
		return decision(Refuse, RemovedReason)
	case s.oldAddress() != "":
		return decision(Wait, "%s, but this may be a copy of the member at %s: to join, start with an empty directory",
			reason, s.oldAddress())
	}
	d := Decision{Action: s.afterClearing(Join), Reason: reason, Via: a.Contact}
	if d.Action == SetAside && s.isInheritedBy(a) {
		d.Action = Discard
	}
	return d
}

// afterClearing returns an action that needs an empty directory, or the one that makes it empty.
func (s *Situation) afterClearing(action Action) Action {
	switch {
	case s.Self.State == Damaged:
		return Repair
	case s.Self.State != Empty && !s.IsUnwritten:
		return SetAside
	case s.Self.State != Empty || s.Self.NodeID != 0:
		return Discard
	}
	return action
}
