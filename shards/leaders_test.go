package shards

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

// TestChooseLeaders: a word is a shard, and a letter the machine of a member, the leader first.
// Capitals are members that cannot lead.
func TestChooseLeaders(t *testing.T) {
	for shards, want := range map[string]string{
		"abc abc abc":     "b c a",
		"abc bca cab":     "a b c",
		"abc acb bca":     "c a b",
		"abC abC abC abC": "b b a a",
		"aaa aaa":         "a a",
		"a a b":           "a a b",
		"abc - abc":       "b - a",
	} {
		var groups []Group
		for word := range strings.FieldsSeq(shards) {
			var g Group
			for _, host := range strings.Trim(word, "-") {
				g.Nodes = append(g.Nodes, Node{Host: strings.ToLower(string(host)), Up: true, IsVoter: host >= 'a'})
			}
			groups = append(groups, g)
		}
		got := strings.Fields(shards)
		for i, at := range chooseLeaders(groups) {
			got[i] = got[i][at : at+1]
		}
		if strings.Join(got, " ") != want {
			t.Errorf("the leaders of %s are %v, want %s", shards, got, want)
		}
	}
}

func TestBalanceOutlastsFailedTransfer(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		var log strings.Builder
		first.o.Log = slog.New(slog.NewTextHandler(&log, nil))
		group := second.o.DescribeGroup()
		group.Nodes[1] = Node{ID: 77, Host: "idle", Up: true, IsVoter: true}
		second.o.DescribeGroup = func() Group { return group }
		second.o.TransferLeader = func(node uint64) error { return fmt.Errorf("node %d lags", node) }
		first.wantOperation("BALANCE", "+OK")
		first.want(&log, "node 77 lags")
	})
}
