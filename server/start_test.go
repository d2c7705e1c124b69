package server

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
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
}

// newGroupNode is one that is yet to be opened.
func newGroupNode(t *testing.T) *groupNode {
	t.Helper()
	port := process.MustPort(t)
	return &groupNode{port: port, dir: t.TempDir()}
}

func (n *groupNode) addr() string { return "127.0.0.1:" + strconv.Itoa(n.port) }

// hostOf returns the real machine, unless the test runs in simnet.Run.
func hostOf(t *testing.T) Host {
	return Host{Network: talk.Network(t), LeaseClock: talk.Clock(t), StandstillClock: talk.Clock(t)}
}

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
	n.Server, err = Open(Options{Conf: set, Log: log, Version: "test", Host: hostOf(t),
		Fatal: func(reason string) { t.Error(reason) },
		Wall:  func() time.Time { return time.Now().Add(n.clockOffset) }})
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

// startNode opens a node until the end of the test, with DEBUG enabled. options are as on its
// command line; a file may be the first.
func startNode(t *testing.T, options ...string) *groupNode {
	t.Helper()
	return startNodeLogging(t, nil, options...)
}

func startNodeLogging(t *testing.T, log io.Writer, options ...string) *groupNode {
	t.Helper()
	n := newGroupNode(t)
	if n.log = log; len(options) > 0 && !strings.HasPrefix(options[0], "--") {
		n.file, options = options[0], options[1:]
	}
	if n.open(t, append([]string{"--enable-debug-command", "yes"}, options...)...); n.Server == nil {
		t.FailNow()
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	return n
}

// testClient lets tests add methods of their own.
type testClient struct{ *talk.Client }

func (n *groupNode) dial(t *testing.T) *testClient { return &testClient{talk.Dial(t, n.addr())} }

// untilBlocked returns when so many clients are blocked.
func (n *groupNode) untilBlocked(t *testing.T, want int) {
	t.Helper()
	process.Await(t, fmt.Sprint(want, " blocked clients"), func() bool { return n.clients.Count().BlockedClients == want })
}

// blockedClients returns clients that have sent the same command one after another, so that they
// are blocked in this order.
func (n *groupNode) blockedClients(t *testing.T, count int, command ...string) (list []*testClient) {
	t.Helper()
	before := n.clients.Count().BlockedClients
	for i := range count {
		c := n.dial(t)
		c.Send(command...)
		n.untilBlocked(t, before+i+1)
		list = append(list, c)
	}
	return list
}
