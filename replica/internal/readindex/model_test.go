package readindex

import (
	"slices"
	"strings"
	"testing"
)

// model is a protocol as a state machine. Each rule of the protocol has a name, and can be left
// out.
type model[S comparable] struct {
	start S
	// next calls step with each state that can follow s.
	next  func(s S, step func(action string, next S))
	stale func(s S) bool // a read could miss a write that a client saw before the read began
}

// search visits all states, breadth first. It returns their number, and the shortest sequence of
// actions that leads to a stale read, or nil.
func (m model[S]) search() (states int, trace []string) {
	type visit struct {
		state  S
		action string
		parent int
	}
	visits, seen := []visit{{state: m.start}}, map[S]bool{m.start: true}
	for i := 0; i < len(visits); i++ {
		if m.stale(visits[i].state) {
			for ; i > 0; i = visits[i].parent {
				trace = append(trace, visits[i].action)
			}
			slices.Reverse(trace)
			return len(visits), append(trace, "stale read")
		}
		m.next(visits[i].state, func(action string, next S) {
			if !seen[next] {
				seen[next] = true
				visits = append(visits, visit{next, action, i})
			}
		})
	}
	return len(visits), nil
}

func (m model[S]) mustBeSafe(t *testing.T, scenario string) {
	t.Helper()
	states, trace := m.search()
	if trace != nil {
		t.Errorf("%s: %s", scenario, strings.Join(trace, "; "))
	}
	t.Logf("%s: %d states", scenario, states)
}

func (m model[S]) mustFail(t *testing.T, rule string) {
	t.Helper()
	states, trace := m.search()
	if trace == nil {
		t.Errorf("without the rule %q, none of %d states has a stale read", rule, states)
	}
	t.Logf("without %q: %s", rule, strings.Join(trace, "; "))
}
