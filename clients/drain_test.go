package clients

import (
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/shards"
)

// drainFor starts to drain the client, with so much time for the rest of its pipeline.
func (c *steppedClient) drainFor(grace time.Duration) {
	c.loop.enter()
	defer c.loop.leave()
	c.info.LastUsedNanos.Store(c.svc.mono() + int64(grace)) // however slow the test is
	c.startDrain(drainPipeline)
	c.drain.startNanos += int64(grace - pipelineGrace)
}

func (c *steppedClient) getsBeforeClose(want string) {
	c.t.Helper()
	c.runUntil("the connection is half-closed", func() bool { return c.socket.writeClosed })
	if got := strings.Join(strings.Fields(c.socket.String()), " "); got != want {
		c.t.Errorf("got %q, want %q", got, want)
	}
}

func TestDrainAnswersWhatItExecutes(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	other := n.dial(t)
	for _, test := range []struct {
		name, before, after string
		grace               time.Duration
		replies, value      string
	}{
		{"a write in flight", "INCR n", "INCR n", -1, ":1", `"1"`},
		{"a pipeline in two packets", "INCR n", "INCR n", time.Hour, ":1 :2", `"2"`},
		{"a pipeline is finished", "EXISTS n; INCR n; INCR n", "INCR n", time.Hour, ":1 :1 :2 :3", `"3"`},
		{"a pipeline takes too long", "EXISTS n; INCR n", "INCR n", -1, ":1", `"0"`},
		{"a transaction is finished", "MULTI; INCR n", "EXEC", time.Hour, "+OK +QUEUED *1 :1", `"1"`},
		{"a transaction takes too long", "MULTI; INCR n", "EXEC", -1, "+OK +QUEUED", `"0"`},
		{"a blocked write", "INCR n; BLPOP l 0; INCR n", "INCR n", time.Hour, ":1", `"1"`},
		{"a blocked read", "XREAD BLOCK 0 STREAMS s $; INCR n", "INCR n", time.Hour, "", `"0"`},
		{"the change feed", "XREAD BLOCK 0 STREAMS __changes__ $; INCR n", "INCR n", time.Hour, "", `"0"`},
		{"a pop in flight", "RPUSH l x; BLPOP l 0", "INCR n", -1, ":1 *2 $1 l $1 x", `"0"`},
		{"a subscriber", "SUBSCRIBE c", "PING", -1, "*3 $9 subscribe $1 c :1", `"0"`},
	} {
		t.Log(test.name)
		other.Want("SET n 0", "OK")
		c := n.stepped(t)
		c.receive(test.before)
		c.drainFor(test.grace)
		c.receive(test.after)
		c.getsBeforeClose(test.replies)
		c.onInputClosed(nil)
		other.Want("GET n", test.value)
	}
	if open := n.halfClosedConns.Load(); open != 0 {
		t.Errorf("%d connections still count as half-closed", open)
	}
}

func TestDrainClosesClientThatNeverCloses(t *testing.T) {
	t.Parallel()
	c := startNode(t).stepped(t)
	c.sharding.wantsCloseNotice = true
	c.drainFor(0)
	c.getsBeforeClose(strings.TrimSpace(shards.CloseNotice))
	c.runUntil("the socket is closed", func() bool { return c.socket.closeCount > 0 })
}

func TestNeedsSingleMaster(t *testing.T) {
	for version, want := range map[string]bool{
		"2.8.57": false, "2.8.58.1234": true, "2.9.17": true, "2.9.18": false, "2.10.1": false, "": false,
	} {
		if needsSingleMaster(version) != want {
			t.Errorf("needsSingleMaster(%q) = %v", version, !want)
		}
	}
}
