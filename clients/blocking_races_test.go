package clients

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/waitorder"
	"github.com/redoubt-db/redoubt/clients/internal/waitqueue"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// These tests put a write exactly between two steps of a blocked command. They block the only loop
// meanwhile, and write without going through it.

// onLoop runs f on the first loop, and waits for it.
func (n *testNode) onLoop(f func(l *loop)) {
	done := make(chan struct{})
	n.loops[0].post(func() {
		defer close(done)
		f(n.loops[0])
	})
	<-done
}

// write applies a command that no session has sent, as if it came from another node.
func (n *testNode) write(t *testing.T, line string) {
	t.Helper()
	if err := n.writer.Await(0, bytes.Fields([]byte(line))...); err != nil {
		t.Errorf("%s: %v", line, err)
	}
}

// TestEntryAsTheReaderBeginsToWait: the entry is applied when the read has found nothing, and the
// loop does not know that yet.
func TestEntryAsTheReaderBeginsToWait(t *testing.T) {
	n := startNode(t, "--io-threads", "1")
	c := n.blockClients(t, 1, "XREAD", "BLOCK", "0", "STREAMS", "s", "$")[0]
	n.onLoop(func(l *loop) {
		for _, s := range l.sessionsByID {
			if b := s.blockingCommand; b != nil {
				b.keyRead = blockedReadState{inFlight: true, handlerRan: true, foundNothing: true}
				n.write(t, "XADD s 1-1 f v")
				b.readDone(resp.NullArray())
			}
		}
	})
	c.gets("1-1")
}

// TestElementDuringRetryForAnotherKey: the retry finds nothing, and the client then gets what
// arrived meanwhile.
func TestElementDuringRetryForAnotherKey(t *testing.T) {
	n := startNode(t, "--io-threads", "1")
	c := n.blockClients(t, 1, "BLPOP", "a", "b", "0")[0]
	n.onLoop(func(*loop) {
		n.write(t, "RPUSH a gone")
		n.write(t, "LPOP a")
		n.write(t, "RPUSH b v")
	})
	c.gets(`["b" "v"]`)
}

// TestFirstClientStaysFirst: an element that arrives while the first client's retry is failing does
// not go to the second client, and neither does a later one.
func TestFirstClientStaysFirst(t *testing.T) {
	for _, meanwhile := range []bool{true, false} {
		n := startNode(t, "--io-threads", "1")
		all, w := n.blockClients(t, 2, "BLPOP", "a", "0"), n.dial(t)
		w.lines("PING")
		w.gets("PONG")
		push := func() {
			sessions := n.clients.All()
			sessions[len(sessions)-1].feed([]byte("RPUSH a first\r\n"))
		}
		n.onLoop(func(*loop) {
			n.write(t, "RPUSH a gone")
			n.write(t, "LPOP a")
			if meanwhile {
				push()
			}
		})
		if !meanwhile {
			w.lines("SET behind the-try")
			w.gets("OK")
			w.lines("RPUSH a first")
		}
		w.gets("(integer) 1")
		w.lines("RPUSH a second")
		all[0].gets("first")
		all[1].gets("second")
	}
}

// TestTooFewForTheFirstClient: the elements go to the next client, whether they were too few from
// the start or when the first was retried.
func TestTooFewForTheFirstClient(t *testing.T) {
	n := startNode(t, "--io-threads", "1")
	n.blockClients(t, 1, strings.Fields("BLMOVEM a b LEFT LEFT 0 EXACTLY 2 BULK")...)
	for _, lines := range [][]string{{"RPUSH a v"}, {"RPUSH a gone v", "LPOP a"}} {
		next := n.blockClients(t, 1, "BLPOP", "a", "0")[0]
		n.onLoop(func(*loop) {
			for _, line := range lines {
				n.write(t, line)
			}
		})
		next.gets(`["a" "v"]`)
	}
}

func TestBlockedReadOfDueStreamIsRepeated(t *testing.T) {
	t.Parallel()
	n, m := stoppedNode(t), simulate.NewStandalone(t)
	m.Do("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
	m.Do("PEXPIRE", "s", "1")
	for line, read := range map[string]func(*waiter, *keyspace.View) resp.Value{
		"XREAD BLOCK 0 STREAMS s $":                (*waiter).readStreams,
		"XREADGROUP GROUP g c BLOCK 0 STREAMS s >": (*waiter).runPeek,
	} {
		args, view := bytes.Fields([]byte(line)), m.View(0, m.NowMillis+2, false)
		wa := n.stepped(t).newWaiter(n.commands.Find(args[0]), args)
		if read(wa, &view); view.Need() != keyspace.NeedTick || wa.keyRead.handlerRan {
			t.Errorf("%s has a result before log time has advanced", line)
		}
	}
}

func TestClaimingClientHasOneAttemptAtATime(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.write(t, "XGROUP CREATE s g $ MKSTREAM")
	c := n.stepped(t)
	wa := c.blockIn("XREADGROUP GROUP g c BLOCK 0 CLAIM 1 STREAMS s >")
	wa.pollIdleEntries()
	wa.pollIdleEntries()
	if c.pending.reads != 1 {
		t.Errorf("%d polls are in flight", c.pending.reads)
	}
	c.runUntil("the poll has ended", func() bool { return !wa.keyRead.inFlight })
	_, first := n.blockedClients.TakeRetry(&wa.Waiter)
	if _, second := n.blockedClients.TakeRetry(&wa.Waiter); !first || second {
		t.Errorf("first retry: %v, second: %v", first, second)
	}
	wa.cancel(nil, nil)
	if wa.pollIdleEntries(); c.pending.reads != 0 {
		t.Error("the client polls after its timeout")
	}
}

func TestEventsAfterBlockedClientHasLeft(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.stepped(t)
	wa := c.blockIn("XREAD BLOCK 0 STREAMS s $")
	c.close()
	n.blockedClients.wake(wa.QueueOf("s"))

	c = n.stepped(t)
	wa = c.blockIn("XREAD BLOCK 0 STREAMS __changes__ $")
	c.close()
	wa.feedRequest.Client().(*feedConsumer).Look(func() error { return nil })
	c.loop.drain()
	if len(n.changeFeed.Waiting()) > 0 {
		t.Error("the client waits for changes again")
	}
	n.wantNoWaiters(t)
}

// TestElementIsNotLeftForever: a member that lags behind the log goes on reporting a client that
// takes nothing.
func TestElementIsNotLeftForever(t *testing.T) {
	n := startNode(t)
	c, worker := n.dial(t), n.blockClients(t, 1, "BLPOP", "jobs", "0")[0]
	report := waitorder.Report{waitorder.IDOf(0, byte(mvcc.List), "jobs", ""): {{ArrivalNanos: -int64(time.Hour), Elements: 1}}}
	send := func() {
		n.blockedClients.Receive([][]byte{[]byte("7"), report.Append(nil, 0)})
	}
	send()
	began := time.Now()
	c.Want("RPUSH jobs x", "(integer) 1")
	process.Await(t, "the worker takes the job", func() bool {
		send()
		return c.Ask(t, "LLEN", "jobs").Int == 0
	})
	if took := time.Since(began); took < waitqueue.YieldTimeMax {
		t.Errorf("the older client had only %v", took)
	}
	worker.Expect("* jobs x")
	n.wantNoWaiters(t)
}
