package main

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

func TestMain(m *testing.M) { os.Exit(process.Run(m)) }

func TestDemoFailsOverAndLeavesNothing(t *testing.T) {
	program := process.MustBuild(t)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	output, out := io.Pipe()
	go func() { out.CloseWithError(run(ctx, program, "../../dist", strings.NewReader("\n\n"), out)) }()
	text, lines := "", bufio.NewScanner(output)
	for lines.Scan() {
		if text += lines.Text() + "\n"; strings.Count(text, "Press Enter") == 3 {
			interrupt()
		}
	}
	if t.Log(text); !errors.Is(lines.Err(), context.Canceled) {
		t.Fatal(lines.Err())
	}
	find := func(pattern string) [][]string { return regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) }
	rounds := find(`Killed (\w+).*\n(\w+) is the new leader.*\n.* (\d+) failed\. The counter is (\d+) after (\d+) `)
	if len(rounds) != 2 {
		t.Errorf("%d failovers, want 2", len(rounds))
	}
	for _, r := range rounds { // on a busy machine an INCR may time out, and still count
		if r[1] == r[2] || rounds[0][3] == "0" && r[3] == "0" && r[4] != r[5] {
			t.Errorf("want another leader, and each INCR counted once: %s", r[0])
		}
	}
	if _, err := os.Stat(find(`member in (.*)`)[0][1]); !os.IsNotExist(err) {
		t.Errorf("the folder is left: %v", err)
	}
	if c, err := net.Dial("tcp", "127.0.0.1:"+find(`redis-cli -p (\d+)`)[0][1]); err == nil {
		c.Close()
		t.Error("the local member still runs")
	}
}

func TestDemoShowsWhyANodeExits(t *testing.T) {
	err := run(t.Context(), process.MustBuild(t), t.TempDir(), strings.NewReader(""), io.Discard)
	if err == nil || !strings.Contains(err.Error(), "cache.conf") {
		t.Errorf("without the configuration files: %v", err)
	}
}
