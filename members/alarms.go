package members

import (
	"cmp"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/members/alarm"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
)

// Alarms that are stored in the log, as in etcd: all members react to the problem of one.
const (
	NoSpace = health.NoSpace // the member's data exceed its quota: all members refuse writes that need more space
	Corrupt = health.Corrupt // the member's content differs from that of the others
	Foreign = health.Foreign // another group considers the node one of its members: see foreign.go
)

// The other alarms of package health are not stored in the log. Most of them are raised when the
// log cannot be written: without a quorum, or on a full disk. Each member reports its own alarms to
// the others in RAFT HELLO, and detects by itself which members are missing. So every member knows
// all alarms. Such an alarm is cleared when its cause goes away. These are about other members:
const (
	lost        = health.Lost        // a member does not answer
	certificate = health.Certificate // this node and a member, or an unknown host at Raft's port, reject each other's certificates
	slowLink    = health.SlowLink    // the round trip to a member is too long for Raft's timing
)

// lostAfter is how long a member may be silent. A restart takes less, unless there is much to load.
const lostAfter = 5 * time.Second

// SetAlarm raises or disarms an alarm through the log, and returns when that is applied.
func (g *Group) SetAlarm(name string, node uint64, raised bool) error {
	return g.SubmitAndWait(alarmRequest(name, node, raised)...)
}

// SetAlarmAsync is SetAlarm without waiting. A lost request is not reported.
func (g *Group) SetAlarmAsync(name string, node uint64, raised bool) {
	g.Submit(alarmRequest(name, node, raised), nil)
}

func alarmRequest(name string, node uint64, raised bool) [][]byte {
	state := "0"
	if raised {
		state = "1"
	}
	return [][]byte{[]byte(sm.AlarmCommand), []byte(name), strconv.AppendUint(nil, node, 10), []byte(state)}
}

// Alarms lists all alarms that are raised, as far as this node knows.
func (g *Group) Alarms() (list []alarm.Alarm) {
	for _, a := range g.machine.Alarms() {
		reason := "the data exceeds quota-bytes: all members refuse writes that need more space; delete and compact, or raise the quota"
		switch a.Name {
		case Corrupt:
			reason = "this member's data differs from that of the others: replace it, or stop it and run redoubt repair"
			if g.IsOutvoted(a.NodeID) {
				reason += "; it serves no data until then"
			}
		case Foreign:
			reason = ClaimedReason
		case health.DataLoss:
			reason = cmp.Or(g.Lifecycle.loss.Load().Reason, "the group has resumed after a loss of data") + lossAdvice
		case health.Diverged:
			reason = "the continuous backup has changes that this group never had, so it was started from a copy or an earlier state " +
				"of its disks, and uploads nothing: give it a new backup-url, or remove that and disarm this alarm"
		}
		list = append(list, alarm.Alarm{Name: a.Name, NodeID: a.NodeID, Reason: reason})
	}
	own, members := g.replica.ID(), g.AllMembers()
	list = append(list, withNode(own, g.LocalAlarms())...)
	list = append(list, withNode(own, g.splitGroupAlarms(members))...)
	list = append(list, g.unknownHostAlarms(members)...)
	for _, m := range members {
		if m.NodeID != own {
			list = append(list, withNode(m.NodeID, g.alarmsOf(m))...)
		}
		list = append(list, g.stalledAlarms(m, list)...)
		for i := range list {
			if list[i].NodeID == m.NodeID {
				list[i].MemberAddress = m.ClientAddress
			}
		}
	}
	return alarm.Sort(list)
}

// withNode returns a copy of the alarms with their NodeID set to node.
func withNode(node uint64, list []alarm.Alarm) []alarm.Alarm {
	list = slices.Clone(list)
	for i := range list {
		list[i].NodeID = node
	}
	return list
}

// alarmsOf lists the alarms of another member: those that it reported, or one that says that it
// does not answer.
func (g *Group) alarmsOf(m Member) []alarm.Alarm {
	h, fresh := g.RecentStatus(m.NodeID)
	if m.Role == replica.Local { // its absence is normal
		if !fresh {
			return nil
		}
		return h.Alarms
	}
	silence := g.Silence(m.NodeID)
	g.mu.Lock()
	err := g.helloErrsByAddress[m.ClientAddress]
	g.mu.Unlock()
	if fresh {
		err = nil // the member has moved, and answered from its new address
	}
	switch {
	case isCertificateError(err):
		return []alarm.Alarm{{Name: certificate, Reason: oneLine(err.Error())}}
	case err == errForeign:
		return []alarm.Alarm{{Name: Foreign, Reason: err.Error()}}
	case silence < lostAfter:
		return slices.Concat(h.Alarms, g.JoinPlan.Timing.slowLinkAlarms(h.RoundTrip()))
	case err == nil:
		err = errors.New("its address is unknown")
	}
	return []alarm.Alarm{{Name: lost, Reason: "this member does not answer: " + oneLine(err.Error())}}
}

// certificateRetryInterval is somewhat longer than the time after which a member retries when its
// certificate was refused.
const certificateRetryInterval = 10 * time.Second

// unknownHostAlarms returns alarms about hosts whose certificates Raft's port refused. It
// skips hosts where a member that does not answer may be, since that member has an alarm of its
// own.
func (g *Group) unknownHostAlarms(members []Member) (list []alarm.Alarm) {
	for _, r := range g.replica.Refusals() {
		if !slices.ContainsFunc(members, func(m Member) bool { return g.mayBeAt(&m, r.Host) || g.hasValidCertificateAgain(&m, r) }) {
			list = append(list, alarm.Alarm{Name: certificate, MemberAddress: r.Host, Reason: oneLine(r.Reason)})
		}
	}
	return list
}

// mayBeAt reports whether a member that does not answer now may be at a host. A member that is
// known by a host name may be at any host.
func (g *Group) mayBeAt(m *Member, host string) bool {
	at, _, _ := net.SplitHostPort(m.RaftAddress)
	if net.ParseIP(at) != nil && at != host || m.NodeID == g.replica.ID() || m.Role == replica.Local {
		return false
	}
	h, known := g.LastStatus(m.NodeID)
	return !known || h.Age > 2*roundInterval
}

// hasValidCertificateAgain reports whether a refused host belongs to a member that has a valid
// certificate now. The member need not have retried Raft's port, since a follower only talks
// to the leader.
func (g *Group) hasValidCertificateAgain(m *Member, r replica.TLSRefusal) bool {
	at, _, _ := net.SplitHostPort(m.RaftAddress)
	h, known := g.LastStatus(m.NodeID)
	return at == r.Host && m.NodeID != g.replica.ID() && known && r.Age > certificateRetryInterval && h.Age < r.Age
}

// QuorumHasDiskSpace reports whether the voters whose disks are not full are a quorum. One full
// disk stops only the clients of its node: the others continue, and that member exits when its disk
// has no space left. If the same happened to a majority of the voters, the group would stop.
func (g *Group) QuorumHasDiskSpace() bool {
	voters := g.replica.Membership().Voters
	full := 0
	for _, voter := range voters {
		alarms := g.LocalAlarms()
		if voter != g.replica.ID() {
			h, _ := g.LastStatus(voter) // a member whose disk was full at its last answer may have exited because of that
			alarms = h.Alarms
		}
		if slices.ContainsFunc(alarms, func(a alarm.Alarm) bool { return a.Name == health.FullDisk }) {
			full++
		}
	}
	return len(voters) < 2 || len(voters)-full > len(voters)/2
}

// Corrupted lists the nodes that have the alarm CORRUPT.
func (g *Group) Corrupted() (list []uint64) {
	for _, a := range g.machine.Alarms() {
		if a.Name == Corrupt {
			list = append(list, a.NodeID)
		}
	}
	return list
}

// raiseCorrupt raises the alarm for each node that a comparison found to differ, if this node is
// the leader. It raises the alarm again if it was disarmed without a fix. It logs the nodes when
// the list changes; logged holds the list that was logged last.
func (g *Group) raiseCorrupt(f hashComparison, logged *[]uint64, more ...any) {
	for _, node := range f.divergentNodes {
		if !g.IsLeader() {
			break
		}
		isRaised := slices.Contains(g.machine.Alarms(), sm.Alarm{Name: Corrupt, NodeID: node})
		if isOutvoted := g.isOutvotedIn(f, node); isOutvoted || !isRaised { // a new alarm replaces an old record
			g.recordOutvoted(node, isOutvoted)
		}
		if !isRaised && !g.IsOutvoted(g.replica.ID()) {
			g.SetAlarmAsync(Corrupt, node, true)
		}
	}
	if slices.Equal(*logged, f.divergentNodes) {
		return
	}
	*logged = f.divergentNodes
	g.Log.Error("CORRUPT: members differ in what they hold at the same revision; replace the members named here by new nodes with empty "+
		"directories",
		append([]any{"nodes", strings.Join(FormatIDs(f.divergentNodes), " "), "revision", f.revision, "hashes", f.text()}, more...)...)
}

// FormatIDs is FormatID for a list.
func FormatIDs(nodes []uint64) (list []string) {
	for _, node := range nodes {
		list = append(list, FormatID(node))
	}
	return list
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
