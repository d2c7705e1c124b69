package lifecycle

import (
	"cmp"
	"slices"
)

// This file says which group is a node's own. A node that has lost its disk is called by the
// members that miss it, but so is a new node that has been given a dead member's address. Only the
// configuration tells them apart. So a group records a hash of each member's configuration, and
// recognizes a node that starts with the same one.

// LogEnd is the last entry of a group's log that a later group has inherited.
type LogEnd struct {
	GroupID uint64 `json:"group"`
	Term    uint64 `json:"term"`
	Index   uint64 `json:"index"`
}

func (s *Situation) isOwnGroup(id uint64) bool {
	return id != 0 && (id == s.Self.GroupID || id == s.FileGroupID)
}

func (s *Situation) isSuccessor(a *Answer) bool {
	return slices.ContainsFunc(a.Predecessors, s.isOwnGroup)
}

// hasOwnGroupsData reports whether the group of a was made from the data of this node's group.
// Unlike a resume, redoubt recover and a restore record no predecessor.
func (s *Situation) hasOwnGroupsData(a *Answer) bool {
	return a.ScanSeed != 0 && a.ScanSeed == s.Self.ScanSeed && !s.isOwnGroup(a.GroupID)
}

func (s *Situation) isRecognizedBy(r *Report) bool {
	return slices.Contains(r.KnownConfigs, s.Self.ConfigHash)
}

// HasForeignConfigs reports whether a node that starts should forget KnownConfigs. A restored or
// recovered group begins with one member, and with the records of another group, whose members must
// not take it for theirs. A group that has resumed is theirs.
func (r *Report) HasForeignConfigs() bool {
	return len(r.KnownConfigs) > 0 && len(r.Members) == 1 && len(r.Predecessors) == 0
}

func (s *Situation) isConfigured(a *Answer) bool {
	return slices.Contains(s.Join, a.Contact) || slices.Contains(s.InitialCluster, a.Contact)
}

// pointsTo reports whether this node's files or its configuration point to a group.
func (s *Situation) pointsTo(group uint64) bool {
	return s.isOwnGroup(group) || s.find(func(a *Answer) bool {
		return a.GroupID == group && (s.isSuccessor(a) || s.isRecognizedBy(&a.Report) || s.isConfigured(a) && !s.hasBetterMatch(a))
	}) != nil
}

// hasBetterMatch reports whether the configuration fits another group better than that of a. The
// address of a has then been reused since the configuration was written.
func (s *Situation) hasBetterMatch(a *Answer) bool {
	return s.find(func(other *Answer) bool {
		return other.hasData() && other.GroupID != a.GroupID && (s.isOwnGroup(other.GroupID) || s.isRecognizedBy(&other.Report) ||
			other.HasLeader && s.isConfigured(other) && s.listedShare(&other.Report) > s.listedShare(&a.Report))
	}) != nil
}

// listedShare returns the share of the configured addresses at which a group has or had members.
func (s *Situation) listedShare(r *Report) float64 {
	configured := slices.Concat(s.Join, s.InitialCluster)
	if s.IsListed {
		configured = append(configured, s.Self.Address)
	}
	return s.shareOf(configured, r)
}

func (s *Situation) shareOf(addresses []string, r *Report) float64 {
	listed, members := 0, slices.Concat(r.Members, r.Former)
	for _, address := range addresses {
		if node := s.at(address); node != nil { // the configuration may have another name for it
			address = node.Address
		}
		if memberAt(members, address).ID != 0 {
			listed++
		}
	}
	return float64(listed) / float64(max(1, len(addresses)))
}

// isNeighbor reports whether a node belongs to a group that has nothing to do with this node. A
// group at most of the configured addresses may be this node's own, from before an edit.
func (s *Situation) isNeighbor(r *Report) bool {
	return r != nil && r.GroupID != 0 && !s.pointsTo(r.GroupID) && s.listedShare(r) <= 0.5
}

// isInheritedBy reports whether the group of a has all writes that this node's files have.
func (s *Situation) isInheritedBy(a *Answer) bool {
	if s.Self.State == Removed { // its log has ended with its removal
		return (s.isOwnGroup(a.GroupID) || s.isSuccessor(a)) && memberWithID(a.Former, s.Self.NodeID).ID != 0
	}
	return !s.Self.HasLeader && slices.ContainsFunc(a.Inherited, func(end LogEnd) bool {
		return end.GroupID == s.Self.GroupID && cmp.Or(cmp.Compare(s.Self.LogTerm, end.Term), cmp.Compare(s.Self.LogIndex, end.Index)) <= 0
	})
}
