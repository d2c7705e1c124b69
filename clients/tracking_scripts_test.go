package clients

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/race"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// TestScriptsTrackWhatTheyRead runs a script in each place where one can run.
func TestScriptsTrackWhatTheyRead(t *testing.T) {
	race.SkipSlow(t)
	t.Parallel()
	const (
		follow   = "return redis.call('GET', redis.call('GET', KEYS[1]))"
		overflow = "for i = 1, 5 do redis.call('EXISTS', string.rep(i, 2^20)) end return 'old'"
		large    = "for i = 1, 9 do redis.call('RPUSH', 'l', i) end "
	)
	n := startNode(t, "--large-request-changes", "4")
	writer := n.dial(t)
	writer.Run("ACL SETUSER u on nopass ~* +@all -flushall")
	for _, user := range []string{"default", "u"} {
		for _, form := range [][2]string{{"EVAL_RO", ""}, {"EVAL", ""}, {"EVAL", "#!lua flags=no-writes\n"}, {"EVAL", large}} {
			for _, inMulti := range []bool{false, true} {
				for script, want := range map[string]string{follow: "invalidate page", overflow: "invalidate"} {
					writer.Run("MSET pointer page page old")
					c := n.caching(t)
					c.Send("AUTH", user, "any")
					c.ExpectPlain("OK")
					if inMulti {
						c.Send("MULTI")
						c.ExpectPlain("OK")
					}
					if c.Send(form[0], form[1]+script, "2", "pointer", "unread"); inMulti {
						c.ExpectPlain("QUEUED")
						c.Send("EXEC")
					}
					c.ExpectPlain("old")
					writer.Run("MSET unread x page new")
					if r, err := c.Read(); err != nil || strings.TrimSpace(talk.Plain(r)) != want {
						t.Fatalf("%q of user %s, in MULTI %v: got %s (%v), want %s", form, user, inMulti, r, err, want)
					}
					c.Close()
				}
			}
		}
	}
}

// TestKeyChangesWhileScriptRuns: the script reads the state of its start, so the change comes
// before the key is known to be read.
func TestKeyChangesWhileScriptRuns(t *testing.T) {
	n := startNode(t)
	writer, monitor := n.dial(t), n.dial(t)
	monitor.Send("MONITOR")
	monitor.ExpectPlain("OK")
	for _, write := range []string{"HSET h f new", "DEL h", "RENAME h other", "RENAME other h"} {
		writer.Run("HSET h f old")
		c := n.caching(t)
		c.Send("EVAL_RO", "redis.call('DBSIZE') for i = 1, 3e6 do end return redis.call('HGET', 'h', 'f')", "0")
		for !strings.Contains(monitor.Next(), `lua] "DBSIZE"`) {
		}
		writer.Run(write)
		c.ExpectPlain("old")
		c.ExpectPlain("invalidate h")
	}
}
