package server

import (
	"fmt"
	"io"
	"log/slog"
	"testing"

	"github.com/redoubt-db/redoubt/test/process"
	"github.com/redoubt-db/redoubt/test/talk"
)

// testNode is a server in this process, on a directory of its own.
type testNode struct {
	*Server
	addr string
}

// startNode starts a server with options as on its command line; a file may be the first.
func startNode(t *testing.T, options ...string) *testNode {
	t.Helper()
	return startNodeLogging(t, io.Discard, options...)
}

func startNodeLogging(t *testing.T, log io.Writer, options ...string) *testNode {
	t.Helper()
	set, addr := talk.Configure(t, options...)
	srv, err := Open(Options{Conf: set, Log: slog.New(slog.NewTextHandler(log, nil)), Version: "test", Fatal: func(reason string) {
		t.Error(reason)
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := srv.Close(); err != nil {
			t.Error(err)
		}
	})
	return &testNode{srv, addr}
}

// testClient lets tests add methods of their own.
type testClient struct{ *talk.Client }

func (n *testNode) dial(t *testing.T) *testClient { return &testClient{talk.Dial(t, n.addr)} }

// untilBlocked returns when so many clients are blocked.
func (n *testNode) untilBlocked(t *testing.T, want int) {
	t.Helper()
	process.Await(t, fmt.Sprint(want, " blocked clients"), func() bool { return n.clients.Count().BlockedClients == want })
}

// blockedClients returns clients that have sent the same command one after another, so that they
// are blocked in this order.
func (n *testNode) blockedClients(t *testing.T, count int, command ...string) (list []*testClient) {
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
