package console

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/internal/health"
)

// HealthSummary says in a sentence whether the group works. Code in its texts is enclosed in
// backticks.
type HealthSummary struct {
	State string   `json:"state"` // ok, warn, bad, wait or note
	Title string   `json:"title"`
	Text  string   `json:"text"`
	Help  []Advice `json:"help"`
}

// Advice is what to do in one case.
type Advice struct {
	Case string `json:"case"`
	Do   string `json:"do"`
}

// startupSummary returns the summary for a node that does not serve clients yet.
func startupSummary(node, state string) HealthSummary {
	if state == Stopped {
		common := health.Summarize(health.Group{Alarms: []health.Alarm{{Name: health.PowerLoss}}})
		return HealthSummary{State: "bad", Title: sentence(common.Title), Text: sentence(health.Capitalize(health.PowerLossAdvice))}
	}
	if state == Waiting {
		return HealthSummary{
			State: "wait", Title: node + " is waiting for the other members.",
			Text: "It serves clients once a majority of the voters runs.",
		}
	}
	return HealthSummary{State: "wait", Title: node + " is loading its data.", Text: "That takes about a second per million keys."}
}

// severityClass returns the state by which the page shows a severity.
func severityClass(s health.Severity) string {
	switch s {
	case health.OK:
		return "ok"
	case health.Warning:
		return "warn"
	}
	return "bad"
}

// summarize returns the summary of package health, with details and advice.
func summarize(g *GroupPage) HealthSummary {
	h := health.Group{HasLeader: g.hasQuorum, IsReplica: g.replicationLink.Source != "", Alarms: g.Alarms}
	var unreachable, unreachableVoters []MemberRow
	for _, m := range g.Members {
		if !m.reachable {
			unreachable = append(unreachable, m)
		}
		if m.Role == "learner" {
			continue
		}
		h.Voters++
		if m.reachable {
			h.ReachableVoters++
			if g.hasAlarm(&m, health.Stalled) {
				h.StalledVoters++
			}
		} else {
			unreachableVoters = append(unreachableVoters, m)
		}
	}
	common := health.Summarize(h)
	s := HealthSummary{State: severityClass(common.Severity), Title: sentence(common.Title),
		Text: sentence(health.Capitalize(common.QuorumText))}
	switch cause := common.CausingAlarm; {
	case common.Severity == health.Outage && cause == nil:
		s.Text += " The Keys screen shows the last known data."
		if h.ReachableVoters <= h.Voters/2 {
			s.Help = []Advice{
				{"If they can run again", "Start " + strings.Join(names(unreachableVoters), " or ") + "."},
				{"If they are lost permanently", "Run `redoubt recover` on the node with the newest data."},
			}
		}
	case cause != nil && (cause.Name != health.Lost || len(unreachable) == 0):
		s.Text = cause.Name + ", raised by " + printable(cause.Member) + ": " + sentence(cause.Reason) + " " + s.Text
	case len(unreachable) > 0:
		s.addLostMembers(g, unreachable)
	case h.IsReplica:
		s.State = "note"
	}
	if h.IsReplica {
		s.Text += " Replica of " + sentence(g.replicationLink.String())
	}
	for _, m := range g.Members {
		if m.backup.Status != "" && m.Role == "leader" {
			s.Text += " " + sentence(m.backup.String())
		}
	}
	return s
}

// setSeverity sets a member's severity, and its worst problem as its state. A member that responds
// may still refuse its clients.
func (m *MemberRow) setSeverity(g *GroupPage) {
	overQuota := slices.ContainsFunc(g.Members, func(other MemberRow) bool { return g.hasAlarm(&other, health.NoSpace) })
	own := slices.IndexFunc(g.Alarms, func(a health.Alarm) bool { return a.Node == m.nodeID && a.Name != health.Slots })
	switch {
	case !m.Responding:
		m.Severity = "warn"
	case !g.hasQuorum:
		m.Severity, m.State = "bad", "running, without a quorum"
	case g.hasAlarm(m, health.Corrupt):
		m.Severity, m.State = "bad", "data differs from the others"
	case overQuota, g.hasAlarm(m, health.FullDisk), g.hasAlarm(m, health.NoMemory), g.quorumLacksSpace():
		m.Severity, m.State = "bad", "out of space"
	case own >= 0:
		name := g.Alarms[own].Name
		m.Severity, m.State = severityClass(health.KindOf(name).Severity), "alarm "+printable(name)
	case g.replicationLink.Source != "":
		m.Severity, m.State = "ok", "read-only"
	default:
		m.Severity = "ok"
	}
}

func (g *GroupPage) hasAlarm(m *MemberRow, name string) bool {
	return health.IsRaised(g.Alarms, name, m.nodeID)
}

// quorumLacksSpace reports whether the voters with free disk space are too few for a quorum. All
// members then refuse writes that need more space.
func (g *GroupPage) quorumLacksSpace() bool {
	voters, full := 0, 0
	for _, m := range g.Members {
		if m.Role == "learner" {
			continue
		}
		voters++
		if g.hasAlarm(&m, health.FullDisk) {
			full++
		}
	}
	return voters-full <= voters/2
}

// addLostMembers says since when members are unreachable, and what to do.
func (s *HealthSummary) addLostMembers(g *GroupPage, unreachable []MemberRow) {
	first := unreachable[0]
	since := g.queriedAt.Add(-first.unreachableFor).UTC().Format(time.TimeOnly)
	text := fmt.Sprintf("%s has been unreachable since %s, for %s. ", first.Name, since, formatDuration(first.unreachableFor))
	if len(unreachable) > 1 {
		text = strings.Join(names(unreachable), " and ") + " are unreachable, the first since " + since + ". "
	}
	join := ""
	for _, m := range g.Members {
		if m.reachable && m.Address != "" {
			join = " " + m.Address
			break
		}
	}
	s.State = "warn"
	s.Text = text + s.Text
	s.Help = []Advice{
		{"If it can run again", "Start it as before. It catches up automatically."},
		{"If its disk is lost", "Start it with an empty directory and `--join" + join + "`."},
		{"If it is lost permanently", "Run `RAFT REMOVE " + first.Name + "`, then start a new node with `--join`."},
	}
}

func names(members []MemberRow) (list []string) {
	for _, m := range members {
		list = append(list, m.Name)
	}
	return list
}

func pluralize(n int, one, more string) string {
	if n == 1 {
		return one
	}
	return more
}

func sentence(s string) string { return strings.TrimSuffix(printable(s), ".") + "." }
