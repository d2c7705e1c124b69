package clients

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/wire"
)

// A key without a TTL is safe under a volatile policy, until a store with a TTL has really run.
func TestStoresThatWouldNotRunEvictNothing(t *testing.T) {
	rows := []struct{ pipeline, want string }{
		{"SETEX @page 99 new; MULTI; SETEX @safe 99 new", "old"},
		{"MULTI; SETEX @safe 99 " + strings.Repeat("x", 100_000), "old"},
		{"MULTI; SETEX @page 99 new; EXEC; MULTI; SETEX @safe 99 new", "old"},
		{"SETEX @page 99 new; MULTI; SETEX @safe 99 new; MULTI", "old"},
		{"SETEX @page 99 new; MULTI; SETEX @safe 99 new; DISCARD", "old"},
		{"SETEX @page 99 new; MULTI; SETEX @safe 99 new; GET; EXEC", "old"},
		{"SETEX @page 99 new; MULTI; SETEX @safe 99 new; QUIT; EXEC", "old"},
		{"SETEX @page 99 new; QUIT; SETEX @safe 99 new", "old"},
		{"AUTH writer x; SETEX @page 99 new; MULTI; SETEX @safe 99 new; GET @safe; EXEC", "old"},
		{"SETEX @page 99 new; MULTI; SETEX @safe 99 new; HISTORY @safe; EXEC", "old"},
		{"SET @safe new; MULTI; SETEX @safe 99 newer", "new"},
	}
	t.Parallel()
	forEachTransport(t, cacheOptions+"volatile-lru", func(t *testing.T, n *busyNode) {
		n.admin.Want("ACL SETUSER writer on >x ~* +@all -get", "OK")
		own := func(i int, text string) string { return strings.ReplaceAll(text, "@", fmt.Sprint(i, ":")) }
		var pipelines []string
		for i, row := range rows {
			n.admin.Want(own(i, "MSET @safe old @page old"), "OK")
			pipelines = append(pipelines, own(i, row.pipeline))
		}
		n.abandon(pipelines...)
		for i, row := range rows {
			if got := n.admin.Ask(t, "GET", own(i, "@safe")).Text; got != row.want {
				t.Errorf("after %.80q, the key is %q, want %q", row.pipeline, got, row.want)
			}
			if strings.Contains(row.pipeline, "@page") && n.admin.Ask(t, "GET", own(i, "@page")).Text == "old" {
				t.Errorf("after %.80q, the page has its old value", row.pipeline)
			}
		}
	})
}

// abandonedSocket has the rest of a pipeline, and the close after it.
type abandonedSocket struct {
	fakeSocket
	session *Session
	rest    []byte
}

func (c *abandonedSocket) UnreadBytes() int { return len(c.rest) }

func (c *abandonedSocket) PeerHasClosed() (bool, time.Duration) { return true, time.Second }

func (c *abandonedSocket) ReadNow() bool {
	rest := c.rest
	if c.rest = nil; rest != nil {
		c.session.feed(rest)
	}
	return rest != nil
}

func TestAbandonedValuesNeedNoNewMemory(t *testing.T) {
	const requests, firstRead = 2000, 64 << 10
	n := startNode(t, strings.Fields(cacheOptions+"allkeys-lru")...)
	defer n.saturate()()
	var page []byte
	for i := range 10 {
		page = wire.AppendCommand(page, "SET", fmt.Sprint("page:", i), strings.Repeat("x", 10_000))
	}
	l := n.stepped(t).loop
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range requests {
		socket := &abandonedSocket{rest: page[firstRead:]}
		socket.session = l.newSession(socket)
		socket.session.feed(page[:firstRead])
		socket.session.admission.sinceNanos -= int64(time.Second)
		n.admission.skips(socket.session, false)
	}
	runtime.ReadMemStats(&after)
	if dropped := n.stats.AbandonedPipelines.Load(); dropped != requests {
		t.Fatalf("%d pipelines were dropped", dropped)
	}
	// The race detector makes a sync.Pool lose a quarter of its buffers.
	each := (after.TotalAlloc - before.TotalAlloc) / requests
	if t.Logf("%d bytes per pipeline", each); each >= firstRead {
		t.Errorf("an abandoned pipeline of %d bytes allocates %d", len(page), each)
	}
}
