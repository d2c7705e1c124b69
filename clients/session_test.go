package clients

import (
	"testing"

	"github.com/redoubt-db/redoubt/clients/internal/registry"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

func TestEndingSessionAcceptsNoInput(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	for name, end := range map[string]func(*Session){
		"closed":  (*Session).close,
		"closing": (*Session).closeAfterReplies,
		"killed":  func(s *Session) { s.setFlag(registry.Killed, true) },
	} {
		c := n.stepped(t)
		end(c.Session)
		if c.receive("SET k v"); c.pending.writes > 0 || len(c.input.buf) > 0 {
			t.Errorf("a %s session accepts a command", name)
		}
	}
}

func TestClosedSessionIgnoresEvents(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	for name, event := range map[string]func(*Session){
		"another close":    (*Session).close,
		"a deferred reply": func(s *Session) { s.finish(resp.OK()) },
		"a deferred read":  func(s *Session) { s.deferRead(&sm.LocalOp{DeferredRead: &sm.DeferredRead{}}, false) },
		"an invalidation":  func(s *Session) { s.sendInvalidation(nil, true) },
		"a measurement":    func(s *Session) { n.clientMemory.Update(&s.memoryUse, 1<<20) },
		"NO-EVICT OFF":     func(s *Session) { n.clientMemory.SetNoEvict(&s.memoryUse, false) },
	} {
		c := n.stepped(t)
		c.want("HELLO 3", "proto")
		c.close()
		event(c.Session)
		if c.socket.closeCount != 1 || !c.replies.IsEmpty() || c.pending.reads > 0 || *fieldOf[bool](&c.memoryUse, "inSizeClassList") {
			t.Errorf("%s has an effect", name)
		}
	}
}

func TestCommandCancelsIdleTimeout(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.stepped(t)
	foundIdle := n.mono()
	c.want("PING", "+PONG")
	if c.closeIdle(foundIdle); c.closed {
		t.Error("the client is closed although it has sent a command since")
	}
}

func TestClosingSessionWaitsForItsReplies(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.stepped(t)
	c.closing = true
	c.appendDeferred(readOp{session: c.Session, replyIsReady: true, readyReply: []byte("+last\r\n")})
	c.finishClosing()
	c.gets("+last")

	c = n.stepped(t)
	c.closing = true
	for _, unsent := range []int{2, 2, 0} {
		c.socket.unsentBytes = unsent
		if c.finishClosing(); c.closed != (unsent == 0) {
			t.Errorf("with %d bytes unsent, closed is %v", unsent, c.closed)
		}
	}
}

func TestRepeatedMonitorShowsCommandsOnce(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.stepped(t).want("MONITOR; MONITOR", "+OK")
	count := 0
	if n.monitors.Send("", toAllMonitors, func(*Session, resp.Value) { count++ }); count != 1 {
		t.Errorf("each command is sent %d times", count)
	}
}
