package command

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// TestClaimsOfIdleEntries: idle entries are claimed in the order of their delivery, released ones
// first. New entries come after them.
func TestClaimsOfIdleEntries(t *testing.T) {
	s := newFixture(t)
	for i := range 6 {
		s.do(fmt.Sprint("XADD s ", i+1, " a ", i+1))
	}
	s.do("XGROUP CREATE s g 0")
	s.do("XREADGROUP GROUP g a COUNT 2 STREAMS s >")
	s.now += 100
	s.do("XREADGROUP GROUP g b COUNT 2 STREAMS s >")
	s.do("XNACK s g FAIL IDS 1 4")
	s.now += 100
	for _, c := range []struct{ line, want string }{
		{"XREADGROUP GROUP g c CLAIM 150 COUNT 2 STREAMS s >", "[s [[4-0 [a 4] 1000200 1] [1-0 [a 1] 200 1]]]"},
		{"XREADGROUP GROUP g c CLAIM 150 COUNT 2 STREAMS s >", "[s [[2-0 [a 2] 200 1] [5-0 [a 5] 0 0]]]"},
		{"XREADGROUP GROUP g d CLAIM 0 NOACK STREAMS s >",
			"[s [[3-0 [a 3] 100 1] [1-0 [a 1] 0 2] [2-0 [a 2] 0 2] [4-0 [a 4] 0 2] [5-0 [a 5] 0 1] [6-0 [a 6] 0 0]]]"},
		{"XPENDING s g", "[5 1-0 5-0 [[d 5]]]"},
		{"XREADGROUP GROUP g d CLAIM 1 STREAMS s >", "nil"},
	} {
		if got := s.do(c.line); got != c.want {
			t.Errorf("%s = %s, want %s", c.line, got, c.want)
		}
	}
}

// TestEntriesAreAddedOnce: a producer's id is forgotten after some time, or when there are more ids
// than the stream remembers.
func TestEntriesAreAddedOnce(t *testing.T) {
	s := newFixture(t)
	add := func(producer string, id int) string {
		return s.do(fmt.Sprintf("XADD s IDMP %s %d * a b", producer, id))
	}
	first := add("p", 1)
	for i := range 99 {
		add("p", i+2)
	}
	if got := add("p", 1); got != first {
		t.Errorf("sent again: %s, want %s", got, first)
	}
	add("p", 101)
	if got := add("p", 2); !strings.HasPrefix(got, "1000000-") || got == "1000000-101" {
		t.Errorf("the second id is remembered: %s", got)
	}
	if got := add("p", 1); got == first {
		t.Errorf("more than 100 ids are remembered")
	}
	s.now += 99_999
	second := add("q", 1)
	s.now += 99_999
	if got := add("q", 1); got != second {
		t.Errorf("forgotten after 99,999 ms: %s, want %s", got, second)
	}
	s.now++
	if got := add("q", 1); got == second {
		t.Errorf("remembered after 100 s")
	}
	if got := add("q", 1); got == second {
		t.Errorf("the old entry is back")
	}
}

// refsModel is a stream with groups as plain slices and maps.
type refsModel struct {
	ids     []int
	read    map[string]int
	pending map[string]map[int]bool
}

func (m *refsModel) referred(id int) bool {
	for g, last := range m.read {
		if last < id || m.pending[g][id] {
			return true
		}
	}
	return false
}

// TestTrimmingAgainstModel: trimming with ACKED and DELREF does the same as a plain model, whatever
// the groups have read and acknowledged.
func TestTrimmingAgainstModel(t *testing.T) {
	s := newFixture(t)
	r := rand.New(rand.NewPCG(3, 3))
	m := refsModel{read: map[string]int{"g": 0, "h": 0}, pending: map[string]map[int]bool{"g": {}, "h": {}}}
	s.do("XGROUP CREATE s g 0 MKSTREAM")
	s.do("XGROUP CREATE s h 0 MKSTREAM")
	next := 1
	for step := range 6000 {
		group := []string{"g", "h"}[r.IntN(2)]
		switch op := r.IntN(8); op {
		case 0, 1, 2:
			s.do(fmt.Sprint("XADD s ", next, " a b"))
			m.ids = append(m.ids, next)
			next++
		case 3, 4:
			n := 1 + r.IntN(5)
			s.do(fmt.Sprint("XREADGROUP GROUP ", group, " c COUNT ", n, " STREAMS s >"))
			for _, id := range m.ids {
				if id > m.read[group] && n > 0 {
					m.read[group], m.pending[group][id] = id, true
					n--
				}
			}
		case 5, 6:
			id := 1 + r.IntN(next)
			s.do(fmt.Sprint("XACK s ", group, " ", id))
			delete(m.pending[group], id)
		default:
			keep, acked := r.IntN(12), r.IntN(3) > 0
			n := max(len(m.ids)-keep, 0)
			line, want := fmt.Sprint("XTRIM s MAXLEN ", keep, " DELREF"), n
			gone := slices.Clone(m.ids[:n])
			if acked {
				line = fmt.Sprint("XTRIM s ACKED MAXLEN ", keep)
				gone = slices.DeleteFunc(gone, m.referred)
				want = len(gone)
			}
			if got := s.do(line); got != fmt.Sprint(want) {
				t.Fatalf("step %d: %s = %s, want %d", step, line, got, want)
			}
			m.ids = slices.DeleteFunc(m.ids, func(id int) bool { return slices.Contains(gone, id) })
			if !acked {
				for _, id := range gone {
					delete(m.pending["g"], id)
					delete(m.pending["h"], id)
				}
			}
		}
		if got, want := s.do("XLEN s"), fmt.Sprint(len(m.ids)); got != want {
			t.Fatalf("step %d: %s entries, want %s", step, got, want)
		}
		for g, list := range m.pending {
			if got, want := s.do("XPENDING s "+g), fmt.Sprintf("[%d ", len(list)); !strings.HasPrefix(got, want) {
				t.Fatalf("step %d: pending of %s are %s, want %s", step, g, got, want)
			}
		}
	}
}
