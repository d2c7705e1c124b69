package main

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
)

func TestHints(t *testing.T) {
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"--prot", "7000"}, "There is no --prot; did you mean --port?"},
		{[]string{"--port", "7000", "--maxmemry", "1gb"}, "There is no --maxmemry; did you mean --maxmemory?"},
		{[]string{"--port", "many"}, ""},
		{[]string{"--nothing-like-any", "1"}, ""},
		{[]string{"/no/such/file.conf"}, ""},
		{[]string{"statsu"}, `"statsu" is neither a file nor a tool: the tools are init, status, backup, check, restore, recover, ` +
			`repair, import, export, add-shards. See redoubt --help`},
		{[]string{"--prot=7000"}, "There is no --prot; did you mean --port?"},
		{[]string{"--port=x"}, ""},
		{[]string{"-p", "7000"}, "There is no -p; did you mean --port?"},
		{[]string{"--port", "7000", "-dir", "d"}, "There is no -dir; did you mean --dir?"},
		{[]string{"--dir", "port", "--bind", "-::1"}, ""},
		{nil, ""},
	} {
		if got := hintFor(c.args); got != c.want {
			t.Errorf("%q: %q, want %q", c.args, got, c.want)
		}
	}
}

func TestWrongValueListsAllValues(t *testing.T) {
	for _, d := range conf.Directives() {
		args := []string{"--" + d.Name, "nonsense"}
		if d.Kind != conf.Enum {
			continue
		}
		_, _, err := conf.LoadOver(nil, args, nil)
		for _, value := range d.Values {
			if err == nil || !strings.Contains(withHint(err, args).Error(), value) {
				t.Errorf("%s: %s is missing in %v", d.Name, value, err)
			}
		}
	}
}

func TestDistance(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want int
	}{{"", "", 0}, {"port", "port", 0}, {"prot", "port", 2}, {"por", "port", 1}, {"ports", "port", 1}, {"", "dir", 3}} {
		if got := editDistance(c.a, c.b); got != c.want {
			t.Errorf("%q and %q: %d, want %d", c.a, c.b, got, c.want)
		}
	}
}
