package server

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/talk"
)

// TestWritesOfFollowersFree: what compaction passed goes with the writes of whichever node. The leader's own steps are entries beside those,
// and were a third of all when clients wrote to a follower.
func TestWritesOfFollowersFree(t *testing.T) {
	t.Parallel()
	nodes, _ := formGroup(t, 0, 0)
	leader, follower := nodes[0], nodes[1]
	leader.chores.busy.Add(1) // so it takes no steps
	defer leader.chores.busy.Add(-1)
	for range 10 {
		follower.do(t, "SET k v")
	}
	if got := follower.do(t, "COMPACT 10").String(); got != "OK" {
		t.Fatal(got)
	}
	if follower.freed().garbage == 0 {
		t.Fatal("there is no garbage to free")
	}
	some := "MSET" + strings.Repeat(" k v", 256)
	talk.Until(t, "its writes free it", func() bool {
		follower.do(t, some)
		return follower.freed().garbage == 0
	})
}

// TestHistoryAges: what was superseded longer ago than history-max-age can be read no more, though nothing else limits the history.
func TestHistoryAges(t *testing.T) {
	t.Parallel()
	c := startNode(t, "--history-max-age", "1s", "--history-max-changes", "0", "--history-max-bytes", "0").wire(t)
	do := func(args ...string) string {
		r, err := c.Do(args...)
		if err != nil && r.Err() == nil {
			t.Fatal(err)
		}
		return r.String()
	}
	do("SET", "k", "first")
	talk.Until(t, "the first revision is compacted", func() bool {
		do("SET", "k", "v")
		return strings.Contains(do("AT", "1", "GET", "k"), "COMPACTED")
	})
}

// round returns when a round of housekeeping is done that began after the call. The second request is taken when the first round is over.
func (c *chores) round() {
	c.rounds <- struct{}{}
	c.rounds <- struct{}{}
}
