package main

import (
	"os"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
)

func TestWordsAsFlags(t *testing.T) {
	t.Chdir(t.TempDir())
	check := func(line, want string) {
		t.Helper()
		if got := strings.Join(wordsAsFlags(strings.Fields(line)), " "); got != want {
			t.Errorf("%q becomes %q, want %q", line, got, want)
		}
	}
	check("version", "--version")
	check("help status", "status --help")
	check("help nothing", "--help")
	check("--dir version", "--dir version")
	if err := os.WriteFile("version", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	check("version", "version")
}

func TestOptionsWithEqualsSign(t *testing.T) {
	for want, args := range map[string][]string{
		"a=b":       {"--port=7000", "--masterauth=a=b", "--bind=127.0.0.1", "::1"},
		"c=d":       {"--masterauth", "c=d"},
		"e=f":       {"--masterauth e=f"},
		"--g=h":     {"--masterauth", "--g=h"},
		"i \"\nj k": {"--masterauth=i \"\nj k"},
		"":          {"--masterauth=x", "--masterauth=", "--save=60 1"},
	} {
		set, _, err := conf.Load(args, nil)
		if err != nil {
			t.Errorf("%q: %v", args, err)
		} else if got := set.String("masterauth"); got != want {
			t.Errorf("%q sets %q, want %q", args, got, want)
		}
	}
}
