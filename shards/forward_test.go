package shards

import (
	"bufio"
	"strings"
	"testing"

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

func TestIncompleteReplyIsNotPassedOn(t *testing.T) {
	for _, sent := range []string{"$3\r\nab", "$x\r\n", "*2\r\n:1\r\n"} {
		if reply, err := readReply(bufio.NewReader(strings.NewReader(sent))); err == nil {
			t.Errorf("%q is read as %q", sent, reply)
		}
	}
}
