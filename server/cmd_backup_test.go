package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// TestBackupNeedsQuorum: a follower that is cut off cannot know which writes were acknowledged. It
// gives a backup only to a READONLY client.
func TestBackupNeedsQuorum(t *testing.T) {
	t.Parallel()
	nodes, _ := formGroup(t, 0, 0)
	leader, follower := leaderFirst(nodes)
	stale := talk.Dial(t, follower.addr())
	leader.do(t, "SET k v")
	if got := follower.do(t, "BACKUP START").String(); !strings.Contains(got, fmt.Sprintf(`"revision" "%d"`, leader.revision())) {
		t.Errorf("BACKUP START behind a write = %s", got)
	}
	leader.Close()
	stale.Want("READONLY", "OK")
	if got := stale.Run("BACKUP START"); !strings.Contains(got, "revision") {
		t.Errorf("BACKUP START of a READONLY client = %s", got)
	}
	c := wire.MustDial(t, follower.addr())
	defer c.Close()
	c.Deadline(time.Now().Add(time.Second))
	if r, err := c.Do("BACKUP", "START"); err == nil && !strings.HasPrefix(r.Text, "NOQUORUM") {
		t.Errorf("BACKUP START without a quorum = %s", r)
	}
}
