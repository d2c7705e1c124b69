package timing

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simnode"
)

// TestTimeoutClosesOnlyIdleClients: it spares a client that waits for something, or that reads a
// long reply slowly.
func TestTimeoutClosesOnlyIdleClients(t *testing.T) {
	run(t, func(w *simnode.World) {
		const timeout, checkInterval = 10 * time.Second, time.Second
		const large, bytesPerCheck = 32 << 20, 1 << 20
		n := w.StartGroup(1, "--timeout", "10", "--enable-debug-command", "yes")[0]
		n.Must("SETRANGE", "big", strconv.Itoa(large-1), "x")
		wantClients := func(want string) {
			w.T.Helper()
			list := n.Must("CLIENT", "LIST").Text
			for _, name := range strings.Fields("echo subscribe psubscribe monitor blpop debug get") {
				if isListed := strings.Contains(list, "cmd="+name+" "); isListed != strings.Contains(" "+want+" ", " "+name+" ") {
					w.T.Errorf("after %v, the client of %s is connected: %t", w.Now(), name, isListed)
				}
			}
		}
		for _, line := range []string{"ECHO idle", "SUBSCRIBE news", "PSUBSCRIBE n*", "MONITOR"} {
			send(w, n, line)
		}
		worker, sleeper := send(w, n, "BLPOP jobs 0"), send(w, n, "DEBUG SLEEP 15")
		reader, err := w.Dial(n.Address())
		if err != nil {
			w.T.Fatal(err)
		}
		_, _ = io.WriteString(reader, "GET big\r\n")
		readFor := func(d time.Duration) {
			for range d / checkInterval {
				if _, err := io.CopyN(io.Discard, reader, bytesPerCheck); err != nil {
					w.T.Fatalf("the slow reader: %v", err)
				}
				w.Advance(checkInterval)
			}
		}
		readFor(timeout - checkInterval)
		wantClients("echo subscribe psubscribe monitor blpop debug get")
		readFor(3 * checkInterval)
		wantClients("subscribe psubscribe monitor blpop debug get")
		readFor(timeout + 2*checkInterval)
		sleeper.Expect("+ OK")
		wantClients("subscribe psubscribe monitor blpop debug get")

		n.Must("RPUSH", "jobs", "x")
		worker.Expect("* jobs x")
		w.Advance(timeout - checkInterval)
		wantClients("subscribe psubscribe monitor blpop get")
		w.Advance(timeout + 2*checkInterval) // the reader has stopped too
		wantClients("subscribe psubscribe monitor")
	})
}

// As in Redis, a client is idle from the last bytes in either direction.
func TestIdleTimeCountsFromTheLastOutput(t *testing.T) {
	run(t, func(w *simnode.World) {
		const timeout, checkInterval = 10 * time.Second, time.Second
		n := w.StartGroup(1, "--timeout", "10", "--enable-debug-command", "yes")[0]
		sleeper, cache := dial(w, n), dial(w, n)
		cache.Run("HELLO 3")
		cache.Want("CLIENT TRACKING ON BCAST", "OK")
		sleeper.Want("DEBUG SLEEP 8", "OK")
		n.Must("SET", "k", "invalidates")
		w.Advance(timeout - checkInterval/2)
		if list := n.Must("CLIENT", "LIST").Text; strings.Count(list, " idle=9 ") != 2 {
			w.T.Errorf("want two clients that are idle for 9 s:\n%s", list)
		}
		w.Advance(2 * checkInterval)
		if list := n.Must("CLIENT", "LIST").Text; strings.Contains(list, "cmd=debug") || strings.Contains(list, "cmd=client|tracking") {
			w.T.Errorf("idle clients are still connected:\n%s", list)
		}
	})
}

// The pause is longer than the step by which a batch of a larger group may move log time.
func TestIdleSingleNodeWritesNothingAndKeepsTime(t *testing.T) {
	run(t, func(w *simnode.World) {
		const pause, ttl = time.Minute, 1500 * time.Millisecond
		writer, joined := w.StartGroup(1)[0], w.StartGroup(1)[0]
		c := dial(w, writer)
		c.Want("SET k v EX 9000", "OK")
		w.Advance(2 * time.Second) // for the entries of its startup
		before := c.Field("raft", "applied_index")
		w.Advance(pause)
		if after := c.Field("raft", "applied_index"); after != before {
			w.T.Errorf("an idle node has gone from entry %d to %d", before, after)
		}
		header := c.MustDo(w.T, "BACKUP", "START").Fields()
		if asOf, _ := strconv.ParseInt(header["logtime"], 10, 64); time.Since(time.UnixMilli(asOf)) > slack {
			w.T.Errorf("a backup at %v is as of %v", time.Now(), time.UnixMilli(asOf))
		}
		joiner := w.AddNode("--join", joined.Address())
		joiner.Start()
		joiner.AwaitReady()
		for _, n := range []*simnode.Node{writer, joiner} {
			c := dial(w, n)
			c.Want(fmt.Sprint("SET new v PX ", ttl.Milliseconds()), "OK")
			w.Advance(ttl - slack)
			c.Match("EXISTS new", "1")
			w.Advance(2 * slack)
			c.Match("EXISTS new", "0")
		}
	})
}
