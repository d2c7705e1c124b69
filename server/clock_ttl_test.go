package server

import (
	"fmt"
	"testing"
	"time"
)

// TestTimeToLiveIsNoMoreThanAskedFor: log time is wall time to less than a millisecond from the
// start on, so that a deadline that a client gives by the wall clock is no further away than the
// client meant.
func TestTimeToLiveIsNoMoreThanAskedFor(t *testing.T) {
	const ttl = 10_000
	for range 3 { // each startup is at another fraction of a millisecond
		c := startNode(t).dial(t)
		for range 50 {
			c.Want(fmt.Sprintf("SET k v PXAT %d", time.Now().UnixMilli()+ttl), "OK")
			if got := c.Run("PTTL k"); !within(got, ttl) {
				t.Fatalf("PTTL = %s, want %d at most", got, ttl)
			}
		}
	}
}

func within(reply string, limit int64) bool {
	var n int64
	_, err := fmt.Sscanf(reply, "(integer) "+"%d", &n)
	return err == nil && n <= limit && n > 0
}
