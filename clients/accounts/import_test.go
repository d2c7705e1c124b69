package accounts

import (
	"fmt"
	"maps"
	"strings"
	"testing"
)

func wantLogins(t *testing.T, now story, want string) {
	t.Helper()
	if got := strings.Join(now.logins(), " "); got != want {
		t.Errorf("after %s: the logins are %q, want %q", strings.Join(now.steps, ", "), got, want)
	}
}

// TestRollbacksApply has the edits that TestUsersHoldInAllSequences would allow a start to ignore.
func TestRollbacksApply(t *testing.T) {
	s, first := newSearch(t, [2]string{"requirepass first\n", ada}, false)
	for steps, want := range map[string]string{
		"edit bob at 0, load at 0, edit bob at 0, restart 0":                                            "ada first",
		"edit bob at 0, load at 0, copy to 1, restart 1, edit bob at 1, restart 1":                      "ada first",
		"edit bob at 0, load at 0, copy to 1, restart 1, set third, edit bob at 1, restart 1":           "ada third",
		"edit password at 0, restart 0, edit password at 0, restart 0":                                  "ada first",
		"edit password at 0, restart 0, copy to 1, restart 1, load at 0, edit password at 1, restart 1": "ada first",
		"set second, set third, edit password at 1, restart 1":                                          "ada second",
	} {
		wantLogins(t, s.follow(first, steps), want)
	}
}

func TestVeryOldSavedFileIsNoEdit(t *testing.T) {
	s, now := newSearch(t, [2]string{"requirepass first\n", ada}, false)
	now = s.follow(now, "toggle bob, save at 0, copy to 1, toggle bob")
	for i := range historyMax + 1 {
		for _, change := range []func(*Users) error{
			func(u *Users) error { return u.Change(toggle(fmt.Sprint("tenant", i))) }, runFile((*Users).SaveFile),
			func(u *Users) error { return u.Change(toggle(fmt.Sprint("tenant", i))) },
		} {
			now.world, _ = s.run(now.world, 0, change)
		}
	}
	wantLogins(t, s.follow(now, "restart 1"), "ada first")
	wantLogins(t, s.follow(now, "restart 1, edit ada at 1, edit ada at 1, edit bob at 1, toggle ada, restart 1"), "ada first")
}

// TestUpgradeImportsNoOldCopy removes from the group and from the records what release 0.7.0 lacks.
func TestUpgradeImportsNoOldCopy(t *testing.T) {
	s, first := newSearch(t, [2]string{"requirepass first\n", ada}, false)
	for steps, want := range map[string]string{
		"toggle bob, save at 0, copy to 1, toggle bob":                  "ada first",
		"edit bob at 0, load at 0, copy to 1, edit bob at 0, load at 0": "ada first",
		"edit password at 0, restart 0, copy to 1, set third":           "ada third",
		"toggle ada, set third":                                         "third",
		"edit bob at 1":                                                 "ada bob first",
	} {
		now := s.follow(first, steps)
		now.lines = maps.Clone(now.lines)
		maps.DeleteFunc(now.lines, func(name, _ string) bool { return name == editsLine || name == savedLine || name == passwordEditLine })
		now.members[1].record.Parts = ""
		wantLogins(t, s.follow(now, "restart 1"), want)
	}
}

func TestOtherLinesBringNoUserBack(t *testing.T) {
	s, first := newSearch(t, [2]string{"requirepass first\n", ada}, false)
	restartWith := func(now story, conf string) (story, string) {
		now.members[1].files[confFile], now.steps = conf, append(now.steps, "restart with "+conf)
		var warning string
		now.world, warning = s.run(now.world, 1, nil)
		return now, warning
	}
	const allChannels = "requirepass first\nacl-pubsub-default allchannels\n"
	if now, _ := restartWith(first, allChannels); !strings.Contains(now.lines["ada"], "&*") {
		t.Errorf("acl-pubsub-default has no effect on %q", now.lines["ada"])
	}
	now, _ := restartWith(s.follow(first, "toggle ada"), allChannels)
	wantLogins(t, now, "first")
	now, warning := restartWith(first, "")
	if wantLogins(t, now, "ada first"); !strings.Contains(warning, "the group keeps them") {
		t.Errorf("without requirepass the warning is %q", warning)
	}
}
