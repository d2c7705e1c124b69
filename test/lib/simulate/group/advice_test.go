package group

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// In this file the operator does what a stopped group prints, without knowing what has happened.

const adviceMax = 15 * time.Second // until a stopped group says what to do

var (
	startPattern   = regexp.MustCompile(`Start (?:(\d) of )?(.*), or repair the network\. If they`)
	setPattern     = regexp.MustCompile(`(resume-after-\S+) yes`)
	restartPattern = regexp.MustCompile(`edit the configuration and restart at (.*)`)
	warningPattern = regexp.MustCompile(`deletes ALL its keys|but no keys`)
)

func (o *operator) adviceOf(m *machine) string {
	reply, _ := o.do(m, "RAFT", "INFO") // a node that starts may not answer
	return reply.Fields()["advice"]
}

// startAsAdvised starts only as many machines as a survivor asks for. Those must be enough.
func (s *storm) startAsAdvised() {
	survivor := s.draw(without(s.g.voters(), s.down...))
	hasOldView := s.hasChangedMembers || s.moved != nil || len(s.emptied)+len(s.newcomers) > 0
	mayWait := !s.isCache() && s.losesWrites(powerLoss)
	if survivor == nil || s.isQuorum(s.running()) || s.mayHaveResumed || hasOldView || mayWait {
		return
	}
	var match []string
	s.await(adviceMax, "a stopped group says which members to start", func() string {
		advice := s.adviceOf(survivor)
		match = startPattern.FindStringSubmatch(advice)
		if match == nil {
			return survivor.IP + " says " + strconv.Quote(advice)
		}
		return ""
	})
	s.note("# %s says: %s", survivor, match[0])
	named := those(s.down, func(m *machine) bool { return strings.Contains(match[2], m.Address()) })
	count := strings.Count(match[2], ":")
	switch {
	case match[1] != "":
		count, _ = strconv.Atoi(match[1])
	case strings.Contains(match[2], " or "):
		count = 1
	}
	if count > len(named) {
		s.failf("a majority is enough: %s asks for %d members, of which only %v can start", survivor, count, named)
	}
	s.boot(some(s.operator, count, named)...)
	s.awaitPromise(without(s.g.voters(), s.down...))
}

// followAdvice is for a group that may wait although all machines run that are not dead. Keys are
// lost only as far as the advice says so.
func (s *storm) followAdvice() {
	survivors := without(s.g.voters(), slices.Concat(s.emptied, s.newcomers)...)
	var changed []string
	for range 3 {
		advice := s.awaitAdvice(survivors, changed)
		switch {
		case advice == "":
			s.resetDirectives(changed)
			return
		case strings.Contains(advice, "To continue"):
			for _, match := range setPattern.FindAllStringSubmatch(advice, -1) {
				changed = append(changed, match[1])
				for _, m := range s.g.members {
					s.enable(m, match[1], advice)
				}
			}
		default:
			s.keys.loss.ofAllKeys = s.keys.loss.ofAllKeys || warningPattern.MatchString(advice)
			s.keys.loss.ofRecentWrites = true
			s.keys.loss.since = s.since
			s.keys.loss.mayProtect = append(s.keys.loss.mayProtect, map[string]string{}) // redoubt recover drops nothing
			s.hasRecovered = true
			s.clients.expectLoss()
			s.recoverFrom(s.g, survivors)
		}
	}
	s.failf("a group returns after its advice")
}

// enable sets a directive for one run of a member, in the way that the advice says.
func (s *storm) enable(m *machine, name, advice string) {
	if !strings.Contains(restartPattern.FindString(advice), m.Address()) {
		s.command(m, "CONFIG", "SET", name, "yes")
		return
	}
	s.note("edit the file of %s for one startup: %s yes", m, name)
	text := s.readFile(m.confPath)
	s.end(terminate, m)
	s.writeFile(m.confPath, setLine(text, name, "yes"))
	s.start(m)
	s.writeFile(m.confPath, text)
}

// awaitAdvice returns a step that the operator has not taken yet, or "" when the group serves.
func (s *storm) awaitAdvice(survivors []*machine, changed []string) (advice string) {
	start := s.world.Now()
	isNew := func(match []string) bool { return !slices.Contains(changed, match[1]) }
	s.await(promiseMax+adviceMax, "a stopped group says what to do", func() (said string) {
		if s.problemOfAll(survivors) == "" {
			return ""
		}
		for _, m := range survivors {
			text := s.adviceOf(m)
			directives := setPattern.FindAllStringSubmatch(text, -1)
			isStep := strings.Contains(text, "run redoubt recover") || slices.ContainsFunc(directives, isNew)
			if isStep && s.world.Now() > start+replyMax { // the first words may be about a member that starts
				s.note("# %s says: %s", m, text)
				advice = text
				return ""
			}
			said += "\n" + m.IP + ": " + text
		}
		return said
	})
	return advice
}

// resetDirectives ends what the operator has permitted for one resume.
func (s *storm) resetDirectives(names []string) {
	if len(names) == 0 {
		return
	}
	s.rejoinPossibleCopy()
	s.retireLearnerThatResumed(s.g)
	s.awaitService()
	for _, name := range names {
		for _, m := range s.g.members {
			if !s.has(name + " yes") {
				s.command(m, "CONFIG", "SET", name, "no")
			}
		}
	}
}
