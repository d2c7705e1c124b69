package console

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Verdict answers in a sentence whether the group works. Code in its texts stands between backticks.
type Verdict struct {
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

// starting is the verdict of a node that serves nobody yet.
func starting(node, state string) Verdict {
	if state == Waiting {
		return Verdict{State: "wait", Title: node + " waits for the other members.", Text: "It serves when a majority of the voters runs. Start them."}
	}
	return Verdict{State: "wait", Title: node + " is reading its data.", Text: "That takes about a second for every million keys."}
}

// judge returns the verdict on a group. It names the worst problem, if there is one.
func judge(g *Group, works bool) Verdict {
	voters, answer := 0, 0
	var lost []Member
	for _, m := range g.Members {
		if m.Role == "learner" {
			continue
		}
		voters++
		if m.heard {
			answer++
		} else {
			lost = append(lost, m)
		}
	}
	needed := voters/2 + 1
	count := fmt.Sprintf("%d of %d voters %s; %d %s needed.", answer, voters, oneOrMore(answer, "answers", "answer"), needed, oneOrMore(needed, "is", "are"))
	if !works || answer < needed {
		return withoutQuorum(g, lost, answer >= needed, count)
	}
	if v, ok := alarmed(g); ok {
		return v
	}
	if g.follows {
		return Verdict{State: "warn", Title: "Writes are refused: the group follows a redis-server.", Text: "`REPLICAOF NO ONE` ends that. " + count}
	}
	silent := slices.DeleteFunc(slices.Clone(g.Members), func(m Member) bool { return m.heard })
	switch {
	case len(silent) > 0:
		return withLoss(g, silent, answer == needed, count)
	case len(g.Alarms) > 0:
		a := g.Alarms[0]
		return Verdict{State: "warn", Title: "Reads and writes work.", Text: a.Name + ", " + a.Member + ": " + sentence(a.Reason)}
	case voters == 1:
		return Verdict{State: "ok", Title: "All is well.", Text: "The group is one node: without it, reads and writes stop."}
	}
	return Verdict{State: "ok", Title: "All is well.", Text: "Reads and writes work. " + count}
}

func withoutQuorum(g *Group, lost []Member, elects bool, count string) Verdict {
	own := "this node"
	for _, m := range g.Members {
		if m.self {
			own = m.Name
		}
	}
	last := " Keys can be looked at, as " + own + " last knew them."
	if elects {
		return Verdict{State: "bad", Title: "Writes and reads wait: there is no leader now.", Text: count + " They elect one within seconds." + last}
	}
	names := names(lost)
	v := Verdict{State: "bad", Title: "Writes and reads fail: there is no quorum.", Text: count + last, Help: []Help{{"They can run again", "Start " + strings.Join(names, " or ") + "."}}}
	v.Help = append(v.Help, Help{"They are gone for good", "`redoubt recover` on the node that has most"})
	return v
}

// alarmed is about alarms that say more than a lost member: wrong data, and refused writes.
func alarmed(g *Group) (Verdict, bool) {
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
			return Verdict{State: "bad", Title: title, Text: a.Name + ", raised by " + a.Member + ": " + sentence(a.Reason)}, true
		}
	}
	return Verdict{}, false
}

// mark sets the sign of a member, and names its worst trouble as its state. A member that answers may still refuse its clients.
func (m *Member) mark(g *Group) {
	has := func(name string) bool {
		return slices.ContainsFunc(g.Alarms, func(a Alarm) bool { return a.Name == name && (a.Member == m.Name || name == "NOSPACE") })
	}
	switch {
	case !m.Works:
		m.Mark = "warn"
	case !g.works:
		m.Mark, m.State = "bad", "answers, without a quorum"
	case has("CORRUPT"):
		m.Mark, m.State = "bad", "differs from the others"
	case has("NOSPACE"), has("FULLDISK"), has("NOMEMORY"), g.mostAreFull():
		m.Mark, m.State = "bad", "refuses growing writes"
	case has("FOREIGN"):
		m.Mark, m.State = "bad", "is apart from its cluster"
	case g.follows:
		m.Mark, m.State = "warn", "refuses writes"
	case has("LOWDISK"):
		m.Mark, m.State = "warn", "disk nearly full"
	default:
		m.Mark = "ok"
	}
}

// mostAreFull tells whether the voters whose disks have room are no quorum. All members refuse growing writes then.
func (g *Group) mostAreFull() bool {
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

func withLoss(g *Group, silent []Member, tight bool, count string) Verdict {
	title := "Reads and writes work."
	if tight {
		title += " Losing one more node would stop both."
	}
	first := silent[0]
	since := g.at.Add(-first.silent).UTC().Format(time.TimeOnly)
	text := fmt.Sprintf("%s has not been heard since %s, %s ago. ", first.Name, since, lasts(first.silent))
	if len(silent) > 1 {
		text = strings.Join(names(silent), " and ") + " are not heard, the first since " + since + ". "
	}
	join := ""
	for _, m := range g.Members {
		if m.heard && m.Address != "" {
			join = " " + m.Address
			break
		}
	}
	return Verdict{State: "warn", Title: title, Text: text + count, Help: []Help{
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

func oneOrMore(n int, one, more string) string {
	if n == 1 {
		return one
	}
	return more
}

func sentence(s string) string { return strings.TrimSuffix(printable(s), ".") + "." }
