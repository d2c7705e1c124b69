package goredis

import (
	"fmt"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// TestRueidisCaches: the cache of each member's client follows the writes at every member, also
// after the leader is killed, and when it is back. Package test/timing checks how soon it does.
func TestRueidisCaches(t *testing.T) {
	ctx := t.Context()
	nodes, addrs := startVoters(t)
	clients := map[string]rueidis.Client{}
	for _, addr := range addrs {
		c, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{addr}, ForceSingleClient: true})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		clients[addr] = c
	}
	awaitCached := func(addr string, want int64) {
		t.Helper()
		c := clients[addr]
		process.Eventually(t, func() error {
			reply := c.DoCache(ctx, c.B().Get().Key("counter").Cache(), time.Hour)
			if value, err := reply.AsInt64(); err != nil || value != want || !reply.IsCacheHit() {
				return fmt.Errorf("%s: GET = %d, %v (cached: %t), want %d, cached", addr, value, err, reply.IsCacheHit(), want)
			}
			return nil
		})
	}
	writeAtEachMember := func() {
		t.Helper()
		for _, c := range clients {
			var value int64
			process.Eventually(t, func() (err error) { // a write fails while its client reconnects
				value, err = c.Do(ctx, c.B().Incr().Key("counter").Build()).AsInt64()
				return err
			})
			for addr := range clients {
				awaitCached(addr, value)
			}
		}
	}
	writeAtEachMember()

	leader := leaderOf(t, addrs)
	leadersClient := clients[leader]
	nodes[leader].Kill()
	delete(clients, leader)
	writeAtEachMember()

	nodes[leader].MustStart(t)
	clients[leader] = leadersClient
	writeAtEachMember()
}
