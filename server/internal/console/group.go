package console

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/health"
)

// The time spans of the charts, and how long one query of the group serves all browsers.
const (
	spanShort     = 15 * time.Minute
	spanLong      = 6 * time.Hour
	groupCacheTTL = time.Second
	memberTimeout = time.Second // for all replies of another member
)

// GroupPage is the content of the first screen.
type GroupPage struct {
	Summary   HealthSummary  `json:"summary"`
	Term      string         `json:"term"`
	Revision  string         `json:"revision"`
	Shards    []ShardRow     `json:"shards,omitempty"`
	Members   []MemberRow    `json:"members"`
	Alarms    []health.Alarm `json:"alarms"`
	Log       []LogLine      `json:"log"`
	Span      int64          `json:"span"` // of the charts, in seconds
	MaxMemory int64          `json:"maxmemory"`
	Quota     int64          `json:"quota"`
	NoLog     string         `json:"nolog,omitempty"`    // why the user does not get the log
	NoCharts  string         `json:"nocharts,omitempty"` // why the user does not get the charts

	queriedAt       time.Time
	replicationLink health.ReplicationLink // to the replication source; its Source is "" if there is none
	hasQuorum       bool                   // this node can answer a linearizable read
}

// MemberRow is a row of the table, and its lines in the charts. Texts are empty where nothing is
// known.
type MemberRow struct {
	Name        string `json:"name"`
	Responding  bool   `json:"responding"`
	Severity    string `json:"severity"` // ok, warn or bad
	State       string `json:"state"`
	Role        string `json:"role"`
	Address     string `json:"address"`
	Version     string `json:"version"`
	Uptime      string `json:"uptime"`
	Lag         string `json:"lag"`
	Sync        string `json:"sync"`
	Clients     string `json:"clients"`
	Memory      string `json:"memory"`
	Disk        string `json:"disk"`
	Free        string `json:"free"`                  // disk space
	LastContact int64  `json:"lastContact,omitempty"` // of an unreachable member, in milliseconds since 1970

	LoadHistory *LoadHistory `json:"load,omitempty"`

	nodeID          string
	isSelf          bool
	reachable       bool
	unreachableFor  time.Duration
	revision        uint64
	replicationLink health.ReplicationLink
	backup          health.BackupState
}

// LoadHistory has the samples that a node recorded at equal intervals, oldest first. A negative
// number is a missing sample.
type LoadHistory struct {
	Now      int64   `json:"now"`  // of the newest, in milliseconds since 1970
	Step     int64   `json:"step"` // in milliseconds
	Commands []int64 `json:"commands"`
	Write    []int64 `json:"write"` // microseconds
	Memory   []int64 `json:"memory"`
	Disk     []int64 `json:"disk"`
}

type groupRequest struct {
	Long bool `json:"long"`
}

func (c userConsole) group(ctx context.Context, q groupRequest) (any, error) {
	span := spanShort
	if q.Long {
		span = spanLong
	}
	g, err := c.readGroup(ctx, span)
	if err != nil {
		return nil, err
	}
	return c.filterByPermissions(g), nil
}

// readGroup queries all members, unless a recent result is cached.
func (c *Console) readGroup(ctx context.Context, span time.Duration) (*GroupPage, error) {
	c.groupMu.Lock()
	defer c.groupMu.Unlock()
	if g := c.groupPageBySpan[span]; g != nil && time.Since(g.queriedAt) < groupCacheTTL {
		return g, nil
	}
	g := &GroupPage{queriedAt: time.Now(), Span: int64(span / time.Second), Log: c.node.Journal()}
	state := c.node.State(ctx)
	if state == Loading || state == Waiting || state == Stopped {
		g.Summary = startupSummary(printable(c.node.Name()), state)
		return g, nil
	}
	if err := c.queryGroup(ctx, g, span); err != nil {
		return nil, err
	}
	c.computeLag(g)
	shards, names := c.queryShards(ctx), map[string]string{}
	for i := range shards {
		g.Shards = append(g.Shards, shardRow(&shards[i]))
	}
	for _, m := range g.Members {
		names[m.nodeID] = m.Name
		if m.replicationLink.Source != "" && (g.replicationLink.Source == "" || m.Role == "leader") {
			g.replicationLink = m.replicationLink
		}
	}
	g.Alarms = health.Merge(g.Alarms, shards, names)
	g.hasQuorum = state == ""
	g.Summary = summarize(g)
	for i := range g.Members {
		g.Members[i].setSeverity(g)
	}
	c.groupPageBySpan[span] = g
	return g, nil
}

func (c *Console) queryGroup(ctx context.Context, g *GroupPage, span time.Duration) error {
	a, err := c.connect(ctx, 0, true)
	if err != nil {
		return err
	}
	defer a.close()
	info, err := a.do("RAFT", "INFO")
	if err != nil {
		return err
	}
	own := info.Pairs()
	g.Term = own["term"]
	members, err := a.do("RAFT", "MEMBERS")
	if err != nil {
		return err
	}
	for _, r := range members.List {
		g.Members = append(g.Members, newMember(r.Pairs(), own["node"]))
	}
	slices.SortFunc(g.Members, func(a, b MemberRow) int { return strings.Compare(a.Name, b.Name) })
	alarms, err := a.do("RAFT", "ALARM", "LIST")
	if err != nil {
		return err
	}
	g.Alarms = health.ParseAlarms(alarms)
	c.queryMembers(ctx, a, g, span)
	quota, err := a.do("CONFIG", "GET", "quota-bytes")
	g.Quota = client.Number(quota.Pairs()["quota-bytes"])
	return err
}

func newMember(f map[string]string, own string) MemberRow {
	m := MemberRow{Name: printable(cmp.Or(f["name"], f["client"], f["node"])), Role: f["role"], Address: f["client"],
		nodeID: f["node"], isSelf: f["node"] == own, reachable: f["heard-ms"] != "-1",
		unreachableFor: time.Duration(client.Number(f["silent-ms"])) * time.Millisecond}
	if f["leader"] == "1" {
		m.Role = "leader"
	}
	if us := client.Number(f["disk-us"]); us > 0 {
		m.Sync = formatLatency(time.Duration(us) * time.Microsecond)
	}
	return m
}

// queryMembers asks each reachable member for its state.
func (c *Console) queryMembers(ctx context.Context, own *commandSender, g *GroupPage, span time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i := range g.Members {
		m := &g.Members[i]
		if !m.reachable {
			m.State = "unreachable for " + formatDuration(m.unreachableFor)
			m.LastContact = g.queriedAt.Add(-m.unreachableFor).UnixMilli()
			m.Lag = formatDuration(m.unreachableFor)
			m.Sync = ""
			continue
		}
		wg.Go(func() {
			m.Responding, m.State = true, "healthy"
			if err := c.queryMember(ctx, own, m, g, span); err != nil {
				m.Responding, m.State = false, "running, but the query failed: "+printable(errorText(err))
			}
		})
	}
	wg.Wait()
}

func (c *Console) queryMember(ctx context.Context, own *commandSender, m *MemberRow, g *GroupPage, span time.Duration) error {
	a := own
	if !m.isSelf {
		other, err := c.connectMember(ctx, m.Address)
		if err != nil {
			return err
		}
		defer other.close()
		a = other
	}
	// all sections would take several times as long, on the loop of that member's clients
	info, err := a.do("INFO", "server", "clients", "memory", "persistence", "replication", "revisions")
	if err != nil {
		return err
	}
	f := client.InfoFields(info.Text)
	m.Version, m.Uptime = f["redoubt_version"], formatRoughDuration(time.Duration(client.Number(f["uptime_in_seconds"]))*time.Second)
	m.Clients = groupDigits(f["connected_clients"])
	m.Memory = formatSize(client.Number(f["used_memory"]))
	m.Disk = formatSize(client.Number(f["disk_bytes"]))
	if free, ok := f["disk_free_bytes"]; ok {
		m.Free = formatSize(client.Number(free))
	}
	m.backup = health.ParseBackup(f)
	m.revision, _ = strconv.ParseUint(f["revision_current"], 10, 64)
	m.replicationLink = health.ParseLink(f)
	if m.isSelf {
		g.Revision, g.MaxMemory = f["revision_current"], client.Number(f["maxmemory"])
	}
	samples, err := a.do("RAFT", "FIGURES", strconv.FormatInt(int64(span/time.Second), 10))
	if client.Refused(err) {
		return nil // an older version has no such command: its lines are left out of the charts
	}
	m.LoadHistory = parseLoadHistory(samples)
	return err
}

func parseLoadHistory(r client.Reply) *LoadHistory {
	f := &LoadHistory{}
	for i := 0; i+1 < len(r.List); i += 2 {
		value := r.List[i+1]
		var list []int64
		for _, n := range value.List {
			list = append(list, client.Number(n.Text))
		}
		switch r.List[i].Text {
		case "now":
			f.Now = client.Number(value.Text)
		case "step":
			f.Step = client.Number(value.Text)
		case "commands":
			f.Commands = list
		case "write-us":
			f.Write = list
		case "memory":
			f.Memory = list
		case "disk":
			f.Disk = list
		}
	}
	return f
}

// computeLag sets the lag of each member: the age of the first revision that it lacks. The number
// of revisions would say little, since even a healthy member lacks hundreds between two reports.
func (c *Console) computeLag(g *GroupPage) {
	var newest uint64
	for _, m := range g.Members {
		newest = max(newest, m.revision)
	}
	for i := range g.Members {
		m := &g.Members[i]
		if !m.Responding {
			continue
		}
		m.Lag = "under 1 s"
		if m.revision >= newest {
			continue
		}
		if missed := c.node.RevisionTime(m.revision + 1); missed == 0 {
			m.Lag = ""
		} else if lag := g.queriedAt.Sub(time.Unix(missed+1, 0)); lag >= time.Second {
			m.Lag = formatDuration(lag)
		}
	}
}
