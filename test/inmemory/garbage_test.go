package inmemory

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simnode"
)

// It applies a compaction and the leader's steps for it in one batch, in which they free nothing.
func TestFollowerThatCatchesUpKeepsNoCompactedHistory(t *testing.T) {
	simnode.Run(t, func(w *simnode.World) {
		nodes := w.StartGroup(3, cacheArgs("memory")...)
		leader, follower := nodes[0], nodes[2]
		follower.Freeze()
		leader.Must("EVAL", "for i = 1, 2000 do redis.call('set', i, 'x') redis.call('del', i) end", "0")
		leader.Must("SET", "last", "x")
		leader.Must("COMPACT", fmt.Sprint(leader.Must("REVISION").Int))
		w.Advance(2 * time.Second)
		follower.Thaw()
		w.Advance(2 * time.Second)
		history := follower.Must("HISTORY", "2000").Elems
		if info := follower.Must("INFO", "everything").Text; len(history) > 0 || !strings.Contains(info, "revision_garbage:0\r") {
			w.T.Errorf("the follower still has garbage, and the history %v", history)
		}
	})
}
