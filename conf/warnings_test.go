package conf

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func loadNewFile(t *testing.T, text string, options ...string) *Set {
	t.Helper()
	file := filepath.Join(t.TempDir(), "redoubt.conf")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	set, _, err := Load(append([]string{file}, options...), nil)
	if err != nil {
		t.Fatal(err)
	}
	return set
}

func TestWarnings(t *testing.T) {
	for _, c := range []struct{ file, options, set, want, afterRewrite string }{
		{"maxmemory 50%\nnotify-keyspace-events KEA\ndir .", "", "timeout 5", "", ""},
		{"timeout 1", "", "timeout 5", `timeout is "5", but this node's configuration says "1"`, ""},
		{"timeout 1", "--timeout 2", "timeout 5", `says "2"`, `says "2"`},
		{"masterauth secret", "", "masterauth other-secret", "masterauth differs", ""},
		{"history-max-age 3600", "", "", "has no unit", "has no unit"},
		{"", "", "history-max-age 86400", "has no unit", "has no unit"},
		{"history-max-age 3600ms\nwrite-timeout 500\ncontent-check-period 3600000", "", "", "", ""},
		{"maxmemory-policy allkeys-lru", "", "", "Also set maxmemory or", "Also set"},
		{"maxmemory-policy allkeys-lru", "", "max-data-size 1gb", "", ""},
		{"backup-interval 1s", "", "", "Also set backup-url", "Also set"},
		{"", "", "list-compress-depth 1", "no effect", "no effect"},
		{"loadmodule x.so", "", "", "no effect", "no effect"},
	} {
		set := loadNewFile(t, c.file, strings.Fields(c.options)...)
		if name, value, found := strings.Cut(c.set, " "); found {
			if err := set.Change([][2]string{{name, value}}); err != nil {
				t.Fatal(err)
			}
		}
		for _, want := range []string{c.want, c.afterRewrite} {
			got := fmt.Sprint(set.Warnings())
			if (got == "[]") != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "secret") {
				t.Errorf("%+v: %s, want %q", c, got, want)
			}
			if err := set.Rewrite(nil); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestEveryDurationNoticesMissingUnit(t *testing.T) {
	for _, d := range Directives() {
		if usual, _ := parseDuration(d.Default); d.Kind == Duration && (!d.needsUnit(30) || d.needsUnit(usual)) {
			t.Errorf("%s: 30 should need a unit, and %d should not", d.Name, usual)
		}
	}
}
