package timing

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simnode"
)

// A loss of power keeps the writes that are older than 100 ms, whenever the last sync was.
func TestDeferredSyncFollowsInTime(t *testing.T) {
	run(t, func(w *simnode.World) {
		const syncMax = 100 * time.Millisecond // see docs/guarantees.md
		n := w.StartGroup(1, "--durability", "replicated")[0]
		for sinceLastWrite := time.Duration(0); sinceLastWrite <= syncMax; sinceLastWrite += syncMax / 4 {
			c := dial(w, n)
			w.Advance(time.Second)
			c.Want("SET other v", "OK")
			w.Advance(sinceLastWrite)
			c.Contains("INFO persistence", "syncs_deferred:1")
			c.Want(fmt.Sprint("SET k ", sinceLastWrite), "OK")
			w.Advance(syncMax)
			n.PowerLoss()
			n.Start()
			n.AwaitReady()
			dial(w, n).Match("GET k", fmt.Sprint(sinceLastWrite))
		}
	})
}

func TestWaitCountsAllLiveMembers(t *testing.T) {
	run(t, func(w *simnode.World) {
		nodes := startOneServer(w)
		countsBoth := func(n *simnode.Node) {
			c := dial(w, n)
			for range 5 {
				c.Match("INCR n", `\d+`, "WAIT 2 0", "2", "WAITAOF 1 9 0", "<1 2>")
			}
		}
		for _, n := range nodes {
			countsBoth(n)
		}
		c, other := dial(w, nodes[0]), nodes[2]
		other.Freeze()
		c.Match("SET a 1", "OK", "WAIT 2 10", "1", "MULTI", "OK", "WAIT 2 0", "QUEUED", "EXEC", "<1>", "WAIT 2 0", "1")
		if slow := c.Run("SLOWLOG GET -1"); strings.Contains(slow, "WAIT") {
			w.T.Errorf("the slow log has %s", slow)
		}
		other.Thaw()
		w.Advance(3 * time.Second)
		countsBoth(nodes[0])
		other.Kill()
		c.Match("SET a 2", "OK", "WAIT 2 0", "1", "WAITAOF 1 2 0", "<1 1>")
	})
}

// Without a quorum reads fail, except on a READONLY connection. A lease that falls due meanwhile is
// kept, since its holder could not renew it.
func TestReadsAndLeasesInAnOutage(t *testing.T) {
	run(t, func(w *simnode.World) {
		const readers, apart, readMax = 20, 10 * time.Millisecond, 10 * time.Second
		nodes := startGroup(w)
		n := nodes[0]
		dial(w, n).Match("LEASE GRANT 8000 ID 7", "7", "SET a 1 LEASE 7", "OK") // less than readMax
		local := dial(w, n)
		local.Want("READONLY", "OK")
		nodes[1].Kill()
		nodes[2].Kill()
		var all sync.WaitGroup
		for range readers {
			w.Advance(apart)
			c := dial(w, n)
			all.Go(func() { wantDuration(w, "a read", 0, readMax+time.Second, func() { c.Contains("GET a", "NOQUORUM ") }) })
			wantDuration(w, "a READONLY read", 0, slack, func() { local.Match("GET a", "1") })
		}
		all.Wait()
		local.Match("PTTL a", "0", "GET a", "1")
		nodes[1].Start()
		nodes[1].AwaitReady()
		c := dial(w, n)
		c.Match("GET a", "1", "LEASE GRANT 1 ID 8", "8")
		w.Await(5*time.Second, "leases expire again", func() bool { return strings.Contains(c.Run("SET b 1 LEASE 8"), "NOLEASE") })
		c.Match("GET a", "1")
	})
}

// A balancer takes a member that does not answer its checks for dead, and disconnects its clients.
func TestProbesAnswerUntilClientsAreClosed(t *testing.T) {
	run(t, func(w *simnode.World) {
		n := w.StartGroup(1, "--metrics-port", "9121")[0]
		conn, err := w.Dial(n.Address())
		if err != nil {
			w.T.Fatal(err)
		}
		_, _ = io.WriteString(conn, "PING\r\n")
		w.Advance(slack)
		n.Terminate()
		_, _ = io.ReadAll(conn) // the node waits for this client to close its side too
		probe, err := w.Dial(n.IP + ":9121")
		if err != nil {
			w.T.Fatal(err)
		}
		_, _ = io.WriteString(probe, "GET /readyz HTTP/1.0\r\n\r\n")
		if reply, err := io.ReadAll(probe); !strings.HasPrefix(string(reply), "HTTP/1.0 503") {
			w.T.Errorf("/readyz while a client is connected: %q, %v; want 503", reply, err)
		}
	})
}

func TestLatency(t *testing.T) {
	run(t, func(w *simnode.World) {
		c := dial(w, w.StartGroup(1, "--enable-debug-command", "yes")[0])
		c.Want("CONFIG RESETSTAT", "OK")
		c.Want("CONFIG SET latency-monitor-threshold 250", "OK")
		c.Contains("LATENCY DOCTOR", "No event has reached")
		c.Match("DEBUG SLEEP 0.3", "OK", "LATENCY LATEST", `<<command \d+ 300 300.*>>`, "LATENCY HISTORY command", `<<\d+ 300>>`)
		c.Contains("LATENCY GRAPH command", "command - high 300", "#")
		c.Contains("LATENCY DOCTOR", "1. command: 1 over the threshold")
		c.Want("LATENCY RESET fast-command command", "(integer) 1")
		c.Want("LATENCY LATEST", "(empty array)")
		c.Contains("LATENCY HISTOGRAM debug", `1) "debug"`, `1) "calls"`, "(integer) 1", "(integer) 541065")
		c.Contains("LATENCY HISTOGRAM config", `1) "config|resetstat"`, `3) "config|set"`)
		c.Want("LATENCY HISTOGRAM config|get", "(empty array)")
	})
}
