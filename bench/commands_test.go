package main

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/need"
)

// The table fails if a line has an error, or if a command that the peer knows has no line.
func TestEveryCommandIsMeasured(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the benchmarks need Linux")
	}
	if need.IsQuick() {
		t.Skip("it starts two servers for each paragraph of commands.txt: use `go test ./bench`")
	}
	need.Program(t, "redis-server")
	var out strings.Builder
	args := append(words("commands -conf ../dist/cache.conf -scale 0.0002 -only"), `(-|16) . 1 . alone . fresh|^MGET`)
	if err := run(args, &out); err != nil {
		t.Fatal(err)
	}
	if row := "| `MGET [ @keys:<old> ]` | 20 | 2 | in a script | full |"; !strings.Contains(out.String(), row) {
		t.Errorf("no row begins with %s:\n%s", row, &out)
	}
}

func TestCommandsWithoutLineAreFound(t *testing.T) {
	missing := parseCallList("GET k\nXINFO STREAM s").missing()
	for name, want := range map[string]bool{"GET": false, "SET": true, "XINFO|STREAM": false, "XINFO|GROUPS": true} {
		if got := slices.Contains(missing, name); got != want {
			t.Errorf("%s is missing: %v", name, got)
		}
	}
}

func TestCallExpansion(t *testing.T) {
	e := expansion{callSize: callSize{elements: 16, arguments: 2}, firstNew: 100}
	for text, want := range map[string]string{
		"MSETEX <n> [ k# <new> ] EX 9": "[[MSETEX 2 k1 101 k2 102 EX 9] [MSETEX 2 k3 103 k4 104 EX 9]]",
		"SADD @s # ; SPOP @s <n>":      "[[SADD @s:16 1] [SADD @s:16 2] [SPOP @s:16 2] [SADD @s:16 3] [SADD @s:16 4] [SPOP @s:16 2]]",
	} {
		if got := fmt.Sprint(e.commands(text, 2)); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}
