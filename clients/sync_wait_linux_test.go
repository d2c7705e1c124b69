package clients

import (
	"encoding/binary"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/replica/aio"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// gatedSyncer syncs, but does not report completion until it is released.
type gatedSyncer struct {
	*aio.Syncer
	shut atomic.Bool
}

func (s *gatedSyncer) Ended(wait bool) (bool, error) {
	if s.shut.Load() && !wait {
		return false, nil
	}
	return s.Syncer.Ended(wait)
}

// release lets the sync in progress complete.
func (s *gatedSyncer) release(t *testing.T) {
	t.Helper()
	s.shut.Store(false)
	if _, err := unix.Write(s.Event(), binary.NativeEndian.AppendUint64(nil, 1)); err != nil {
		t.Fatal(err)
	}
}

// startGated starts a single node whose syncs complete only when they are released.
func startGated(t *testing.T, options ...string) (*testNode, *gatedSyncer) {
	t.Helper()
	n := startNode(t, options...)
	return n, gateSyncs(t, n)
}

func gateSyncs(t *testing.T, n *testNode) *gatedSyncer {
	t.Helper()
	syncer := Inner[aio.Syncer](n.writer, "syncer")
	if syncer == nil {
		t.Skip("the kernel, or what confines this process, has no asynchronous IO")
	}
	process.Await(t, "the node to know that it is alone", n.replica.IsSingleNode)
	s := &gatedSyncer{Syncer: syncer}
	// A single request of the server itself is synced normally, and does not interfere with the
	// gated ones.
	if err := n.replica.SetBackgroundSyncer(s, 2); err != nil {
		t.Fatal(err)
	}
	return s
}

// sendGated sends a write followed by an INCR. With two requests in the batch, its sync is gated.
func (c *testClient) sendGated(args ...string) {
	c.T.Helper()
	c.Append(args...)
	c.Send("INCR", "behind")
}

// withheld counts the replies that wait.
func (n *testNode) withheld() (count int) {
	for _, l := range n.loops {
		counted := make(chan int)
		l.post(func() { counted <- len(l.repliesAwaitingSync) })
		count += <-counted
	}
	return count
}

// TestRepliesAwaitTheDisk: a write that is not on disk yet is applied, but no client sees it:
// neither the writer, nor a reader or subscriber.
func TestRepliesAwaitTheDisk(t *testing.T) {
	for _, threads := range []string{"1", "3"} {
		t.Run(threads+" loops", func(t *testing.T) {
			n, s := startGated(t, "--io-threads", threads)
			writer, reader, ear, leaver := n.dial(t), n.dial(t), n.dial(t), n.dial(t)
			ear.Send("SUBSCRIBE", "news")
			if r, err := ear.Read(); err != nil || len(r.Elems) != 3 {
				t.Fatal(r, err)
			}
			s.shut.Store(true)
			revision := n.revision()
			writer.Send("MULTI")
			writer.Expect("+ OK")
			writer.Send("SET", "k", "v")
			writer.Expect("+ QUEUED")
			writer.Send("PUBLISH", "news", "k is there")
			writer.Expect("+ QUEUED")
			writer.sendGated("EXEC")
			process.Await(t, "the write to be applied", func() bool { return n.revision() > revision })
			process.Await(t, "two replies to wait", func() bool { return n.withheld() == 2 })
			reader.Send("GET", "k")
			process.Await(t, "the read to wait", func() bool { return n.withheld() == 3 })
			reader.Send("EXISTS", "k", "gone")
			process.Await(t, "another read of that client to wait", func() bool { return n.withheld() == 4 })
			leaver.Send("QUIT")
			process.Await(t, "one that leaves to wait", func() bool { return n.withheld() == 5 })
			s.release(t)
			reader.Expect("$ v")
			reader.Expect(": 1")
			if r, err := writer.Read(); err != nil || len(r.Elems) != 2 {
				t.Errorf("EXEC: %v, %v", r, err)
			}
			writer.Expect(": 1")
			if r, err := ear.Read(); err != nil || !strings.Contains(r.String(), "k is there") {
				t.Errorf("the subscriber: %v, %v", r, err)
			}
			leaver.Expect("+ OK")
			if r, err := leaver.Read(); err == nil {
				t.Errorf("behind QUIT came %v", r)
			}
			if n.withheld() != 0 {
				t.Errorf("%d replies still wait", n.withheld())
			}
		})
	}
}

// TestWritesAwaitTheDisk: other clients' writes accumulate during a sync, and form one batch after
// it.
func TestWritesAwaitTheDisk(t *testing.T) {
	n, s := startGated(t)
	first := n.dial(t)
	s.shut.Store(true)
	first.sendGated("INCR", "n")
	process.Await(t, "the reply to wait", func() bool { return n.withheld() == 1 })
	revision, batches := n.revision(), n.writer.Batcher.Counts().AppliedBatches
	others := make([]*testClient, 20)
	for i := range others {
		others[i] = n.dial(t)
		others[i].Send("INCR", "n")
	}
	process.Await(t, "twenty writes to wait", func() bool {
		requests, _ := n.writer.Batcher.Backlog()
		return requests >= len(others) // the server's maintenance may have added one
	})
	if n.revision() != revision {
		t.Error("something was applied beside a sync that came before it")
	}
	s.release(t)
	first.Expect(": 1")
	first.Expect(": 1")
	for _, c := range others {
		if r, err := c.Read(); err != nil || r.Kind != ':' {
			t.Fatal(r, err)
		}
	}
	first.Send("GET", "n")
	first.Expect("$ 21")
	if got := n.writer.Batcher.Counts().AppliedBatches - batches; got > 3 { // including those of the server's maintenance
		t.Errorf("%d batches of %d writes that waited together", got, len(others))
	}
}

// TestShutdownAwaitsTheDisk: a node that shuts down sends the withheld replies.
func TestShutdownAwaitsTheDisk(t *testing.T) {
	n, s := startGated(t)
	c := n.dial(t)
	s.shut.Store(true)
	c.sendGated("SET", "k", "v")
	process.Await(t, "the reply to wait", func() bool { return n.withheld() == 1 })
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	c.Expect("+ OK")
	c.Expect(": 1")
}

// TestShutdownAfterDrainTimeout: the withheld replies are also sent if the time for requests in
// flight runs out while their loop is busy.
func TestShutdownAfterDrainTimeout(t *testing.T) {
	n, s := startGated(t)
	c := n.dial(t)
	s.shut.Store(true)
	c.sendGated("SET", "k", "v")
	process.Await(t, "the reply to wait", func() bool { return n.withheld() == 1 })
	busy := make(chan struct{})
	n.loops[0].post(func() {
		close(busy)
		// The shutdown completes the sync after that time. The loop continues one tick later.
		for tick, syncing := time.Tick(20*time.Millisecond), true; syncing; <-tick {
			_, syncing = n.replica.Unsynced()
		}
	})
	<-busy
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	c.Expect("+ OK")
	c.Expect(": 1")
}

// TestFlushAwaitsTheDisk: the engine writes nothing that the log's disk may not have.
func TestFlushAwaitsTheDisk(t *testing.T) {
	n, s := startGated(t)
	c := n.dial(t)
	s.shut.Store(true)
	c.sendGated("SET", "k", "v")
	process.Await(t, "the reply to wait", func() bool { return n.withheld() == 1 })
	if err := n.machine.Sync(); err != nil {
		t.Fatal(err)
	}
	if _, under := n.replica.Unsynced(); under {
		t.Error("the store was flushed beside a sync of its log")
	}
	s.release(t) // the event of that sync may have arrived while it was still gated
	c.Expect("+ OK")
	c.Expect(": 1")
}

// TestStuckDisk: no client waits for a stuck disk longer than write-timeout. When the disk
// recovers, the node serves normally.
func TestStuckDisk(t *testing.T) {
	n, s := startGated(t, "--write-timeout", "200")
	writer, reader := n.dial(t), n.dial(t)
	s.shut.Store(true)
	writer.sendGated("SET", "k", "v")
	process.Await(t, "the reply to wait", func() bool { return n.withheld() == 1 })
	reader.Send("GET", "k")
	for _, c := range []*testClient{writer, reader} {
		if r, err := c.Read(); err == nil {
			t.Errorf("a reply came, and its sync is under way: %v", r)
		}
	}
	s.release(t)
	newClient := n.dial(t)
	newClient.Send("GET", "k")
	newClient.Expect("$ v")
}

// TestStreamsAwaitTheDisk: connections served by goroutines wait like those served by event loops.
func TestStreamsAwaitTheDisk(t *testing.T) {
	n, dial := startSecure(t)
	s := gateSyncs(t, n)
	conn, err := dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c := &testClient{&talk.Client{T: t, Conn: wire.New(conn)}}
	c.Deadline(time.Now().Add(talk.Timeout))
	s.shut.Store(true)
	c.sendGated("SET", "k", "v")
	process.Await(t, "the reply to wait", func() bool { return n.withheld() == 1 })
	c.Send("GET", "k")
	process.Await(t, "the read to wait", func() bool { return n.withheld() == 2 })
	s.release(t)
	c.Expect("+ OK")
	c.Expect(": 1")
	c.Expect("$ v")
}

func (n *testNode) revision() uint64 {
	now, _ := n.changeFeed.Revisions()
	return now
}

// The latency of a write includes the time for which its reply is withheld.
func TestWriteLatencyAwaitsTheDisk(t *testing.T) {
	n, s := startGated(t)
	writer := n.dial(t)
	recorded := func(stage diagnostics.LatencyStage) uint64 { return n.stats.StageLatencies.Total(stage).Count() }
	s.shut.Store(true)
	writer.sendGated("SET", "k", "v")
	process.Await(t, "both writes to be answered", func() bool { return recorded(diagnostics.StageApply) == 2 })
	if n.withheld() == 0 || recorded(diagnostics.StageWrite) != 0 {
		t.Errorf("%d writes count as finished while %d replies are withheld", recorded(diagnostics.StageWrite), n.withheld())
	}
	s.release(t)
	process.Await(t, "both writes to be recorded", func() bool { return recorded(diagnostics.StageWrite) == 2 })
}

// The end of a sync releases only the part of a pipeline that has waited for it.
func TestLaterRepliesStayWithheld(t *testing.T) {
	n, s := startGated(t)
	c := n.dial(t)
	s.shut.Store(true)
	c.sendGated("SET", "k", "v")
	process.Await(t, "the replies to wait", func() bool { return n.withheld() == 1 })
	c.Send("GET", "k")
	process.Await(t, "the read to wait", func() bool { return n.withheld() == 2 })
	l, sent := n.loops[0], make(chan int64)
	l.post(func() {
		before := n.stats.OutputBytes.Load()
		l.repliesAwaitingSync[0].syncNumber-- // which has ended
		l.releaseWithheld()
		sent <- n.stats.OutputBytes.Load() - before
	})
	if got, want := <-sent, len("+OK\r\n:1\r\n"); got != int64(want) {
		t.Errorf("%d bytes were sent, but only %d are synced", got, want)
	}
	s.release(t)
	c.Expect("+ OK")
	c.Expect(": 1")
	c.Expect("$ v")
}

// PING is answered while a sync hangs, unless its reply could acknowledge a write.
func TestPingDuringHungSync(t *testing.T) {
	n, s := startGated(t)
	writer, muted, other := n.dial(t), n.dial(t), n.dial(t)
	muted.Append("CLIENT", "REPLY", "SKIP")
	muted.Append("ECHO", "skipped")
	muted.Send("PING")
	muted.Expect("+ PONG")
	s.shut.Store(true)
	writer.sendGated("SET", "k", "v")
	process.Await(t, "the replies to wait", func() bool { return n.withheld() == 1 })
	writer.Send("PING")
	muted.Send("PING")
	process.Await(t, "both PINGs to wait", func() bool { return n.withheld() == 3 })
	other.Send("PING")
	other.Expect("+ PONG")
	s.release(t)
	muted.Expect("+ PONG")
	writer.Expect("+ OK")
}
