package health

import (
	"fmt"
	"strings"
)

// Group is what the health of a group depends on.
type Group struct {
	Voters, ReachableVoters int
	HasLeader               bool
	IsReplica               bool    // the group replicates from a source, and refuses writes
	Alarms                  []Alarm // from Merge
	StalledVoters           int     // reachable voters that have the alarm Stalled
}

// Summary describes the health of a group.
type Summary struct {
	Severity     Severity
	Title        string // what clients can do, and the most urgent problem; a sentence without its period
	QuorumText   string // a clause on how many voters answer
	CausingAlarm *Alarm // the alarm that Title describes; nil if there is none
}

// Summarize returns the summary of a group.
func Summarize(g Group) Summary {
	needed := g.Voters/2 + 1
	s := Summary{Severity: OK, Title: "Reads and writes work"}
	s.QuorumText = fmt.Sprintf("%d of %d voters answer, %d are needed", g.ReachableVoters, g.Voters, needed)
	if g.StalledVoters > 0 {
		s.QuorumText = fmt.Sprintf("%d of %d voters replicate, %d are needed", g.ReachableVoters-g.StalledVoters, g.Voters, needed)
	}
	if g.Voters == 1 && g.ReachableVoters == 1 {
		s.QuorumText = "the only voter answers, and the group stops without it"
	} else if g.ReachableVoters-g.StalledVoters == needed {
		s.QuorumText += ", so losing one more would stop the group"
	}
	if g.IsReplica {
		s.Title = "This replica group serves reads only"
	}
	explained := len(g.Alarms) > 0 && g.Alarms[0].Name == PowerLoss // it says why there is no leader
	switch {
	case g.ReachableVoters < needed && !explained:
		s.Severity, s.Title = Outage, "The group has lost its quorum, so only READONLY reads work"
	case !g.HasLeader && !explained:
		s.Severity, s.Title = Outage, "The group has no leader now, so reads and writes wait"
	case len(g.Alarms) > 0:
		s.CausingAlarm = &g.Alarms[0]
		kind, problem := KindOf(s.CausingAlarm.Name), s.CausingAlarm.problem()
		switch s.Severity = kind.Severity; {
		case kind.Severity == Warning:
			s.Title += ", but " + problem
		case strings.HasPrefix(kind.ProblemText, "{member}"): // a name keeps its spelling
			s.Title = problem
		default:
			s.Title = Capitalize(problem)
		}
	}
	return s
}

// Capitalize turns a clause of this package, which begins with ASCII, into the start of a sentence.
func Capitalize(clause string) string { return strings.ToUpper(clause[:1]) + clause[1:] }
