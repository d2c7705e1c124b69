package clients

import (
	"errors"
	"testing"
	"time"
)

// leasedFollower has a lease, and unapplied entries that change no user. It answers no ReadIndex.
type leasedFollower struct{ laggingFollower }

func (*leasedFollower) IsCurrentFor(uint32, [][]byte) (int64, bool) { return 0, true }

func TestLoginUnderALeaseWaitsForNothing(t *testing.T) {
	t.Parallel()
	c := startNode(t).stepped(t)
	f := &leasedFollower{laggingFollower{isBehind: true}}
	c.loop.reads = f
	if c.want("RESET; SET k v; AUTH default any; SET k w", "RESET", "OK", "OK", "OK"); len(f.waiting) > 0 {
		t.Errorf("%d confirmations were requested", len(f.waiting))
	}
}

// A login is confirmed without waiting for a write, or a later rotation would close an idle pool.
func TestConfirmedLoginOutlivesItsPassword(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	admin, c := n.dial(t), n.stepped(t)
	admin.Want("ACL SETUSER shop on >old ~* +@all", "OK")
	catchUp := lag(n, c)
	c.want("AUTH shop old", "OK")
	catchUp()
	c.runUntil("the login is confirmed", func() bool { return !isUnconfirmed(c.Session) })
	admin.Want("ACL SETUSER shop resetpass >new", "OK")
	c.loop.reviewSessions([]string{"shop"})
	c.want("SET k v", "OK")
}

func TestUnconfirmedWritesFailTogetherAfterWriteTimeout(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.dial(t).Want("CONFIG SET write-timeout 100", "OK")
	c := n.stepped(t)
	lag(n, c)
	c.want("AUTH default any; SET k v; PING; MULTI; SET k v; EXEC; ACL SETUSER ada; CONFIG SET timeout 5; PING",
		"OK", "-NOQUORUM", "PONG", "OK", "QUEUED", "-NOQUORUM", "-NOQUORUM", "+OK", "PONG")
}

func TestFailedConfirmationIsRepeated(t *testing.T) {
	t.Parallel()
	c := startNode(t).stepped(t)
	f := &laggingFollower{isBehind: true}
	c.loop.reads = f
	c.receive("AUTH default any; SET k v")
	f.waiting[0](errors.New("no quorum"))
	f.isBehind, f.waiting = false, nil
	c.gets("+OK", "+OK")
}

// The client has timed out, and may have written a newer value on another connection.
func TestAbandonedStoreOfUnconfirmedLoginOverwritesNothing(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru", "--drop-abandoned-after", "250ms")
	other, c := n.dial(t), n.stepped(t)
	catchUp := lag(n, c)
	c.receive("AUTH default any; SET k old")
	c.loop.logins.waiting[0].sinceNanos -= int64(time.Second)
	c.onInputClosed(nil)
	other.Want("SET k new", "OK")
	catchUp()
	c.runUntil("the session has ended", func() bool { return c.closed })
	other.Want("EXISTS k", "(integer) 0")
}
