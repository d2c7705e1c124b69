package waits

import "testing"

func TestOutdatedTicketEndsNoLaterWait(t *testing.T) {
	for _, r := range All() {
		var s Set
		first := s.Begin(r)
		if s.Begin(r) != first || !s.End(first) || s.End(first) || !s.IsEmpty() {
			t.Errorf("%v does not end exactly once", r)
		}
		if second := s.Begin(r); s.End(first) || !s.Has(r) || !s.End(second) {
			t.Errorf("%v: the ticket of an earlier wait ends a later one", r)
		}
	}
}

func TestStrictestRuleWins(t *testing.T) {
	for _, a := range All() {
		if a.String() == "" {
			t.Errorf("reason %d is not in the table", a)
		}
		for _, b := range All() {
			var s Set
			s.Begin(a)
			s.Begin(b)
			x, y := table[a], table[b]
			want := Rules{max(x.Input, y.Input), x.IsIdle && y.IsIdle, x.DelaysDrain || y.DelaysDrain, x.DelaysClose || y.DelaysClose}
			if got := s.Rules(); got != want {
				t.Errorf("%v has the rules %+v, want %+v", &s, got, want)
			}
		}
	}
}
