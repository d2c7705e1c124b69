package acl

import (
	"strings"
	"testing"
)

func TestRulesAboutAbsentCommands(t *testing.T) {
	c := NewCommands([]Command{{Name: "get", Categories: Read}, {Name: "set", Categories: Write},
		{Name: "cluster", Sub: []Command{{Name: "info"}}}})
	rules := Rules{Commands: c}
	for text, want := range map[string]string{
		"-@all +@timeseries +ts.add +arset +cluster|migration": "",
		"+@all -@array -cf.add -himport|set -set":              "get cluster cluster|info",
		"-@all +get +ts.add -@write":                           "get", // the last rule denies TS.ADD in Redis
	} {
		users, err := rules.ReadFile("f", "# it's a comment\n  #user b on nopass +@all\nuser a on "+text)
		if err != nil || len(users) != 1 {
			t.Errorf("%s: %d users, %v", text, len(users), err)
			continue
		}
		stored, err := ParseUser(users[0].String())
		if err != nil || !strings.HasSuffix(stored.String(), text) {
			t.Fatalf("%s is stored as %s, %v", text, users[0], err)
		}
		var allowed []string
		for id, e := range c.entries {
			if c.allowed(&stored.Selectors[0]).commands.has(id) {
				allowed = append(allowed, e.name)
			}
		}
		if got := strings.Join(allowed, " "); got != want {
			t.Errorf("%s allows %q, want %q", text, got, want)
		}
	}
	for _, rule := range []string{"-sett", "-@writes", "-cluster|inf", "-json.sett", "+ts.", "+ts.a b", "+ts.a\n+set", "+ts.a)"} {
		if _, err := rules.Set(rules.NewUser("a"), []string{rule}); err == nil {
			t.Errorf("%q is accepted", rule)
		}
	}
}
