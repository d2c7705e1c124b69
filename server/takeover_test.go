package server

import (
	"cmp"
	"io"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/test/process"
	"github.com/redoubt-db/redoubt/test/talk"
	"github.com/redoubt-db/redoubt/test/wire"
)

const (
	clockErrorMax = 5 * time.Second // TIME has whole seconds, and a machine may be busy
)

// groupNode is a member of a group in this process, with a wall clock of its own.
type groupNode struct {
	*Server
	port        int
	dir         string
	file        string        // of the configuration; may be empty
	options     []string      // that openAll gives it
	clockOffset time.Duration // how far its wall clock is off
	log         io.Writer     // nil discards the log
	logLevel    slog.Level
	recognition time.Duration // Options.Recognition
}

// newGroupNode is one that is yet to be opened.
func newGroupNode(t *testing.T) *groupNode {
	t.Helper()
	port := process.MustPort(t)
	return &groupNode{port: port, dir: t.TempDir()}
}

func (n *groupNode) addr() string { return "127.0.0.1:" + strconv.Itoa(n.port) }

func (n *groupNode) open(t *testing.T, options ...string) {
	t.Helper()
	args := append([]string{"--port", strconv.Itoa(n.port), "--bind", "127.0.0.1", "--dir", n.dir}, options...)
	if n.file != "" {
		args = append([]string{n.file}, args...)
	}
	set, _, err := conf.Load(args, strings.NewReader(""))
	if err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.NewTextHandler(cmp.Or(n.log, io.Discard), &slog.HandlerOptions{Level: n.logLevel}))
	n.Server, err = Open(Options{Conf: set, Log: log, Version: "test",
		Recognition: n.recognition, Fatal: func(reason string) { t.Error(reason) },
		Wall: func() time.Time { return time.Now().Add(n.clockOffset) }})
	if err != nil {
		t.Error(err)
	}
}

func (n *groupNode) do(t *testing.T, line string) wire.Reply {
	t.Helper()
	c := wire.MustDial(t, n.addr())
	defer c.Close()
	c.Deadline(time.Now().Add(talk.Timeout))
	r, _ := c.Do(strings.Fields(line)...)
	return r
}

// openAll opens nodes that need each other, at once. When one fails, the others would wait for it
// for ever.
func openAll(t *testing.T, nodes []*groupNode) {
	t.Helper()
	done := make(chan struct{}, len(nodes))
	for _, n := range nodes {
		go func() {
			n.open(t, n.options...)
			done <- struct{}{}
		}()
	}
	lag := time.After(talk.Timeout)
	for range nodes {
		select {
		case <-done:
		case <-lag:
			t.Error("a node waits for others without end")
		}
		if t.Failed() {
			t.FailNow()
		}
	}
}

// formGroup starts three voters whose clocks have the given offsets. They are closed at the end of
// the test, or by closeAll.
func formGroup(t *testing.T, wrong ...time.Duration) (nodes []*groupNode, closeAll func()) {
	t.Helper()
	closeAll = func() {
		for _, n := range nodes {
			if n.Server != nil {
				n.Close()
			}
			n.Server = nil
		}
	}
	for _, by := range wrong {
		n := newGroupNode(t)
		n.clockOffset = by
		nodes = append(nodes, n)
	}
	t.Cleanup(closeAll) // before the directories go
	for i, n := range nodes {
		if i == 0 {
			n.open(t)
		} else {
			n.open(t, "--join", nodes[0].addr())
		}
		if t.Failed() {
			t.FailNow()
		}
	}
	process.Await(t, "all vote", func() bool { return len(nodes[0].replica.Membership().Voters) == len(nodes) })
	return nodes, closeAll
}

// TestClocksApart makes a node whose wall clock is an hour fast the leader, in a running group and
// after a restart of all members. No key expires early.
func TestClocksApart(t *testing.T) {
	t.Parallel()
	nodes, closeAll := formGroup(t, 0, time.Hour, 0)
	fast := nodes[1]
	nodes[0].do(t, "SET k v PX 60000")
	lead := func() {
		t.Helper()
		process.Await(t, "the fast one leads", func() bool {
			nodes[2].do(t, "RAFT TRANSFER "+fast.addr())
			return fast.isLeader() && fast.maintenance.completedTakeoverTerm.Load() == fast.replica.Leader().Term
		})
		for i, n := range nodes {
			if got := n.do(t, "GET k").String(); got != `"v"` {
				t.Errorf("node %d: GET k = %s", i, got)
			}
			now := n.do(t, "TIME").Elems[0].Text
			at, err := strconv.ParseInt(now, 10, 64)
			if off := time.Since(time.Unix(at, 0)); err != nil || off > clockErrorMax || off < -clockErrorMax {
				t.Errorf("node %d: TIME is %s off (%v)", i, off, err)
			}
		}
	}
	lead()
	closeAll()
	openAll(t, nodes)
	lead()
}

// TestEstimatesStayTogether: the log only moves a clock forward, so a member with a fast oscillator
// must track the leader's estimate. Otherwise log time would jump at its next proposal.
func TestEstimatesStayTogether(t *testing.T) {
	t.Parallel()
	nodes, _ := formGroup(t, 0, time.Hour, -time.Hour)
	var leader, follower *groupNode
	process.Await(t, "a leader that others hear", func() bool {
		for _, n := range nodes {
			switch {
			case n.isLeader():
				leader = n
			default:
				follower = n
			}
		}
		if leader == nil || leader == follower {
			return false
		}
		h, ok := follower.group.RecentStatus(leader.replica.ID())
		return ok && h.ContinuesGroupTime
	})
	const ahead, near = 100 * time.Millisecond, 30 * time.Millisecond
	follower.clock.Observe((leader.clock.Nanos() + int64(ahead)) / int64(time.Millisecond))
	for range 2 * ahead.Milliseconds() { // seconds
		follower.group.SlewClock(time.Second)
	}
	if off := time.Duration(follower.clock.Nanos() - leader.clock.Nanos()); off > near {
		t.Errorf("%s ahead of the leader, after so many seconds", off)
	}
}

// TestTakeoverEndsAtShutdown: the read that begins a takeover must not delay a shutdown until it
// times out, which takes ten seconds.
func TestTakeoverEndsAtShutdown(t *testing.T) {
	t.Parallel()
	nodes, _ := formGroup(t, 0, 0)
	nodes[1].Close()
	nodes[1].Server = nil
	ma := &maintenance{srv: nodes[0].Server, stopping: make(chan struct{})}
	ma.stop()
	began := time.Now()
	if ma.awaitEarlierTerms() {
		t.Error("the read succeeded without a quorum")
	}
	if took := time.Since(began); took > 5*time.Second {
		t.Errorf("the takeover waited for %s after the shutdown", took)
	}
}
