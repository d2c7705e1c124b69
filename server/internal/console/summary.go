package console

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Summary says in a sentence whether the group works. Code in its texts is enclosed in backticks.
type Summary struct {
	State string `json:"state"` // ok, warn, bad, wait or note
	Title string `json:"title"`
	Text  string `json:"text"`
	Help  []Help `json:"help"`
}

// Help is what to do in one case.
type Help struct {
	Case string `json:"case"`
	Do   string `json:"do"`
}

// startupSummary returns the summary for a node that does not serve clients yet.
func startupSummary(node, state string) Summary {
	if state == Waiting {
		return Summary{
			State: "wait", Title: node + " waits for the other members.", Text: "It serves when a majority of the voters runs. Start them.",
		}
	}
	return Summary{State: "wait", Title: node + " is reading its data.", Text: "That takes about a second for every million keys."}
}

// summarize returns the summary of a group. It names the worst problem, if there is one.
func summarize(g *Group, works bool) Summary {
	voters, reachable := 0, 0
	var lost []Member
	for _, m := range g.Members {
		if m.Role == "learner" {
			continue
		}
		voters++
		if m.reachable {
			reachable++
		} else {
			lost = append(lost, m)
		}
	}
	needed := voters/2 + 1
	count := fmt.Sprintf("%d of %d voters %s; %d %s needed.", reachable, voters, pluralize(reachable, "answers", "answer"), needed,
		pluralize(needed, "is", "are"))
	if !works || reachable < needed {
		return noQuorumSummary(g, lost, reachable >= needed, count)
	}
	if v, ok := alarmSummary(g); ok {
		return v
	}
	if g.isReplicaGroup {
		return Summary{State: "warn", Title: "Writes are refused: the group follows a redis-server.",
			Text: "`REPLICAOF NO ONE` ends that. " + count}
	}
	unreachable := slices.DeleteFunc(slices.Clone(g.Members), func(m Member) bool { return m.reachable })
	switch {
	case len(unreachable) > 0:
		return lostMembersSummary(g, unreachable, reachable == needed, count)
	case len(g.Alarms) > 0:
		a := g.Alarms[0]
		return Summary{State: "warn", Title: "Reads and writes work.", Text: a.Name + ", " + a.Member + ": " + sentence(a.Reason)}
	case voters == 1:
		return Summary{State: "ok", Title: "All is well.", Text: "The group is one node: without it, reads and writes stop."}
	}
	return Summary{State: "ok", Title: "All is well.", Text: "Reads and writes work. " + count}
}

func noQuorumSummary(g *Group, lost []Member, electing bool, count string) Summary {
	own := "this node"
	for _, m := range g.Members {
		if m.self {
			own = m.Name
		}
	}
	last := " Keys can be looked at, as " + own + " last knew them."
	if electing {
		return Summary{State: "bad", Title: "Writes and reads wait: there is no leader now.", Text: count +
			" They elect one within seconds." + last}
	}
	names := names(lost)
	v := Summary{State: "bad", Title: "Writes and reads fail: there is no quorum.", Text: count + last, Help: []Help{
		{"They can run again", "Start " + strings.Join(names, " or ") + "."},
	}}
	v.Help = append(v.Help, Help{"They are gone for good", "`redoubt recover` on the node that has most"})
	return v
}

// alarmSummary covers the alarms that are more serious than a lost member: wrong data, and refused
// writes.
func alarmSummary(g *Group) (Summary, bool) {
	for _, kind := range []struct{ alarm, title string }{
		{"CORRUPT", "What %s holds differs from the others."},
		{"SLOTS", "Some slots of the cluster are not served."},
		{"NOSPACE", "Writes that grow the data are refused."},
		{"FOREIGN", "Writes that grow the data may be refused."},
		{"FULLDISK", "%s refuses writes that grow the data."},
		{"NOMEMORY", "%s refuses writes that grow the data."},
	} {
		for _, a := range g.Alarms {
			if a.Name != kind.alarm {
				continue
			}
			title := kind.title
			if strings.Contains(title, "%s") {
				title = fmt.Sprintf(title, a.Member)
			}
			return Summary{State: "bad", Title: title, Text: a.Name + ", raised by " + a.Member + ": " + sentence(a.Reason)}, true
		}
	}
	return Summary{}, false
}

// setSeverity sets a member's severity, and its worst problem as its state. A member that responds
// may still refuse its clients.
func (m *Member) setSeverity(g *Group) {
	has := func(name string) bool {
		return slices.ContainsFunc(g.Alarms, func(a Alarm) bool { return a.Name == name && (a.Member == m.Name || name == "NOSPACE") })
	}
	switch {
	case !m.Responding:
		m.Severity = "warn"
	case !g.hasQuorum:
		m.Severity, m.State = "bad", "answers, without a quorum"
	case has("CORRUPT"):
		m.Severity, m.State = "bad", "differs from the others"
	case has("NOSPACE"), has("FULLDISK"), has("NOMEMORY"), g.quorumLacksSpace():
		m.Severity, m.State = "bad", "refuses growing writes"
	case has("FOREIGN"):
		m.Severity, m.State = "bad", "is apart from its cluster"
	case g.isReplicaGroup:
		m.Severity, m.State = "warn", "refuses writes"
	case has("LOWDISK"):
		m.Severity, m.State = "warn", "disk nearly full"
	default:
		m.Severity = "ok"
	}
}

// quorumLacksSpace reports whether the voters with free disk space are too few for a quorum. All
// members then refuse writes that need more space.
func (g *Group) quorumLacksSpace() bool {
	voters, full := 0, 0
	for _, m := range g.Members {
		if m.Role == "learner" {
			continue
		}
		voters++
		if slices.ContainsFunc(g.Alarms, func(a Alarm) bool { return a.Name == "FULLDISK" && a.Member == m.Name }) {
			full++
		}
	}
	return voters-full <= voters/2
}

func lostMembersSummary(g *Group, unreachable []Member, atQuorum bool, count string) Summary {
	title := "Reads and writes work."
	if atQuorum {
		title += " Losing one more node would stop both."
	}
	first := unreachable[0]
	since := g.queriedAt.Add(-first.unreachableFor).UTC().Format(time.TimeOnly)
	text := fmt.Sprintf("%s has not been heard since %s, %s ago. ", first.Name, since, formatDuration(first.unreachableFor))
	if len(unreachable) > 1 {
		text = strings.Join(names(unreachable), " and ") + " are not heard, the first since " + since + ". "
	}
	join := ""
	for _, m := range g.Members {
		if m.reachable && m.Address != "" {
			join = " " + m.Address
			break
		}
	}
	return Summary{State: "warn", Title: title, Text: text + count, Help: []Help{
		{"It can run again", "Start it as it was. It catches up by itself."},
		{"Its disk is lost", "Start it with an empty directory and `--join" + join + "`"},
		{"It is gone for good", "`RAFT REMOVE " + first.Name + "`, then start a new node with `--join`"},
	}}
}

func names(members []Member) (list []string) {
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
