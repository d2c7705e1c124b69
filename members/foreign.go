package members

import (
	"errors"

	"github.com/redoubt-db/redoubt/members/alarm"
)

// A member whose disk was lost may be started again by the command that once formed the cluster. It then forms another one:
//
//	redoubt --port 7001 --dir node1      # with node1 emptied; 7002 and 7003 are still there
//
// It cannot know of the others, and clients would write to it what the others never get. But the others know its address. They find a node of another cluster there, raise
// the alarm FOREIGN, and tell the node which member they expected. The node raises FOREIGN too, if it has just formed a cluster of one, and refuses growing writes until an
// operator has decided.
//
// A node that was put there on purpose, such as a restored backup, raises nothing: its directory is not new.

var errForeign = errors.New("a node of another cluster answers at this member's address: if the member lost its disk, start it with an empty directory and --join; if it is gone for good, RAFT REMOVE it")

// ClaimedReason is what clients of such a node are told.
const ClaimedReason = "members of another cluster take this node for one of theirs: if it lost its disk, start it with an empty directory and --join; " +
	"else RAFT REMOVE that member there, and RAFT ALARM DISARM FOREIGN here"

// Founds tells whether this start has formed a cluster of one in an empty directory. The others may ask before the first entry of the log
// has made this node a member.
func (g *Group) Founds() bool {
	m := g.replica.Membership()
	return g.Origin.Fresh && g.Origin.Cluster == 0 && len(m.Voters)+len(m.Learners) <= 1
}

// claim is called when a member of another cluster, which is reached at a client address, expects a member of its own here.
func (g *Group) claim(by string) {
	if !g.Founds() {
		return
	}
	g.mu.Lock()
	known := g.claimed
	g.claimed = true
	g.mu.Unlock()
	if known {
		return // the alarm was raised, and may have been disarmed
	}
	g.Log.Error("This node has formed a cluster, and members of another one take it for one of theirs: it refuses growing writes", "asked by", by)
	if g.Ready() {
		g.Submit(alarmRequest(Foreign, g.replica.ID(), true), nil)
	}
}

// AdmitClaim raises the alarm for a claim that came before anything could be written.
func (g *Group) AdmitClaim() {
	g.mu.Lock()
	claimed := g.claimed
	g.mu.Unlock()
	if claimed {
		_ = g.Await(alarmRequest(Foreign, g.replica.ID(), true)...) // a node alone that cannot write refuses writes anyway
	}
}

// expected returns the member that the log has at a client address, or 0.
func (g *Group) expected(address string) uint64 {
	membership := g.replica.Membership()
	for _, m := range g.machine.Members() {
		if _, ok := membership.Role(m.Node); ok && m.Client == address {
			return m.Node
		}
	}
	return 0
}

// apart returns an alarm if this node is a cluster of one, and its initial-cluster names a node of another cluster. That happens when the directive is added after a first start,
// such as the one that installing the package makes.
func (g *Group) apart(members []Member) []alarm.Alarm {
	if len(members) != 1 {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, contact := range addressList(g.Conf.String("initial-cluster")) {
		if g.failed[contact] == errForeign {
			return []alarm.Alarm{{Name: Foreign, Reason: "this node is a cluster of one, and " + contact + " of its initial-cluster belongs to another: " +
				"keep the directory of the node whose data count, and start the others with empty directories"}}
		}
	}
	return nil
}
