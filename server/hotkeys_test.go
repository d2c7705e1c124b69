package server

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

func TestHotKeysCoverTheGroup(t *testing.T) {
	t.Parallel()
	nodes := openThree(t, "--read-consistency", "stale")
	want := func(n *groupNode, line, suffix string) {
		t.Helper()
		if got := n.do(t, line).String(); !strings.HasSuffix(got, suffix) {
			t.Fatalf("%s = %s, want it to end with %s", line, got, suffix)
		}
	}
	for _, n := range nodes {
		process.Await(t, "the members know each other", func() bool { return len(n.machine.Members()) == len(nodes) })
	}
	want(nodes[0], "HOTKEYS START METRICS 1 NET COUNT 1", "OK")
	for _, n := range nodes {
		n.do(t, "GET a") // 25 bytes with its reply
	}
	want(nodes[1], "HOTKEYS START METRICS 1 NET", "OK")
	want(nodes[2], "CONFIG SET hotkeys-scope node", "OK")
	want(nodes[2], "HOTKEYS START METRICS 1 NET", "OK")
	nodes[2].do(t, "GET b")
	nodes[0].do(t, "GET b")
	want(nodes[2], "HOTKEYS GET", `"by-net-bytes" ["b" (integer) 25]]]`)
	want(nodes[1], "HOTKEYS STOP", "OK")
	want(nodes[0], "HOTKEYS GET", `(integer) 125 "by-net-bytes" ["a" (integer) 75]]]`)

	nodes[2].Close()
	nodes[1].do(t, "GET a")
	want(nodes[0], "HOTKEYS GET", `["a" (integer) 100] "missing-members" (integer) 1]]`)
	want(nodes[1], "HOTKEYS GET", `"by-net-bytes" ["b" (integer) 50]]]`)
	nodes[0].Close()
	process.Await(t, "the collector ends with its member", func() bool {
		return !strings.Contains(nodes[1].do(t, "CLIENT LIST").Text, "hotkeys|collect")
	})
}
