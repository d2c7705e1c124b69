package server

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// TestFollowerWritesFreeGarbage: the writes of any node free compacted versions. Otherwise the
// leader would need many entries of its own for that.
func TestFollowerWritesFreeGarbage(t *testing.T) {
	t.Parallel()
	nodes, _ := formGroup(t, 0, 0)
	for _, n := range nodes {
		n.maintenance.pendingProposals.Add(1) // so that it proposes no maintenance, whichever leads
		defer n.maintenance.pendingProposals.Add(-1)
	}
	follower := nodes[1]
	for range 10 {
		follower.do(t, "SET k v")
	}
	if got := follower.do(t, "COMPACT 10").String(); got != "OK" {
		t.Fatal(got)
	}
	if follower.garbageVersions() == 0 {
		t.Fatal("there is no garbage to free")
	}
	some := "MSET" + strings.Repeat(" k v", 256)
	process.Await(t, "its writes free it", func() bool {
		follower.do(t, some)
		return follower.garbageVersions() == 0
	})
}

// TestHistoryAges: versions superseded longer ago than history-max-age cannot be read, although
// nothing else limits history.
func TestHistoryAges(t *testing.T) {
	t.Parallel()
	c := startNode(t, "--history-max-age", "1s", "--history-max-changes", "0", "--history-max-bytes", "0").dial(t)
	do := func(args ...string) string {
		r, err := c.Do(args...)
		if err != nil && r.Err() == nil {
			t.Fatal(err)
		}
		return r.String()
	}
	do("SET", "k", "first")
	process.Await(t, "the first revision is compacted", func() bool {
		do("SET", "k", "v")
		return strings.Contains(do("AT", "1", "GET", "k"), "COMPACTED")
	})
}

// runHousekeeping returns after a complete round of housekeeping that began after the call. The
// second request is received when the first round is over.
func (ma *maintenance) runHousekeeping() {
	ma.housekeepingRequests <- struct{}{}
	ma.housekeepingRequests <- struct{}{}
}
