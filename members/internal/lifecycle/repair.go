package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// A member with damaged files is replaced like one that has lost its disk. It cannot keep its ID,
// because it may have forgotten its votes and the entries that it has acknowledged.
//
// Its files may be the last copy of some writes. So it first has the group commit an entry while
// its own Raft is not running. Then a quorum of other members has that entry, and all before it.
// Watching the applied index would not prove that: the group may be applying earlier entries.
//
// Safety rests on that alone. Members also repair one at a time, to spare the leader, but that is
// not guaranteed if they cannot reach each other.

// QueuedReason is also how members recognize each other's readiness for a repair.
const QueuedReason = "members are repaired one at a time"

// repairAfter is how long a repair waits for a silent member that may begin its own.
const repairAfter = 3 * time.Second

func (s *Situation) decideRepair() Decision {
	if s.RecentRepair != "" && !s.IsManualRepair {
		return Decision{Action: Wait, Reason: s.RecentRepair}
	}
	var obstacles []string
	for i := range s.Answers {
		a := &s.Answers[i]
		obstacle := s.repairObstacle(a)
		if obstacle == "" {
			return s.queueRepair(a)
		}
		obstacles = append(obstacles, a.Contact+": "+obstacle)
	}
	return decision(Wait, "the group has committed nothing without it: %s", strings.Join(obstacles, "; "))
}

// repairObstacle returns "" if an answer shows a group that can replace this node.
func (s *Situation) repairObstacle(a *Answer) string {
	old, former := s.oldMember(a), memberWithID(a.Former, s.Self.NodeID)
	switch {
	case a.State == "":
		return describeError(a.Err)
	case !a.hasData():
		return "it is damaged too, or has not joined"
	case !s.isOwnGroup(a.GroupID):
		return "it belongs to another group"
	case !a.HasLeader:
		return "it has no leader"
	case !a.IsServing:
		return "it is starting"
	case old.ID == 0 && !s.IsManualRepair && !(former.WasReplaced && former.Address == s.Self.Address):
		return "it does not list this node as a member; to join nevertheless, stop this node and run redoubt repair"
	case slices.Contains(a.Reachable, old.ID): // this directory may be a copy
		return fmt.Sprintf("member %016x has answered it a moment ago", old.ID)
	case len(a.Corrupt) > 0:
		return memberWithID(a.Members, a.Corrupt[0]).Address + " has the alarm CORRUPT, so its data must not be copied"
	}
	return ""
}

func describeError(text string) string {
	if text == DataLoadingError {
		return "it is loading its data"
	}
	switch code, _, _ := strings.Cut(text, " "); code {
	case "LOADING": // two nodes must not quote each other's replies without end
		return "it is damaged too, or has not joined"
	case "NOAUTH", "WRONGPASS", "NOPERM":
		return code + ", so set join-user and join-password (by default masteruser and masterauth) to a user that may run RAFT"
	}
	return cmp.Or(text, "no answer")
}

// oldMember returns this node as the group knows it, or the zero value.
func (s *Situation) oldMember(a *Answer) Member {
	if m := memberWithID(a.Members, s.Self.NodeID); m.ID != 0 || s.IsManualRepair {
		return m
	}
	return memberAt(a.Members, s.Self.Address)
}

// queueRepair waits while another member is copying the data, or is ready for its repair and has a
// lower ID.
func (s *Situation) queueRepair(via *Answer) Decision {
	d := Decision{Action: Repair, Reason: "its group works without it", Via: via.Contact, OldNodeID: s.oldMember(via).ID}
	for _, a := range s.Answers {
		m := memberAt(via.Members, a.Contact)
		runsRaft := a.hasData() || a.State == Empty && a.NodeID != 0
		switch isCopying := runsRaft && a.GroupID == via.GroupID && !a.IsServing && (a.NodeID != m.ID || m.IsLearner); {
		case m.ID == 0 && isCopying && a.State == Empty: // its old ID is removed, and its new one not listed yet
			return decision(Wait, "%s, and %s is first", QueuedReason, a.Contact)
		case m.ID == 0 || m.ID == d.OldNodeID:
		case isCopying, a.IsQueued && m.ID < d.OldNodeID:
			return decision(Wait, "%s, and %s is first", QueuedReason, m.Address)
		case !runsRaft:
			d.After, d.Reason = repairAfter, QueuedReason+", and "+m.Address+" may be first"
		}
	}
	return d
}
