package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
)

// Group is the state of a group, as its members describe it.
type Group struct {
	QueriedID string // of the node that listed the members
	Term      string
	HasLeader bool
	Advice    string // of that node if it has no leader: what it waits for, and what to do
	Members   []Member
	Alarms    []Alarm // after SetShards, those of all shards, most urgent first
	Shards    []Shard // none if the group is not a shard
}

// Member is one node of a group.
type Member struct {
	// These fields come from the node that listed the members.
	ID             string
	Name           string // empty without node-name
	Role           string // voter, learner or local
	IsLeader       bool
	Address        string
	Reachable      bool // that node has had contact with the member recently
	UnreachableFor time.Duration
	AppliedIndex   int64         // negative if unknown
	LogSyncTime    time.Duration // zero if the member has not synced recently

	// These fields come from the member itself: see SetInfo.
	Responded       bool
	Err             error // why the query of the member failed
	IsStopping      bool
	Version         string
	Uptime          time.Duration
	Revision        uint64
	ClientCount     int64
	MemoryBytes     int64
	MaxMemoryBytes  int64
	Databases       []Database
	DiskBytes       int64
	DiskFreeBytes   int64 // negative if unknown
	ReplicationLink ReplicationLink
	Backup          BackupState
	Warnings        []string // about its configuration, from RAFT INFO
}

// QueryGroup asks one node what it knows about its group. do sends a command to that node.
func QueryGroup(do func(args ...string) (client.Reply, error)) (Group, error) {
	info, err := do("RAFT", "INFO")
	if err != nil {
		return Group{}, err
	}
	g := Group{QueriedID: info.Pairs()["node"], Term: info.Pairs()["term"], Advice: info.Pairs()["advice"]}
	members, err := do("RAFT", "MEMBERS")
	if err != nil {
		return Group{}, err
	}
	for _, r := range members.List {
		m := parseMember(r.Pairs())
		g.Members = append(g.Members, m)
		g.HasLeader = g.HasLeader || m.IsLeader
	}
	alarms, err := do("RAFT", "ALARM", "LIST")
	g.Alarms = ParseAlarms(alarms)
	return g, err
}

func parseMember(f map[string]string) Member {
	return Member{
		ID: f["node"], Name: f["name"], Role: f["role"], IsLeader: f["leader"] == "1", Address: f["client"],
		Reachable:      f["heard-ms"] != "-1",
		UnreachableFor: time.Duration(client.Number(f["silent-ms"])) * time.Millisecond,
		AppliedIndex:   client.Number(f["applied"]),
		LogSyncTime:    time.Duration(client.Number(f["disk-us"])) * time.Microsecond,
	}
}

// SetInfo records the member's reply to INFO.
func (m *Member) SetInfo(info client.Reply) {
	f := client.InfoFields(info.Text)
	m.Responded = true
	_, m.IsStopping = f["shutdown_in_milliseconds"]
	m.Version = f["redoubt_version"]
	m.Uptime = time.Duration(client.Number(f["uptime_in_seconds"])) * time.Second
	m.Revision = uint64(client.Number(f["revision_current"]))
	m.AppliedIndex = max(m.AppliedIndex, client.Number(f["applied_index"]))
	m.ClientCount = client.Number(f["connected_clients"])
	m.MemoryBytes = client.Number(f["used_memory"])
	m.MaxMemoryBytes = client.Number(f["maxmemory"])
	m.DiskBytes = client.Number(f["disk_bytes"])
	m.DiskFreeBytes = client.Number(cmp.Or(f["disk_free_bytes"], "-1"))
	m.ReplicationLink = ParseLink(f)
	m.Backup = ParseBackup(f)
	m.Databases = ParseDatabases(info.Text)
}

// IsLocal reports whether the member is a local member, whose absence is normal.
func (m *Member) IsLocal() bool { return m.Role == "local" }

// IsLost reports whether neither the group nor the caller can reach the member.
func (m *Member) IsLost() bool { return !m.Reachable && !m.Responded }

// SetShards records the shards of the cluster, if any, and merges their alarms with the group's.
func (g *Group) SetShards(shards []Shard) {
	names := map[string]string{}
	for _, m := range g.Members {
		names[m.ID] = m.Name
	}
	g.Shards = shards
	g.Alarms = merge(g.Alarms, shards, names)
}

// NameMembers gives each member the name under which it is displayed, and sorts them by it.
// Local members come last.
func (g *Group) NameMembers(displayName func(Member) string) {
	for i, m := range g.Members {
		g.Members[i].Name = displayName(m)
	}
	rank := map[bool]int{true: 1}
	slices.SortFunc(g.Members, func(a, b Member) int { return cmp.Or(rank[a.IsLocal()]-rank[b.IsLocal()], cmp.Compare(a.Name, b.Name)) })
}

// LocalsText returns a clause on the local members, or "" if there are none.
func (g *Group) LocalsText() string {
	var all, answering, clients int64
	for _, m := range g.Members {
		if m.IsLocal() {
			if all, clients = all+1, clients+m.ClientCount; !m.IsLost() {
				answering++
			}
		}
	}
	if all == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d local members answer, with %d connections", answering, all, clients)
}

// ReplicationLink returns the link to the replication source as the leader sees it, or else another
// member. Its Source is empty unless the group is a replica.
func (g *Group) ReplicationLink() (link ReplicationLink) {
	for _, m := range g.Members {
		if m.ReplicationLink.Source != "" && (link.Source == "" || m.IsLeader) {
			link = m.ReplicationLink
		}
	}
	return link
}

// Backup returns the state of the continuous backup, as the leader sees it.
func (g *Group) Backup() BackupState {
	for _, m := range g.Members {
		if m.IsLeader {
			return m.Backup
		}
	}
	return BackupState{}
}

// CountVoters returns the number of voters that match, and of all voters.
func (g *Group) CountVoters(match func(*Member) bool) (matching, all int) {
	for _, m := range g.Members {
		if m.Role != "voter" {
			continue
		}
		all++
		if match(&m) {
			matching++
		}
	}
	return matching, all
}
