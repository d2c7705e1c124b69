package clients

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"
)

// TestWatchedKeysCount: a transaction's guards count toward max-request-size, as its commands do.
func TestWatchedKeysCount(t *testing.T) {
	n := startNode(t, "--max-request-size", "1mb")
	w := n.dial(t)
	for _, step := range []struct{ command, want string }{
		{"WATCH " + strings.Repeat("k", 2<<20), "OK"},
		{"MULTI", "OK"},
		{"SET a b", "ERR transaction is larger than max-request-size"},
		{"EXEC", "EXECABORT Transaction discarded because of previous errors."},
		{"SET a b", "OK"},
	} {
		w.Send(strings.Fields(step.command)...)
		if r, err := w.Read(); err != nil || r.Text != step.want {
			t.Errorf("%.20s = %.100s, %v; want %s", step.command, r, err, step.want)
		}
	}
}

// TestSessionCommandsAfterReads: a command that a transaction runs after a read may need the
// store's lock exclusively.
func TestSessionCommandsAfterReads(t *testing.T) {
	c := startNode(t).dial(t)
	c.Want("SET a 1", "OK")
	c.Want("MULTI", "OK")
	c.Want("REVISION", "QUEUED")
	c.Want("CONFIG SET maxmemory 1", "QUEUED") // offloads values
	c.Want("EXEC", "1) (integer) 1\n2) OK")
}

// TestRefusedTransactionKeepsNothing: after a refused command, no further commands are queued.
func TestRefusedTransactionKeepsNothing(t *testing.T) {
	n := startNode(t, "--max-request-size", "1mb")
	c := n.dial(t)
	c.Want("MULTI", "OK")
	large := "SET a " + strings.Repeat("x", 600<<10)
	c.Want(large, "QUEUED")
	c.Want(large, "(error) ERR transaction is larger than max-request-size")
	for range 10 {
		c.Want(large, "QUEUED")
	}
	if bytes := n.Count().MemoryBytes; bytes > 3<<20 {
		t.Errorf("the client takes %d bytes", bytes)
	}
	c.Contains("EXEC", "EXECABORT")
}

// TestSessionCommandsSeeThePipeline: a transaction's session commands run after the earlier writes
// of the pipeline.
func TestSessionCommandsSeeThePipeline(t *testing.T) {
	t.Parallel()
	w := startNode(t).dial(t)
	w.Append("SET", "a", "1")
	w.Append("MULTI")
	w.Append("REVISION")
	w.Append("SET", "a", "2")
	w.Send("EXEC")
	for _, want := range []string{"OK", "OK", "QUEUED", "QUEUED"} {
		w.Expect("+ " + want)
	}
	if r, err := w.Read(); err != nil || len(r.Elems) != 2 || r.Elems[0].Int != 1 {
		t.Errorf("EXEC = %s, %v; want revision 1 in front of its SET", r, err)
	}
}

// TestSelectInTransactions: SELECT applies to the commands after EXEC if the transaction ran, and
// not if a watched key had changed.
func TestSelectInTransactions(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c, w := n.dial(t), n.dial(t)
	for db, change := range []string{"SET watched 1", "GET watched"} {
		w.Send("WATCH", "watched")
		w.Expect("+ OK")
		c.Run(change)
		w.Append("MULTI")
		w.Append("SELECT", "1")
		w.Append("EXEC")
		w.Send("SET", "behind", "1")
		w.Expect("+ OK", "+ QUEUED", []string{"* ", "* OK"}[db], "+ OK")
		c.Want(fmt.Sprint("SELECT ", db), "OK")
		c.Want("GETDEL behind", `"1"`)
		c.Want("SELECT 0", "OK")
	}
}

// TestWatchWaitsForATick: WATCH of a key whose expiry needs a tick of log time is answered on the
// pool, and the commands after it are not lost.
func TestWatchWaitsForATick(t *testing.T) {
	t.Parallel()
	w := startNode(t).dial(t)
	for round := range 300 {
		w.Send("SET", "k", "v", "PX", "1")
		w.Expect("+ OK")
		for began := time.Now(); time.Since(began) < 2*time.Millisecond; { // until the key is due, while log time has not advanced
			w.Send("PING")
			w.Expect("+ PONG")
		}
		w.Send("WATCH", "k")
		w.Append("WATCHREV", "absent", "1")
		w.Append("MULTI")
		w.Append("PING")
		w.Send("EXEC")
		for _, want := range []string{"+ OK", "+ OK", "+ OK", "+ QUEUED"} {
			w.Expect(want)
		}
		if r, err := w.Read(); err != nil || !r.Nil {
			t.Fatalf("round %d: EXEC = %s, %v, though WATCHREV does not hold", round, r, err)
		}
	}
}

// TestWatchOfMany: the time is not quadratic in the number of keys.
func TestWatchOfMany(t *testing.T) {
	t.Parallel()
	const keys = 300_000
	w := startNode(t).dial(t)
	args := []string{"WATCH"}
	for i := range keys {
		args = append(args, strconv.Itoa(i%(keys-1)))
	}
	w.Send(args...)
	w.Expect("+ OK")
}

func TestWatchAndWatchRevOfOneKey(t *testing.T) {
	t.Parallel()
	c := startNode(t).stepped(t)
	c.want("WATCHREV k 0; WATCH k; SET k v; DEL k; MULTI; PING; EXEC", "+QUEUED", "*-1")
	c.want("WATCHREV k 0; WATCH k; WATCHREV k 0; WATCH k; WATCH k", "+OK")
	if len(c.transaction.watchedKeys) != 3 || c.transaction.watchedKeys[0].RequiresExactRev {
		t.Errorf("the guards are %v, want one of WATCH and then two of WATCHREV", c.transaction.watchedKeys)
	}
}

func TestWatchOfMissingKeyOutlastsCompaction(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c, other := n.dial(t), n.dial(t)
	for meanwhile, want := range map[string]string{
		"SET other 1":                     "1) OK",
		"SET k 1; DEL k":                  "(nil)",
		"SADD k 1; SPOP k":                "(nil)",
		"SET k 1; FLUSHALL":               "(nil)",
		"SET a 1; RENAME a k; RENAME k a": "(nil)",
	} {
		c.Want("WATCH k", "OK")
		for line := range strings.SplitSeq(meanwhile+"; INCR n; INCR n", ";") {
			other.Run(line)
		}
		other.Run("COMPACT " + strings.TrimPrefix(other.Run("REVISION"), "(integer) "))
		c.Run("MULTI")
		c.Run("SET result 1")
		if got := c.Run("EXEC"); got != want {
			t.Errorf("after %s, EXEC = %s, want %s", meanwhile, got, want)
		}
	}
}

// failFirstRead sends a pipeline whose first ReadIndex fails.
func failFirstRead(c *steppedClient, pipeline string) {
	f := &laggingFollower{isBehind: true}
	c.loop.reads = f
	c.receive(pipeline)
	c.runUntil("the read waits", func() bool { return len(f.waiting) > 0 })
	f.waiting[0](errors.New("no quorum"))
	f.isBehind, f.waiting = false, nil
}

func TestTransactionFailsWithItsWatch(t *testing.T) {
	t.Parallel()
	c := startNode(t).stepped(t)
	for _, between := range []string{"", "WATCH other;", "GET k;", "GET k; SET other v;", "CLIENT SETNAME shop;"} {
		failFirstRead(c, "WATCH k; "+between+" MULTI; SET k v; EXEC")
		c.gets("-NOQUORUM", "-EXECABORT")
		c.want("EXISTS k; MULTI; DEL k; EXEC", ":0", "*1")
	}
	failFirstRead(c, "WATCH k; UNWATCH; MULTI; DEL k; EXEC")
	c.gets("-NOQUORUM", "*1")
	failFirstRead(c, "WATCH k") // a pool passes the connection on
	c.gets("-NOQUORUM")
	c.want("MULTI; DEL k; EXEC", "*1")
}

func TestFailedReadChangesNoOtherReply(t *testing.T) {
	t.Parallel()
	c := startNode(t).stepped(t)
	failFirstRead(c, "GET k; MULTI; INCR k; EXEC")
	c.gets("-NOQUORUM", "+OK\r\n+QUEUED\r\n*1\r\n:1")

	c.pending.deferredReadsRunning = true // holds back the deferred replies
	c.appendDeferred(readOp{session: c.Session, replyIsReady: true, readyReply: []byte("+first\r\n")})
	failFirstRead(c, "GET k")
	c.runUntil("the read has failed", func() bool { return len(c.loop.readIndexRequests.requests) == 0 })
	c.pending.deferredReadsRunning = false
	c.resumeDeferredReads()
	c.gets("+first", "-NOQUORUM")
}
