package members

import (
	"slices"
	"testing"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

func TestSoftMemoryLimitSizesTheCacheButNoRequest(t *testing.T) {
	t.Parallel()
	small, large := newNodeSite(t), newNodeSite(t)
	small.memoryBytes, small.softMemoryBytes, large.memoryBytes = 8e9, 2e9, 8e9
	for i, s := range []nodeSite{small, large} {
		n := s.open(t, []string{"--maxmemory", "50%", "--join", small.addr()}[:2+2*i]...)
		if err := n.Settings.Load(false); err != nil {
			t.Fatal(err)
		}
		n.Settings.Sync()
		expect(t, "maxmemory", n.Conf.Bytes("maxmemory"), 1e9)
		limit := [2]string{keyspace.MemberMemoryDirective(n.replica.ID()), "8000000000"}
		process.Await(t, "the hard limit is in the log", func() bool { return slices.Contains(n.hello(0).SharedDirectives, limit) })
	}
}
