package health

import (
	"fmt"
	"strings"
)

// Summary describes the health of a group.
type Summary struct {
	Severity     Severity
	Title        string // what clients can do, and the most urgent problem; a sentence without its period
	QuorumText   string // a clause on how many voters answer
	SpareVoters  int    // how many more voters may fail; negative without a quorum
	CausingAlarm *Alarm // the alarm that Title describes; nil if there is none
}

// Summary returns the health of the group. Call SetShards first.
func (g *Group) Summary() Summary {
	reachable, voters := g.CountVoters(func(m *Member) bool { return !m.IsLost() })
	stalled, _ := g.CountVoters(func(m *Member) bool { return !m.IsLost() && IsRaised(g.Alarms, Stalled, m.ID) })
	needed := voters/2 + 1
	s := Summary{Severity: OK, Title: "Reads and writes work", SpareVoters: reachable - stalled - needed}
	s.QuorumText = fmt.Sprintf("%d of %d voters answer, %d are needed", reachable, voters, needed)
	if stalled > 0 {
		s.QuorumText = fmt.Sprintf("%d of %d voters replicate, %d are needed", reachable-stalled, voters, needed)
	}
	if voters == 1 && reachable == 1 {
		s.QuorumText = "the only voter answers, and the group stops without it"
	} else if reachable-stalled == needed {
		s.QuorumText += ", so losing one more would stop the group"
	}
	if stopping, _ := g.CountVoters(func(m *Member) bool { return m.IsStopping }); stopping > 0 {
		s.QuorumText += fmt.Sprintf("; %d will stop soon", stopping)
	}
	if g.ReplicationLink().Source != "" {
		s.Title = "This replica group serves reads only"
	}
	explained := len(g.Alarms) > 0 && g.Alarms[0].Name == PowerLoss // it says why there is no leader
	switch {
	case reachable < needed && !explained:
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
