package shards

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/resp"
)

// TestFanOutAdmitsPartialEffect fails each command for all shards in the first shard, and then in
// the second.
func TestFanOutAdmitsPartialEffect(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		(&movingKeys{nodes: [2]stepNode{first, second}}).move("b")
		for _, line := range []string{"FLUSHALL", "FLUSHDB", "DELPREFIX", "SCRIPT LOAD", "SCRIPT FLUSH"} {
			word, sub, _ := strings.Cut(line, " ")
			spec := first.machine.Scripting().CommandTable.Lookup([]byte(word))
			if sub != "" {
				spec = spec.Lookup([]byte(sub))
			}
			run := func() resp.Value {
				if sub == "" {
					return first.forwarder().DoOnAllKeys(spec.InShards, requestOf(line+" k"))
				}
				return first.forwarder().DoInAll(spec.InShards, first.machine.Slots(), requestOf(line+" k"))
			}
			first.answer(word, commit.NoQuorum)
			first.want(run(), string(commit.NoQuorum.Text()))
			first.answer(word, resp.OK())
			second.answer(word, commit.NoQuorum)
			first.want(run(), "CLUSTERDOWN no quorum of nodes answered in time; the command was applied on 1 of ")
		}
	})
}

func TestLowestReplies(t *testing.T) {
	for want, replies := range map[string][]string{
		":2 ":       {":10 ", ":2 ", ":3 "},
		"*2 :0 :9 ": {"*2 :1 :9 ", "*2 :0 :11 "},
	} {
		var encoded [][]byte
		for _, reply := range replies {
			encoded = append(encoded, []byte(strings.ReplaceAll(reply, " ", "\r\n")))
		}
		if got := strings.ReplaceAll(string(minReplies(encoded)), "\r\n", " "); got != want {
			t.Errorf("%q give %q, want %q", replies, got, want)
		}
	}
}
