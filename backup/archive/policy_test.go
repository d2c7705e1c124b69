package archive

import (
	"strings"
	"testing"
	"time"
)

func TestPolicies(t *testing.T) {
	const day = 24 * time.Hour
	for _, c := range []struct {
		other     Settings
		retention time.Duration
		problem   string
	}{
		{Settings{URL: "/other/path", Retention: time.Second, Recipients: "b a"}, day, ""},
		{Settings{URL: "/b", Retention: 7 * day, Recipients: "a b"}, 7 * day, ""},
		{Settings{URL: "/b", Recipients: "a"}, 0, "other backup-recipients"},
		{Settings{Retention: 7 * day}, day, "no backup-url"},
	} {
		own, p := Settings{URL: "/b", Retention: day, Recipients: "a b"}, ParsePolicy(c.other.Policy())
		own.Respect(p)
		problem := own.FailoverProblem("n2", p)
		if own.Retention != c.retention || (problem == "") != (c.problem == "") || !strings.Contains(problem, c.problem) {
			t.Errorf("with %+v: retention %s, problem %q; want %s, %q", c.other, own.Retention, problem, c.retention, c.problem)
		}
	}
	plain, encrypted, oldRelease := Settings{URL: "/b"}, Settings{URL: "/b", Recipients: "a"}, ParsePolicy("")
	if plain.FailoverProblem("n2", oldRelease) != "" || encrypted.FailoverProblem("n2", oldRelease) == "" {
		t.Error("a member of an old release must be a problem for an encrypted backup, and for no other")
	}
}

func FuzzPolicy(f *testing.F) {
	f.Add(`{"enabled":true,"retention":1}`)
	f.Fuzz(func(t *testing.T, text string) {
		s := Settings{Retention: time.Hour}
		if s.Respect(ParsePolicy(text)); s.Retention != 0 && s.Retention < time.Hour {
			t.Errorf("%q shortens the retention to %s", text, s.Retention)
		}
	})
}
