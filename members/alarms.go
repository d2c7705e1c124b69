package members

import (
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/members/alarm"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
)

// Alarms that the log keeps, as in etcd: all members act on the fault of one.
const (
	NoSpace = "NOSPACE" // its data are above its quota: growing writes are refused everywhere
	Corrupt = "CORRUPT" // its content differs from that of the others
	Foreign = "FOREIGN" // another cluster takes it for one of its members: see foreign.go
)

// Alarms that the log does not keep. Most of them are raised where the log cannot be written: without a quorum, or on a full disk. Each member tells the others its own
// alarms in RAFT HELLO, and finds out by itself which members are missing. So every member knows of all alarms. An alarm of this kind ends when its reason does.
const (
	LowDisk  = "LOWDISK"  // a member's disk will soon be full
	Slots    = "SLOTS"    // some slots of a cluster of shards are not served
	FullDisk = "FULLDISK" // it is full but for the reserve
	NoMemory = "NOMEMORY" // a member refuses growing writes by maxmemory

	lost        = "LOST"        // a member does not answer
	certificate = "CERTIFICATE" // this node and a member, or a stranger at Raft's port, do not accept each other's certificates
	slowLink    = "SLOWLINK"    // the round trip to a member is too long for Raft's timing
)

// lostAfter is how long a member may be silent. A restart takes less, unless there is much to load.
const lostAfter = 5 * time.Second

// SetAlarm raises or disarms an alarm through the log, and returns when that is applied.
func (g *Group) SetAlarm(name string, node uint64, raised bool) error {
	return g.Await(alarmRequest(name, node, raised)...)
}

// SetAlarmSoon is SetAlarm without waiting. Nobody learns of a request that is lost.
func (g *Group) SetAlarmSoon(name string, node uint64, raised bool) {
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
		reason := "the data are above quota-bytes: growing writes are refused on all members; delete and compact, or raise the quota"
		switch a.Name {
		case Corrupt:
			reason = "what this member holds differs from the others: replace it"
		case Foreign:
			reason = ClaimedReason
		}
		list = append(list, alarm.Alarm{Name: a.Name, Node: a.Node, Reason: reason})
	}
	own, members := g.replica.ID(), g.Members()
	list = append(list, of(own, g.Faults())...)
	list = append(list, of(own, g.apart(members))...)
	list = append(list, g.strangers(members)...)
	for _, m := range members {
		if m.Node != own {
			list = append(list, of(m.Node, g.alarmsOf(m))...)
		}
		for i := range list {
			if list[i].Node == m.Node {
				list[i].Member = m.Client
			}
		}
	}
	return alarm.Sort(list)
}

// of returns a copy of the alarms in which a node is the member that has them.
func of(node uint64, list []alarm.Alarm) []alarm.Alarm {
	list = slices.Clone(list)
	for i := range list {
		list[i].Node = node
	}
	return list
}

// alarmsOf lists the alarms of another member: those that it has told, or that it does not answer.
func (g *Group) alarmsOf(m Member) []alarm.Alarm {
	h, fresh := g.News(m.Node)
	silence := g.Silence(m.Node)
	g.mu.Lock()
	err := g.failed[m.Client]
	g.mu.Unlock()
	if fresh {
		err = nil // it has moved, and was heard from its new address
	}
	switch {
	case isCertificate(err):
		return []alarm.Alarm{{Name: certificate, Reason: oneLine(err.Error())}}
	case err == errForeign:
		return []alarm.Alarm{{Name: Foreign, Reason: err.Error()}}
	case silence < lostAfter:
		return slices.Concat(h.Faults, g.Origin.Timing.slow(h.Trip()))
	case err == nil:
		err = errors.New("nobody knows where it is")
	}
	return []alarm.Alarm{{Name: lost, Reason: "this member does not answer: " + oneLine(err.Error())}}
}

// triesEvery is somewhat longer than the time after which a member tries again when its certificate was refused.
const triesEvery = 10 * time.Second

// strangers are alarms about hosts whose certificates Raft's port refused. A member that does not answer now may be at such a host, and has an alarm of its own.
func (g *Group) strangers(members []Member) (list []alarm.Alarm) {
	for _, r := range g.replica.Refusals() {
		if !slices.ContainsFunc(members, func(m Member) bool { return g.mayBeAt(&m, r.Host) || g.isBack(&m, r) }) {
			list = append(list, alarm.Alarm{Name: certificate, Member: r.Host, Reason: oneLine(r.Reason)})
		}
	}
	return list
}

// mayBeAt tells whether a member that does not answer now may be at a host. A member that is known by a name may be at any host.
func (g *Group) mayBeAt(m *Member, host string) bool {
	at, _, _ := net.SplitHostPort(m.Raft)
	if net.ParseIP(at) != nil && at != host || m.Node == g.replica.ID() {
		return false
	}
	h, heard := g.Last(m.Node)
	return !heard || h.Age > 2*roundEvery
}

// isBack tells whether a refused host is that of a member which has a good certificate now. It need not have tried Raft's port again: a follower only talks to the leader.
func (g *Group) isBack(m *Member, r replica.Refusal) bool {
	at, _, _ := net.SplitHostPort(m.Raft)
	h, heard := g.Last(m.Node)
	return at == r.Host && m.Node != g.replica.ID() && heard && r.Age > triesEvery && h.Age < r.Age
}

// QuorumHasRoom tells whether the voters whose disks are not full are a quorum. One full disk stops only the clients of its node: the others go on, and that member ends when its
// disk has nothing left. If the same happened to most voters, the group would end.
func (g *Group) QuorumHasRoom() bool {
	voters := g.replica.Membership().Voters
	full := 0
	for _, voter := range voters {
		faults := g.Faults()
		if voter != g.replica.ID() {
			h, _ := g.Last(voter) // a member that was full when it was last heard may have ended because of it
			faults = h.Faults
		}
		if slices.ContainsFunc(faults, func(a alarm.Alarm) bool { return a.Name == FullDisk }) {
			full++
		}
	}
	return len(voters) < 2 || len(voters)-full > len(voters)/2
}

// Corrupted lists the nodes that have the alarm CORRUPT.
func (g *Group) Corrupted() (list []uint64) {
	for _, a := range g.machine.Alarms() {
		if a.Name == Corrupt {
			list = append(list, a.Node)
		}
	}
	return list
}

// raiseCorrupt raises the alarm for each node that a comparison has named, if this node leads. It raises it again if it was disarmed and nothing was mended. It logs the nodes
// when they have changed; said holds those that were logged last.
func (g *Group) raiseCorrupt(f finding, said *[]uint64, more ...any) {
	for _, node := range f.differ {
		if g.Leads() && !slices.Contains(g.machine.Alarms(), sm.Alarm{Name: Corrupt, Node: node}) {
			g.SetAlarmSoon(Corrupt, node, true)
		}
	}
	if slices.Equal(*said, f.differ) {
		return
	}
	*said = f.differ
	g.Log.Error("CORRUPT: members differ in what they hold at the same revision; replace the members named here by new nodes with empty directories",
		append([]any{"nodes", strings.Join(FormatIDs(f.differ), " "), "revision", f.revision, "hashes", f.text()}, more...)...)
}

// FormatIDs is FormatID for a list.
func FormatIDs(nodes []uint64) (list []string) {
	for _, node := range nodes {
		list = append(list, FormatID(node))
	}
	return list
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
