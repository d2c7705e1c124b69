package shards

import (
	"bufio"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/resp"
)

func TestWatchesInTwoShardsAbortTransaction(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		f := first.NewForwarder()
		for i, n := range []stepNode{first, second} {
			watch := requestOf("WATCH k")
			watch.IsWatch, watch.HasWatchedKeys = true, i > 0
			n.answer("WATCH", resp.OK())
			n.want(f.sendWithRetries(watch, n.id), "+OK")
		}
		exec := requestOf("SET k v")
		exec.IsTransaction, exec.HasWatchedKeys = true, true
		first.want(f.Do(exec), "*-1")
	})
}

// TestFanOutAdmitsPartialEffect fails each command for all shards in the first shard, and then in
// the second.
func TestFanOutAdmitsPartialEffect(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		for _, line := range []string{"FLUSHALL", "FLUSHDB", "DELPREFIX", "SCRIPT LOAD", "SCRIPT FLUSH"} {
			word, sub, _ := strings.Cut(line, " ")
			spec := first.machine.Scripting().CommandTable.Lookup([]byte(word))
			if sub != "" {
				spec = spec.Lookup([]byte(sub))
			}
			run := func() resp.Value {
				return first.NewForwarder().DoInAll(spec.InShards, first.machine.Slots(), requestOf(line+" k"))
			}
			first.answer(word, commit.NoQuorum)
			first.want(run(), string(commit.NoQuorum.Text()))
			first.answer(word, resp.OK())
			second.answer(word, commit.NoQuorum)
			first.want(run(), "CLUSTERDOWN no quorum of nodes answered in time; the command was applied on 1 of ")
		}
	})
}

func TestIncompleteReplyIsNotPassedOn(t *testing.T) {
	for _, sent := range []string{"$3\r\nab", "$x\r\n", "*2\r\n:1\r\n"} {
		if reply, err := readReply(bufio.NewReader(strings.NewReader(sent))); err == nil {
			t.Errorf("%q is read as %q", sent, reply)
		}
	}
}
