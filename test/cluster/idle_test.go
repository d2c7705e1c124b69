package cluster

import (
	"regexp"
	"strconv"
	"testing"
	"time"
)

// The pause is longer than the step by which a batch of a larger group may move log time.
func TestIdleSingleNodeWritesNothingAndKeepsTime(t *testing.T) {
	t.Parallel()
	const pause = 18 * time.Second
	writer, joined := form(t, 1), form(t, 1)
	applied := func() string {
		reply, err := writer.Nodes[0].Do("INFO", "raft")
		writer.must(err)
		return regexp.MustCompile(`applied_index:\d+`).FindString(reply.Text)
	}
	writer.expect(writer.Nodes[0], "OK", "SET", "k", "v", "EX", "9000")
	writer.dial(writer.Nodes[0]).Match("BLPOP nothing 2", "nil") // for the entries of its startup
	before := applied()
	time.Sleep(pause)
	if after := applied(); after != before || after == "" {
		t.Errorf("an idle node has gone from entry %q to %q", before, after)
	}
	header := writer.dial(writer.Nodes[0]).MustDo(t, "BACKUP", "START").Fields()
	if asOf, _ := strconv.ParseInt(header["logtime"], 10, 64); time.Since(time.UnixMilli(asOf)) > pause/2 {
		t.Errorf("a backup is as of %v, want now", time.UnixMilli(asOf))
	}
	joiner := joined.add()
	joined.must(joiner.Start("--join", joined.Nodes[0].Addr()))
	for _, n := range []*Node{writer.Nodes[0], joiner} {
		if lived, err := lifetime(n, n, "new"); err != nil || lived < keyTTL-earlyMax {
			t.Errorf("a key lived %s, want %s (%v)", lived, keyTTL, err)
		}
	}
}
