package members

import (
	"errors"
	"slices"

	"github.com/redoubt-db/redoubt/members/alarm"
)

// A member whose disk was lost may be restarted with the command that once formed the group. It
// then forms a second group:
//
//	redoubt --port 7001 --dir node1      # with node1 emptied; 7002 and 7003 are still there
//
// The node cannot know about the others, and clients would write data to it that the others never
// get. But the others know its address. They find a node of another group there, raise the alarm
// FOREIGN, and tell the node which member they expected. If the node has just formed a group of
// one, it raises FOREIGN too, and is neither ready nor accepts writes. lifecycle.Decide says
// whether it returns to its group by itself; otherwise an operator decides.
//
// A node that was put there on purpose, such as a restored backup, raises nothing, because its
// directory is not new. But see split.go.

var errForeign = errors.New("a node of another cluster answers at this member's address: if the member lost its disk, start it with an " +
	"empty directory and --join; if it is gone for good, RAFT REMOVE it")

var errResuming = errors.New("the node at its address is resuming the group, or has not joined the resumed group yet")

// otherGroupError returns the error for an answer from another group. While a group resumes, its
// members briefly belong to two groups, and the new one names the old one only after its startup.
func (l *Lifecycle) otherGroupError(h *HelloReply) error {
	g := l.g
	own, _ := l.records()
	isRelated := slices.Contains(own.loss.Predecessors, h.GroupID) ||
		slices.Contains(parseRecords(h.SharedDirectives, h.GroupID).loss.Predecessors, g.replica.Cluster())
	if g.Conf.Bool("resume-after-data-loss") && (isRelated || h.Loading || g.State.IsStarting() && len(g.Members()) == 1) {
		return errResuming
	}
	return errForeign
}

// ClaimedReason is the explanation that clients of such a node get.
const ClaimedReason = "members of another cluster take this node for one of theirs: if it lost its disk, start it with an empty " +
	"directory and --join; " +
	"else RAFT REMOVE that member there, and RAFT ALARM DISARM FOREIGN here"

// FormedNewGroup reports whether this process has formed a group of one in an empty directory.
// Other nodes may connect before the first log entry has made this node a member.
func (g *Group) FormedNewGroup() bool {
	m := g.replica.Membership()
	return g.JoinPlan.IsFirstStartup && g.JoinPlan.GroupID == 0 && len(m.Voters)+len(m.Learners) <= 1
}

// handleForeignClaim is called when a member of another group expects one of its own members here.
// by is that member's client address.
func (g *Group) handleForeignClaim(by string) {
	isMember := g.Lifecycle.authenticatesCallers()
	claim := splitClaim{isTrusted: isMember || g.DefaultLacksHello != nil && g.DefaultLacksHello()}
	if checkAddresses("", []string{by}, 1) == nil {
		claim.address = by
	}
	if isMember {
		g.Lifecycle.addCaller(by)
	}
	g.split.onClaim(claim)
	if !g.FormedNewGroup() {
		return
	}
	g.mu.Lock()
	known := g.claimedByOtherGroup
	g.claimedByOtherGroup = true
	g.mu.Unlock()
	if known {
		return // the alarm was raised, and may have been disarmed
	}
	g.Log.Error("This node has formed a group, but another group counts it as a member: it refuses writes", "asked by", by)
	if g.IsLogReplayed() {
		g.Submit(alarmRequest(Foreign, g.replica.ID(), true), nil)
	}
}

// RaisePendingForeignAlarm raises the alarm for a claim that arrived before the log could be
// written.
func (g *Group) RaisePendingForeignAlarm() {
	g.mu.Lock()
	claimed := g.claimedByOtherGroup
	g.mu.Unlock()
	if claimed {
		g.Lifecycle.isUnused.Store(true)
		_ = g.SubmitAndWait(alarmRequest(Foreign, g.replica.ID(), true)...) // a single node that cannot write the log refuses writes anyway
	}
}

// memberAt returns the member that the log has at a client address, or 0. A node that has
// not joined yet expects nobody.
func (g *Group) memberAt(address string) uint64 {
	membership := g.replica.Membership()
	for _, m := range g.machine.Members() {
		if _, ok := membership.Role(m.NodeID); ok && m.ClientAddress == address && g.role() != 0 {
			return m.NodeID
		}
	}
	return 0
}

// splitGroupAlarms returns an alarm if this node is a group of one and its initial-cluster names a
// node of another group. That happens when the directive is added after a first start, such as the
// one that installing the package triggers. It also reports what splitWatch has found.
func (g *Group) splitGroupAlarms(members []Member) []alarm.Alarm {
	if reason := g.split.reason.Load(); reason != nil {
		return []alarm.Alarm{{Name: Foreign, Reason: *reason}}
	}
	if len(members) != 1 {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, contact := range addressList(g.Conf.String("initial-cluster")) {
		if g.helloErrsByAddress[contact] == errForeign {
			return []alarm.Alarm{{Name: Foreign, Reason: "this node is a group with one member, and " + contact +
				" of its initial-cluster belongs to another: " +
				"keep the directory of the node whose data count, and start the others with empty directories"}}
		}
	}
	return nil
}
