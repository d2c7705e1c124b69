package status

import (
	"encoding/json"
	"io"
	"slices"
	"strconv"

	"github.com/redoubt-db/redoubt/internal/health"
)

// These types are a stable interface, which docs/monitoring.md describes. Add fields, but never
// remove or rename one. A value that is not known is null, and a list is never null.

type groupJSON struct {
	Health      string           `json:"health"`
	Summary     string           `json:"summary"`
	Revision    *int64           `json:"revision"`
	Term        *int64           `json:"term"`
	Alarms      []alarmJSON      `json:"alarms"`
	Warnings    []warningJSON    `json:"warnings"`
	Members     []memberJSON     `json:"members"`
	Shards      []shardJSON      `json:"shards"`
	Databases   []databaseJSON   `json:"databases"`
	Backup      *backupJSON      `json:"backup"`
	Replication *replicationJSON `json:"replication"`
}

type alarmJSON struct {
	Name     string `json:"name"`
	Severity string `json:"severity"`
	Member   string `json:"member"`
	Reason   string `json:"reason"`
}

type warningJSON struct {
	Members []string `json:"members"`
	Text    string   `json:"text"`
}

type memberJSON struct {
	ID           string  `json:"id"`
	Name         string  `json:"name"`
	Address      string  `json:"address"`
	Role         string  `json:"role"`
	IsLeader     bool    `json:"leader"`
	State        string  `json:"state"`
	AppliedIndex *int64  `json:"applied_index"`
	Version      *string `json:"version"`
	MemoryBytes  *int64  `json:"memory_bytes"`
	DiskBytes    *int64  `json:"disk_bytes"`
	IsStopping   *bool   `json:"stopping"`
}

type shardJSON struct {
	ID     string `json:"id"`
	State  string `json:"state"`
	Leader string `json:"leader"`
	Slots  string `json:"slots"`
	Keys   *int64 `json:"keys"`
}

type databaseJSON struct {
	Number         uint32 `json:"db"`
	Keys           int64  `json:"keys"`
	Bytes          int64  `json:"bytes"`
	ProtectedBytes int64  `json:"protected_bytes"`
}

type backupJSON struct {
	Status    string `json:"status"`
	AgeMillis *int64 `json:"age_ms"`
	BaseTime  *int64 `json:"base_time"`
}

type replicationJSON struct {
	Source    string `json:"source"`
	State     string `json:"state"`
	LagMillis *int64 `json:"lag_ms"`
}

// WriteJSON writes what Write does, for programs.
func (g *Group) WriteJSON(w io.Writer) error {
	summary := g.Summary()
	out := groupJSON{Health: summary.Severity.String(), Summary: summary.Title, Revision: number(g.Revision), Term: number(g.Term),
		Alarms: []alarmJSON{}, Warnings: g.warnings(), Members: []memberJSON{}, Shards: []shardJSON{}, Databases: []databaseJSON{}}
	for _, a := range g.Alarms {
		out.Alarms = append(out.Alarms, alarmJSON{a.Name, health.KindOf(a.Name).Severity.String(), a.Member, a.Reason})
	}
	for _, m := range g.Members {
		out.Members = append(out.Members, g.memberJSON(&m))
	}
	for _, s := range g.Shards {
		out.Shards = append(out.Shards, shardJSON{s.ID, s.State, s.Leader, s.Slots, known(s.Keys, s.Keys >= 0)})
	}
	for _, d := range g.Databases() {
		out.Databases = append(out.Databases, databaseJSON{d.Number, d.Keys, d.Bytes, d.ProtectedBytes})
	}
	if b := g.Backup(); b.Status != "" {
		out.Backup = &backupJSON{b.Status, known(b.Age.Milliseconds(), b.Age >= 0), known(b.BaseTime.Unix(), !b.BaseTime.IsZero())}
	}
	if l := g.ReplicationLink(); l.Source != "" {
		out.Replication = &replicationJSON{l.Source, l.State, known(l.Lag.Milliseconds(), l.Lag >= 0)}
	}
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	return encoder.Encode(out)
}

// warnings returns each warning about the configuration once, with the members that have it.
func (g *Group) warnings() []warningJSON {
	list := []warningJSON{}
	for _, m := range g.Members {
		for _, text := range m.Warnings {
			if i := slices.IndexFunc(list, func(w warningJSON) bool { return w.Text == text }); i >= 0 {
				list[i].Members = append(list[i].Members, m.Name)
			} else {
				list = append(list, warningJSON{[]string{m.Name}, text})
			}
		}
	}
	return list
}

func (g *Group) memberJSON(m *health.Member) memberJSON {
	state := "ok"
	if m.IsLost() && m.IsLocal() {
		state = "absent"
	} else if m.IsLost() {
		state = "lost"
	} else if health.IsRaised(g.Alarms, health.Stalled, m.ID) {
		state = "stalled"
	}
	return memberJSON{m.ID, m.Name, m.Address, m.Role, m.IsLeader, state, known(m.AppliedIndex, m.AppliedIndex >= 0),
		known(m.Version, m.Responded), known(m.MemoryBytes, m.Responded), known(m.DiskBytes, m.Responded),
		known(m.IsStopping, m.Responded)}
}

func number(text string) *int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	return known(n, err == nil)
}

func known[T any](value T, isKnown bool) *T {
	if !isKnown {
		return nil
	}
	return &value
}
