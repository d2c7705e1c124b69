package clients

import (
	"testing"

	"github.com/redoubt-db/redoubt/clients/internal/interest"
)

func TestInvalidationFollowsBlockedRead(t *testing.T) {
	t.Parallel()
	c := startNode(t).stepped(t)
	c.want("HELLO 3; CLIENT TRACKING ON; XADD s 1-1 field old", "1-1")
	c.receive("XREAD BLOCK 0 STREAMS s 0")
	c.loop.endIteration() // the read has run, and its reply is posted
	c.invalidate(interest.Invalidation[*Session]{To: c.clientCache.ClientCache, Keys: []string{"s"}}, false)
	c.gets("old", "invalidate")
}

func TestInvalidationOfEarlierCacheIsDropped(t *testing.T) {
	t.Parallel()
	c := startNode(t).stepped(t)
	c.want("HELLO 3; CLIENT TRACKING ON", "+OK")
	delayed := interest.Invalidation[*Session]{To: c.clientCache.ClientCache}
	for _, line := range []string{"CLIENT TRACKING OFF", "CLIENT TRACKING ON"} {
		c.want(line, "+OK")
		if c.routeInvalidation(delayed); !c.replies.IsEmpty() {
			t.Errorf("after %s the client gets %q", line, *fieldOf[[]byte](&c.replies, "buf"))
		}
	}
}
