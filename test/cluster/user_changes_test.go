package cluster

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// Apply rejects the writes in flight whenever their user loses something, and members repeat them.
func TestChangesOfAUserDisturbNoAllowedWrite(t *testing.T) {
	t.Parallel()
	entry, r := oneServerOfFour(t)
	admin := r.dial(entry)
	admin.Match("ACL SETUSER shop on >mine >other ~* +@all", "OK")
	var isDone atomic.Bool
	var clients sync.WaitGroup
	for i, node := range append([]*Node{entry}, r.Nodes...) {
		c := r.dial(node)
		lines := strings.Split(strings.ReplaceAll("AUTH shop mine; INCR @; GET @; EVAL return(redis.call('INCR',KEYS[1])) 1 @; "+
			"MULTI; INCR @; EXEC; RPUSH @q j; BLPOP @q 0", "@", fmt.Sprint("{b}", i)), "; ")
		clients.Go(func() {
			for n := 1; !isDone.Load() && !t.Failed(); n += 3 {
				for _, line := range lines {
					c.Send(strings.Fields(line)...)
				}
				c.Match("", "OK", "", fmt.Sprint(n), "", fmt.Sprint(n), "", fmt.Sprint(n+1),
					"", "OK", "", "QUEUED", "", fmt.Sprintf("<%d>", n+2), "", "1", "", "<.* j>")
			}
		})
	}
	for range 25 {
		admin.Match("ACL SETUSER shop <other -lcs", "OK", "ACL SETUSER shop >other +@all", "OK")
	}
	isDone.Store(true)
	clients.Wait()
	r.must(r.SameState())
}
