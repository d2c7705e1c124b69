package upgrade

import (
	"fmt"
	"testing"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// TestClientScopeOfMixedGroup lets the members of both versions reach each other's connections.
func TestClientScopeOfMixedGroup(t *testing.T) {
	r := newRolling(t, setup{leases: true, deferred: true})
	r.checkSemantics(r.from.Semantics)
	r.awaitReply(r.Nodes[0], "OK", "CONFIG", "SET", "client-scope", "group")
	for _, upgraded := range r.Nodes {
		r.check(upgraded.Stop(waitMax))
		r.configure(upgraded, r.new)
		r.check(upgraded.Start())
		for i, n := range r.Nodes {
			c, other := wire.MustDial(t, n.Addr()), wire.MustDial(t, r.Nodes[(i+1)%len(r.Nodes)].Addr())
			channel, id := fmt.Sprint(upgraded.Name, i), fmt.Sprint(c.MustDo(t, "CLIENT", "ID").Int)
			other.MustDo(t, "ACL", "SETUSER", channel)
			c.MustDo(t, "SUBSCRIBE", channel)
			other.MustDo(t, "CLIENT", "PAUSE", "1", "WRITE")
			count := other.MustDo(t, "PUBLISH", channel, "hello")
			message, err := c.Read()
			killed := other.MustDo(t, "CLIENT", "KILL", "ID", id)
			if count.Int != 1 || err != nil || message.Elems[2].Text != "hello" || killed.Int != 1 {
				t.Errorf("%s after %s: PUBLISH = %s, sends %s, %v; KILL = %s", n.Name, upgraded.Name, count, message, err, killed)
			}
		}
	}
	r.checkSemantics(uint64(keyspace.SemanticsNewest))
	if id := wire.MustDial(t, r.Nodes[0].Addr()).MustDo(t, "CLIENT", "ID").Int; id >= 1e14 {
		t.Errorf("the ID %d has over 14 digits", id)
	}
}

// TestDefaultClientScope upgrades a group that has never set the directive. Scripts store their
// counts, so all members must begin to count at the same entry. A line in the files still counts.
func TestDefaultClientScope(t *testing.T) {
	const storeCount = "redis.call('SET', 'count', redis.call('PUBLISH', 'news', '')) return 'counted ' .. redis.call('GET', 'count')"
	for scope, last := range map[string]string{"": "counted 3", "node": "counted 0"} {
		t.Run("scope="+scope, func(t *testing.T) {
			r := newRolling(t, setup{})
			if r.from.Semantics >= uint64(keyspace.SemanticsOfDefaultGroupScope) {
				t.Skipf("release %s has that default", r.from.Version)
			}
			for i, n := range r.Nodes {
				r.check(n.Stop(waitMax))
				if scope != "" {
					r.memberArgs[n] = []string{"--client-scope", scope}
					r.configure(n, r.old)
					r.check(n.Start())
					r.check(n.Stop(waitMax))
				}
				r.configure(n, r.new)
				r.check(n.Start())
				wire.MustDial(t, n.Addr()).MustDo(t, "SUBSCRIBE", "news")
				if i == len(r.Nodes)-1 {
					r.checkSemantics(uint64(keyspace.SemanticsNewest))
				}
				for _, asked := range r.Nodes {
					r.awaitReply(asked, [...]string{"counted 0", "counted 0", last}[i], "EVAL", storeCount, "0")
				}
				r.check(r.SameState())
			}
		})
	}
}
