package members

import (
	"errors"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/sm"
)

// TestCheckDirectivesMatch checks that a node whose shared directives differ from the group's is
// told which values to use.
func TestCheckDirectivesMatch(t *testing.T) {
	for _, c := range []struct {
		options string
		cluster [][2]string
		want    string // "" means no error
	}{
		{"", nil, ""},
		{"", [][2]string{{"databases", "32"}}, ""},
		{"--databases 16", [][2]string{{"databases", "32"}}, ""}, // the default looks as if nothing was given
		{"--databases 32", [][2]string{{"databases", "32"}}, ""},
		{"--timeout 7", nil, ""}, // not a shared directive
		{"--databases 20", [][2]string{{"databases", "32"}}, `cannot join: databases is "20" here and "32" in the cluster; ` +
			"start this node with --databases 32, or without, since it takes over what the cluster has; a restart of any member with " +
			"the other value changes it for all"},
		{"--databases 32", nil, `cannot join: databases is "32" here and "16" in the cluster; start this node with --databases 16, `},
		{"--set-max-intset-entries 5", nil, `start this node with --set-max-intset-entries 512, or without, since it takes over what ` +
			`the cluster has; CONFIG SET on any member changes it for all`},
		{"--notify-keyspace-events KEA", nil, "start this node with --notify-keyspace-events '', or without"},
		{"--databases 20 --compaction off", [][2]string{{"databases", "32"}},
			"start this node with --compaction auto --databases 32, or without"},
	} {
		set, _, err := conf.Load(strings.Fields(c.options), nil)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		if err := checkDirectivesMatch(set.View(), c.cluster); err != nil {
			got = err.Error()
		}
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s in a cluster of %v: %q, want %q", c.options, c.cluster, got, c.want)
		}
	}
}

// TestStartWithoutState checks that a startup that finds no state reports that.
func TestStartWithoutState(t *testing.T) {
	g := New(Options{Conf: conf.Default()})
	g.machine = sm.New(sm.Options{})
	if err := g.LoadDirectives(); !errors.Is(err, errNoState) {
		t.Error(err)
	}
}
