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
)

// What the charts may span, and for how long one reading serves all browsers.
const (
	spanShort   = 15 * time.Minute
	spanLong    = 6 * time.Hour
	readingKept = time.Second
	memberMax   = time.Second // for all answers of another member
)

// Group is the content of the first screen.
type Group struct {
	Verdict  Verdict    `json:"verdict"`
	Term     string     `json:"term"`
	Revision string     `json:"revision"`
	Shards   [][]string `json:"shards,omitempty"` // see askShards
	Members  []Member   `json:"members"`
	Alarms   []Alarm    `json:"alarms"`
	Log      []Line     `json:"log"`
	Span     int64      `json:"span"` // of the charts, in seconds
	Memory   int64      `json:"maxmemory"`
	Quota    int64      `json:"quota"`
	NoLog    string     `json:"nolog,omitempty"`    // why the user does not get the log
	NoCharts string     `json:"nocharts,omitempty"` // why the user does not get the charts

	at      time.Time
	follows bool // the group copies a redis-server, and takes no writes of clients
	works   bool // this node can answer a linearizable read
}

// Member is a row of the table, and its lines in the charts. Texts are empty where nothing is known.
type Member struct {
	Name    string `json:"name"`
	Works   bool   `json:"works"`
	Mark    string `json:"mark"` // ok, warn or bad
	State   string `json:"state"`
	Role    string `json:"role"`
	Address string `json:"address"`
	Version string `json:"version"`
	Up      string `json:"up"`
	Behind  string `json:"behind"`
	Sync    string `json:"sync"`
	Clients string `json:"clients"`
	Memory  string `json:"memory"`
	Disk    string `json:"disk"`
	Free    string `json:"free"`           // disk space
	Lost    int64  `json:"lost,omitempty"` // when it was last heard, in milliseconds since 1970

	Figures *Figures `json:"figures,omitempty"`

	id       string
	self     bool
	heard    bool
	silent   time.Duration
	revision uint64
}

// Alarm is a raised alarm. The reason says what it stops and what ends it.
type Alarm struct {
	Name   string `json:"name"`
	Member string `json:"member"`
	Reason string `json:"reason"`
}

// Figures are what a node noted of itself at equal intervals, oldest first. A negative number is none.
type Figures struct {
	Now      int64   `json:"now"`  // of the newest, in milliseconds since 1970
	Step     int64   `json:"step"` // in milliseconds
	Commands []int64 `json:"commands"`
	Write    []int64 `json:"write"` // microseconds
	Memory   []int64 `json:"memory"`
	Disk     []int64 `json:"disk"`
}

type groupQuestion struct {
	Long bool `json:"long"`
}

func (c visit) group(ctx context.Context, q groupQuestion) (any, error) {
	span := spanShort
	if q.Long {
		span = spanLong
	}
	g, err := c.readGroup(ctx, span)
	if err != nil {
		return nil, err
	}
	return c.allowedOf(g), nil
}

// readGroup asks all members, unless that was done a moment ago.
func (c *Console) readGroup(ctx context.Context, span time.Duration) (*Group, error) {
	c.reading.Lock()
	defer c.reading.Unlock()
	if g := c.kept[span]; g != nil && time.Since(g.at) < readingKept {
		return g, nil
	}
	g := &Group{at: time.Now(), Span: int64(span / time.Second), Log: c.node.Journal()}
	state := c.node.State(ctx)
	if state == Loading || state == Waiting {
		g.Verdict = starting(printable(c.node.Name()), state)
		return g, nil
	}
	if err := c.askGroup(ctx, g, span); err != nil {
		return nil, err
	}
	c.timeBehind(g)
	g.Shards = c.askShards(ctx)
	g.works = state == ""
	g.Verdict = judge(g, g.works)
	for i := range g.Members {
		g.Members[i].mark(g)
	}
	c.kept[span] = g
	return g, nil
}

func (c *Console) askGroup(ctx context.Context, g *Group, span time.Duration) error {
	a, err := c.ask(ctx, 0, true)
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
	slices.SortFunc(g.Members, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	alarms, err := a.do("RAFT", "ALARM", "LIST")
	if err != nil {
		return err
	}
	for _, r := range alarms.List {
		f := r.Pairs()
		g.Alarms = append(g.Alarms, Alarm{f["alarm"], nameOf(g.Members, f["node"]), f["reason"]})
	}
	c.askMembers(ctx, a, g, span)
	quota, err := a.do("CONFIG", "GET", "quota-bytes")
	g.Quota = client.Number(quota.Pairs()["quota-bytes"])
	return err
}

func newMember(f map[string]string, own string) Member {
	m := Member{Name: printable(cmp.Or(f["name"], f["client"], f["node"])), Role: f["role"], Address: f["client"],
		id: f["node"], self: f["node"] == own, heard: f["heard-ms"] != "-1", silent: time.Duration(client.Number(f["silent-ms"])) * time.Millisecond}
	if f["leader"] == "1" {
		m.Role = "leader"
	}
	if us := client.Number(f["disk-us"]); us > 0 {
		m.Sync = took(time.Duration(us) * time.Microsecond)
	}
	return m
}

func nameOf(members []Member, id string) string {
	for _, m := range members {
		if m.id == id {
			return m.Name
		}
	}
	return id
}

// askMembers asks each member about itself, except those that were not heard lately.
func (c *Console) askMembers(ctx context.Context, own *asker, g *Group, span time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, memberMax)
	defer cancel()
	var asked sync.WaitGroup
	for i := range g.Members {
		m := &g.Members[i]
		if !m.heard {
			m.State, m.Lost, m.Behind, m.Sync = "not heard for "+lasts(m.silent), g.at.Add(-m.silent).UnixMilli(), lasts(m.silent), ""
			continue
		}
		asked.Go(func() {
			m.Works, m.State = true, "answers"
			if err := c.askMember(ctx, own, m, g, span); err != nil {
				m.Works, m.State = false, "works, but gives no answer here: "+printable(plain(err))
			}
		})
	}
	asked.Wait()
}

func (c *Console) askMember(ctx context.Context, own *asker, m *Member, g *Group, span time.Duration) error {
	a := own
	if !m.self {
		other, err := c.askOther(ctx, m.Address)
		if err != nil {
			return err
		}
		defer other.close()
		a = other
	}
	info, err := a.do("INFO", "server", "clients", "memory", "replication", "revisions") // all sections would take several times as long, on the loop of that member's clients
	if err != nil {
		return err
	}
	f := client.InfoFields(info.Text)
	m.Version, m.Up = f["redoubt_version"], rough(time.Duration(client.Number(f["uptime_in_seconds"]))*time.Second)
	m.Clients, m.Memory, m.Disk = grouped(f["connected_clients"]), size(client.Number(f["used_memory"])), size(client.Number(f["disk_bytes"]))
	if free, ok := f["disk_free_bytes"]; ok {
		m.Free = size(client.Number(free))
	}
	m.revision, _ = strconv.ParseUint(f["revision_current"], 10, 64)
	if m.self {
		g.Revision, g.Memory = f["revision_current"], client.Number(f["maxmemory"])
		g.follows = f["slave_read_only"] == "1"
	}
	figures, err := a.do("RAFT", "FIGURES", strconv.FormatInt(int64(span/time.Second), 10))
	if client.Refused(err) {
		return nil // an older version has no such command: its lines are left out of the charts
	}
	m.Figures = readFigures(figures)
	return err
}

func readFigures(r client.Reply) *Figures {
	f := &Figures{}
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

// timeBehind sets how far each member is behind: the age of the first revision that it lacks. The number of revisions would say little, since even a
// healthy member lacks hundreds between two reports.
func (c *Console) timeBehind(g *Group) {
	var newest uint64
	for _, m := range g.Members {
		newest = max(newest, m.revision)
	}
	for i := range g.Members {
		m := &g.Members[i]
		if !m.Works {
			continue
		}
		m.Behind = "under 1 s"
		if m.revision >= newest {
			continue
		}
		if missed := c.node.When(m.revision + 1); missed == 0 {
			m.Behind = ""
		} else if late := g.at.Sub(time.Unix(missed+1, 0)); late >= time.Second {
			m.Behind = lasts(late)
		}
	}
}
