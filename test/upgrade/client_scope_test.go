package upgrade

import (
	"testing"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/test/wire"
)

// TestClientScope gives each upgraded member "client-scope group". Scripts store their counts, so
// all members must begin to count at the same entry.
func TestClientScope(t *testing.T) {
	r := newRolling(t, setup{leases: true, deferred: true})
	if r.from.Semantics >= uint64(keyspace.SemanticsOfClientScope) {
		t.Skipf("release %s has client-scope", r.from.Version)
	}
	const storeCount = "redis.call('SET', 'count', redis.call('PUBLISH', 'news', '')) return 'counted ' .. redis.call('GET', 'count')"
	for i, n := range r.Nodes {
		r.check(n.Stop(waitMax))
		r.memberArgs[n] = []string{"--client-scope", "group"}
		r.configure(n, r.new)
		r.check(n.Start())
		wire.MustDial(t, n.Addr()).MustDo(t, "SUBSCRIBE", "news")
		for _, asked := range r.Nodes {
			r.awaitReply(asked, [...]string{"counted 0", "counted 0", "counted 3"}[i], "EVAL", storeCount, "0")
		}
		r.check(r.SameState())
	}
}
