package main

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
)

func TestDefaults(t *testing.T) {
	const image = "--defaults --dir /data --bind * -- "
	for line, want := range map[string]string{
		"--dir /a --bind ::1":          "/a ::1",
		"--defaults --dir /a --bind *": "/a *",
		image:                          "/data *",
		image + "--requirepass --":     "/data *",
		image + "--bind ::1":           "/data ::1",
		image + "-":                    "/file *",
		image + "- --dir /option":      "/option *",
	} {
		defaults, args := splitDefaults(strings.Fields(line))
		set, _, err := conf.LoadOver(defaults, args, strings.NewReader("dir /file"))
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		if got := set.String("dir") + " " + set.String("bind"); got != want {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
	if _, _, err := conf.LoadOver([]string{"a.conf"}, nil, nil); err == nil {
		t.Error("a file among the defaults is passed over")
	}
}
