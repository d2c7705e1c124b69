package clients

import (
	"fmt"
	"strings"
	"testing"
)

// A key without a TTL is safe under a volatile policy, until a store with a TTL has really run.
func TestStoresThatWouldNotRunEvictNothing(t *testing.T) {
	rows := []struct{ pipeline, unchanged string }{
		{"SETEX @page 99 new; MULTI; SETEX @unchanged 99 new", "old"},
		{"MULTI; SETEX @unchanged 99 " + strings.Repeat("x", 100_000), "old"},
		{"MULTI; SETEX @page 99 new; EXEC; MULTI; SETEX @unchanged 99 new", "old"},
		{"SETEX @page 99 new; MULTI; SETEX @unchanged 99 new; MULTI", "old"},
		{"SETEX @page 99 new; MULTI; SETEX @unchanged 99 new; DISCARD", "old"},
		{"SETEX @page 99 new; MULTI; SETEX @unchanged 99 new; GET; EXEC", "old"},
		{"SETEX @page 99 new; MULTI; SETEX @unchanged 99 new; QUIT; EXEC", "old"},
		{"SETEX @page 99 new; QUIT; SETEX @unchanged 99 new", "old"},
		{"AUTH writer x; SETEX @page 99 new; MULTI; SETEX @unchanged 99 new; GET @unchanged; EXEC", "old"},
		{"SETEX @page 99 new; MULTI; SETEX @unchanged 99 new; HISTORY @unchanged; EXEC", "old"},
		{"SET @unchanged new; MULTI; SETEX @unchanged 99 newer", "new"},
	}
	t.Parallel()
	forEachTransport(t, cacheOptions+"volatile-lru", func(t *testing.T, n *busyNode) {
		n.admin.Want("ACL SETUSER writer on >x ~* +@all -get", "OK")
		own := func(i int, text string) string { return strings.ReplaceAll(text, "@", fmt.Sprint(i, ":")) }
		var pipelines []string
		for i, row := range rows {
			n.admin.Want(own(i, "MSET @unchanged old @page old"), "OK")
			pipelines = append(pipelines, own(i, row.pipeline))
		}
		n.abandon(pipelines...)
		for i, row := range rows {
			if got := n.admin.Ask(t, "GET", own(i, "@unchanged")).Text; got != row.unchanged {
				t.Errorf("after %.80q, the key is %q, want %q", row.pipeline, got, row.unchanged)
			}
			if strings.Contains(row.pipeline, "@page") && n.admin.Ask(t, "GET", own(i, "@page")).Text == "old" {
				t.Errorf("after %.80q, the page has its old value", row.pipeline)
			}
		}
	})
}

// The user may write the key in the database in which the pipeline begins, but not in the next one.
func TestRefusedStoreInAnotherDatabaseEvictsNothing(t *testing.T) {
	t.Parallel()
	forEachTransport(t, cacheOptions+"allkeys-lru", func(t *testing.T, n *busyNode) {
		n.admin.Match(`ACL SETUSER ada on >x ~* +@all db=0 "(db=1 +select)"`, "OK", "SELECT 1", "OK", "SET k old", "OK", "SELECT 0", "OK")
		n.abandon("AUTH ada x; SETEX page 99 new; SELECT 1; SETEX k 99 new")
		n.admin.Match("SELECT 1", "OK", "GET k", "old")
	})
}
