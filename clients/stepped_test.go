package clients

import (
	"bytes"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/sockets"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// steppedClient is a session whose event loop runs on the test's goroutine, and only on request. So
// a test can put an event exactly between two steps of a command.
type steppedClient struct {
	*Session
	t      *testing.T
	socket *fakeSocket
}

type fakeSocket struct {
	bytes.Buffer
	unsentBytes int
	unreadBytes int
	closeCount  int
	writeClosed bool
	isPaused    bool

	silenceBeforeClose time.Duration // 0 while the client has not closed
}

func (f *fakeSocket) Give(piece []byte)    { f.Write(piece) }
func (f *fakeSocket) Buffered() int        { return f.unsentBytes }
func (f *fakeSocket) Flush()               {}
func (f *fakeSocket) PauseReading(on bool) { f.isPaused = on }
func (f *fakeSocket) UnreadBytes() int     { return f.unreadBytes }
func (f *fakeSocket) ReadNow() bool        { return false }
func (f *fakeSocket) PeerHasClosed() (bool, time.Duration) {
	return f.silenceBeforeClose > 0, f.silenceBeforeClose
}
func (f *fakeSocket) MemoryBytes() int   { return 0 }
func (f *fakeSocket) Close()             { f.closeCount++ }
func (f *fakeSocket) CloseWrite()        { f.writeClosed = true }
func (f *fakeSocket) Remote() string     { return "test:0" }
func (f *fakeSocket) Local() string      { return "test:0" }
func (f *fakeSocket) Kind() sockets.Kind { return sockets.Unix }

func (n *testNode) stepped(t *testing.T) *steppedClient {
	l, socket := newLoop(n.Service, 0), &fakeSocket{}
	l.wake = func() {}
	c := &steppedClient{l.newSession(socket), t, socket}
	c.login.serial = 0 // a node that has stopped confirms no login
	t.Cleanup(c.close)
	return c
}

// receive parses a pipeline, whose commands are separated by "; ". It starts no read or write.
func (c *steppedClient) receive(pipeline string) {
	c.feed([]byte(strings.ReplaceAll(pipeline, "; ", "\r\n") + "\r\n"))
}

// runUntil runs the loop until the condition holds.
func (c *steppedClient) runUntil(what string, holds func() bool) {
	c.t.Helper()
	process.Await(c.t, what, func() bool {
		for c.loop.Idle() {
		}
		c.loop.releaseWithheld()
		return holds()
	})
}

// gets runs the loop until every command is answered, and expects these parts in this order, and no
// error that they do not name. Without parts, it discards the replies.
func (c *steppedClient) gets(parts ...string) {
	c.t.Helper()
	c.runUntil("all commands are answered", func() bool {
		return c.closed || !c.mustWait() && c.pending.count() == 0 && c.replies.IsEmpty()
	})
	rest, found := c.socket.String(), false
	for line := range strings.Lines(rest) {
		code, _, _ := strings.Cut(line, " ")
		isNamed := func(part string) bool { return strings.Contains(part, code) || strings.Contains(line, part) }
		if line[0] == '-' && len(parts) > 0 && !slices.ContainsFunc(parts, isNamed) {
			c.t.Errorf("got the error %q, want %.100q", line, parts)
		}
	}
	for _, part := range parts {
		if _, rest, found = strings.Cut(rest, part); !found {
			c.t.Errorf("got %.300q, want %.100q", c.socket.String(), parts)
			break
		}
	}
	c.socket.Reset()
}

func (c *steppedClient) want(pipeline string, parts ...string) {
	c.t.Helper()
	c.receive(pipeline)
	c.gets(parts...)
}

func (c *steppedClient) blockIn(line string) *waiter {
	c.t.Helper()
	c.receive(line)
	c.runUntil("the client is blocked", func() bool { return c.blockingCommand.blocked && !c.blockingCommand.keyRead.inFlight })
	return c.blockingCommand
}

// stoppedNode returns a node that has shut down, for stepped clients. It has no state, as while a
// snapshot is loaded, and no quorum. No goroutine overwrites the fields that a test sets.
func stoppedNode(t *testing.T, options ...string) *testNode {
	t.Helper()
	n := startNode(t, options...)
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	return n
}

// fieldOf is Inner for a field that is not a pointer.
func fieldOf[T any](of any, name string) *T {
	field := reflect.ValueOf(of).Elem().FieldByName(name)
	return reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Interface().(*T)
}

func (n *testNode) skipReadIndex() { fieldOf[atomic.Bool](n.replica, "isSingleNode").Store(true) }

func (n *testNode) setSemantics(version keyspace.SemanticsVersion) {
	fieldOf[atomic.Uint64](n.machine, "semantics").Store(uint64(version))
}
