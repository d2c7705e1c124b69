package inmemory

import (
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simnode"
)

// A follower still hears its leader, but its proposal waits in the network. Its silence makes the
// leader start a new term.
func TestOldWriteIsRefusedAfterRenewedTerm(t *testing.T) {
	simnode.Run(t, func(w *simnode.World) {
		c := startCache(w, 3, "replicated")
		w.Advance(3 * time.Second)
		c.leaderFirst()
		leader := c.nodes[0]
		follower := c.nodes[1]
		w.Await(time.Minute, "syncs are deferred", func() bool {
			return strings.Contains(follower.Must("INFO", "persistence").Text, "syncs_deferred:1")
		})
		term := leader.Must("RAFT", "INFO").Fields()["term"]
		conn := follower.Connect()
		conn.MustDo(w.T, "SET", "k", "first")
		w.Network.Cut(follower.IP, leader.IP)
		w.Network.Cut(follower.IP, c.nodes[2].IP)
		conn.Deadline(time.Now().Add(800 * time.Millisecond))
		_, _ = conn.Do("SET", "k", "old", "GET") // the client gives up
		conn.Close()
		leader.Must("SET", "k", "new")
		w.Await(time.Minute, "the term is renewed", func() bool { return leader.Must("RAFT", "INFO").Fields()["term"] != term })
		w.Advance(100 * time.Millisecond)
		w.Network.Heal()
		w.Advance(2 * time.Second)
		if got := leader.Must("GET", "k").Text; got == "old" { // a cache may have evicted the key
			w.T.Errorf("GET = %q after a newer write", got)
		}
	})
}
