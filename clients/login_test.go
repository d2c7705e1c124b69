package clients

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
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

	catchUp = lag(n, c)
	c.want("MULTI; HELLO 2; EXEC", "OK", "QUEUED", "*1")
	c.loop.reviewSessions([]string{"shop"})
	catchUp()
	c.want("SET k v", "OK")
}

// startOlderNode starts a node that acts as in a group with a member that knows no preconditions.
func startOlderNode(t *testing.T, options ...string) *testNode {
	t.Helper()
	set, addr := talk.Configure(t, options...)
	svc, node := OpenNode(t, set, io.Discard, uint64(keyspace.SemanticsOfPreconditions-1))
	return &testNode{svc, node, addr}
}

func TestUnconfirmedWritesFailTogetherAfterWriteTimeout(t *testing.T) {
	t.Parallel()
	n := startOlderNode(t)
	n.dial(t).Want("CONFIG SET write-timeout 100", "OK")
	c := n.stepped(t)
	lag(n, c)
	c.want("AUTH default any; SET k v; PING; MULTI; SET k v; EXEC; ACL SETUSER ada; CONFIG SET timeout 5; ACL SAVE",
		"OK", "-NOQUORUM", "PONG", "OK", "QUEUED", "-NOQUORUM", "-NOQUORUM", "+OK", "ACL file")
}

func TestFailedConfirmationIsRepeated(t *testing.T) {
	t.Parallel()
	c := startNode(t).stepped(t)
	f := &laggingFollower{isBehind: true}
	c.loop.reads = f
	c.receive("AUTH default any; ACL SETUSER ada")
	f.waiting[0](errors.New("no quorum"))
	f.isBehind, f.waiting = false, nil
	c.gets("+OK", "+OK")
}

// The first client has left, after a timeout or at once, and the application writes again.
func TestWriteOfUnconfirmedLoginKeepsItsOrder(t *testing.T) {
	t.Parallel()
	const script = "EVAL return(redis.call(ARGV[1],KEYS[1],ARGV[2])) 1 k SET a"
	const loginWithinMulti = "MULTI; AUTH default any; SET k a; EXEC"
	cache := []string{"--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru", "--drop-abandoned-after", "250ms"}
	for _, options := range [][]string{nil, cache} {
		n := startNode(t, options...)
		for _, first := range []string{"SET k a", "APPEND k a", "MULTI; SET k a; EXEC", script, loginWithinMulti} {
			c, socket := n.stepped(t), &fakeSocket{}
			pooled := &steppedClient{c.loop.newSession(socket), t, socket}
			t.Cleanup(pooled.close)
			pooled.want("DEL k", ":")
			catchUp := lag(n, c)
			if first != loginWithinMulti {
				c.receive("AUTH default any")
			}
			c.receive(first)
			c.onInputClosed(nil)
			pooled.receive("APPEND k b")
			c.runUntil("the loop is idle", func() bool { return true })
			catchUp()
			c.runUntil("the session has ended", func() bool { return c.closed })
			pooled.gets(":2")
			n.dial(t).Want("GET k", `"ab"`)
		}
	}
}

// A busy follower is always behind again by the time a ReadIndex returns.
func TestLoginWithinMultiWaitsOnlyOnce(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--client-scope", "group")
	process.Await(t, "client-scope is in force", n.groupScope.inForce)
	c, f := n.stepped(t), &laggingFollower{isBehind: true}
	c.loop.reads = f
	c.receive("MULTI; AUTH default any; SET k v; EXEC")
	f.waiting[0](nil)
	c.runUntil("EXEC has begun", func() bool { return c.transaction.queued == nil })
	if c.transaction.running != nil {
		t.Error("the transaction waits outside the queue of writes")
	}
	c.gets("*2")
	n.dial(t).Want("ACL SETUSER default resetpass >new", "OK") // as the transaction itself might have
	c.loop.reviewSessions([]string{"default"})
	c.want("PING", "PONG")

	c.want("MULTI; HELLO 2; GET k; NOSUCH; EXEC", "unknown command", "EXECABORT")
}

// A pooled connection's write waits after that of a login that no quorum confirms.
func TestWaitForAnotherLoginIsAnOutage(t *testing.T) {
	t.Parallel()
	start := func(t *testing.T) (first, pooled *steppedClient, catchUp func()) {
		n := startOlderNode(t, "--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru", "--drop-abandoned-after", "250ms")
		first, socket := n.stepped(t), &fakeSocket{}
		pooled = &steppedClient{first.loop.newSession(socket), t, socket}
		t.Cleanup(pooled.close)
		catchUp = lag(n, first)
		first.receive("AUTH default any; SET a 1")
		first.runUntil("the first write holds the queue", func() bool { return first.admission.holdsQueue })
		pooled.receive("SET b 1")
		return first, pooled, catchUp
	}
	t.Run("no leader", func(t *testing.T) {
		first, pooled, _ := start(t)
		first.loop.logins.failWaiting(first.loop)
		pooled.gets("-NOQUORUM")
	})
	t.Run("write-timeout", func(t *testing.T) {
		first, pooled, _ := start(t)
		first.admission.sinceNanos -= int64(time.Minute)
		first.svc.admission.appliedAtNanos.Add(-int64(time.Minute))
		first.svc.admission.checkWait(first.Session)
		pooled.gets("-NOQUORUM")
	})
	t.Run("the client gives up", func(t *testing.T) {
		first, pooled, catchUp := start(t)
		pooled.admission.sinceNanos -= int64(5 * time.Second)
		pooled.admission.earlierLoginWaits -= 5 * time.Second
		pooled.svc.admission.checkWait(pooled.Session)
		pooled.onInputClosed(nil)
		catchUp()
		pooled.gets("+OK")
		if first.svc.admission.stats().IsOverloaded {
			t.Error("the node reports an overload")
		}
	})
	// Under overload, every client that has timed out comes back with a new login.
	t.Run("a short one hides no overload", func(t *testing.T) {
		_, pooled, _ := start(t)
		a := &pooled.svc.admission
		pooled.admission.sinceNanos -= int64(5 * time.Second)
		if a.checkWait(pooled.Session); !a.stats().IsOverloaded {
			t.Error("the node reports no overload")
		}
		if pooled.onInputClosed(nil); a.waiting.Timeout(a.svc.mono()) < 5*time.Second {
			t.Errorf("the node takes the clients' timeout for %v, want 5s", a.waiting.Timeout(a.svc.mono()))
		}
	})
}

// addBacklog queues more writes than fit in flight, after that of an unconfirmed login.
func addBacklog(t *testing.T, first *steppedClient) (writers []*steppedClient) {
	a := &first.svc.admission
	for range 4 {
		socket := &fakeSocket{unreadBytes: int(a.inFlight.Limit() / 3)}
		c := &steppedClient{first.loop.newSession(socket), t, socket}
		t.Cleanup(c.close)
		c.receive("SET k v")
		c.admission.sinceNanos -= int64(time.Second)
		c.admission.earlierLoginWaits -= time.Second
		a.checkWait(c.Session)
		writers = append(writers, c)
	}
	return writers
}

// Otherwise the connections of clients that time out would add up to maxclients.
func TestStoreDropsABacklogThatWaitsForALogin(t *testing.T) {
	t.Parallel()
	n := startOlderNode(t, "--drop-abandoned-after", "250ms")
	first := n.stepped(t)
	lag(n, first)
	first.receive("AUTH default any; SET a 1")
	first.runUntil("the first write holds the queue", func() bool { return first.admission.holdsQueue })
	last := addBacklog(t, first)[3]
	if last.onInputClosed(nil); !last.closed {
		t.Error("the abandoned write goes on waiting")
	}
}

// A write that waited for its login outside the queue would overwrite later ones.
func TestOnlyReadsOfNewLoginsPassABacklog(t *testing.T) {
	t.Parallel()
	const reads = `EVAL "return redis.call('GET', KEYS[1])" 1 k`
	for request, isWrite := range map[string]bool{
		reads:                                false,
		"MULTI; " + reads + "; GET k; EXEC":  false,
		"MULTI; " + reads + "; INCR k; EXEC": true,
		`EVAL "return redis.call(ARGV[1], KEYS[1])" 1 k GET`: true, // the next call may write
		"INCR k": true,
	} {
		n := startOlderNode(t)
		first, socket := n.stepped(t), &fakeSocket{}
		c := &steppedClient{first.loop.newSession(socket), t, socket}
		t.Cleanup(c.close)
		for range 3 { // the node learns what a script does
			c.want(request)
		}
		lag(n, first)
		first.receive("AUTH default any; SET a 1")
		addBacklog(t, first)
		if c.receive("AUTH default any; " + request); c.admission.isWaiting != isWrite {
			t.Errorf("%s: it has a position in the queue: %v", request, c.admission.isWaiting)
		}
	}
}

func TestLoginWithinMultiIsCheckedAgainstCurrentUsers(t *testing.T) {
	t.Parallel()
	for _, login := range []string{"AUTH shop old", "HELLO 2 AUTH shop old"} {
		n := startNode(t)
		admin, c := n.dial(t), n.stepped(t)
		admin.Want("ACL SETUSER shop on >old ~* +@all", "OK")
		admin.Want("ACL SETUSER guest on nopass ~other +@all", "OK")
		c.want("AUTH guest any", "OK")
		c.want("MULTI; "+login, "QUEUED")
		catchUp := lag(n, c)
		c.receive("EVAL return(redis.call(ARGV[1],ARGV[2])) 0 INCR k; EXEC")
		c.runUntil("the loop is idle", func() bool { return true })
		admin.Want("ACL SETUSER shop resetpass >new", "OK") // what the member had yet to apply
		catchUp()
		c.gets("-WRONGPASS", "can't access")
		admin.Want("EXISTS k", "(integer) 0")

		catchUp = lag(n, c)
		c.receive("MULTI; AUTH shop new; INCR other; EXEC")
		catchUp()
		c.gets("*2", "+OK", ":1")
	}
}

func TestSecondLoginHidesNoRevokedOne(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	admin, c := n.dial(t), n.stepped(t)
	admin.Want("ACL SETUSER shop on >old ~* +@all", "OK")
	admin.Want("ACL SETUSER guest on nopass ~other +@all", "OK")
	admin.Want("SET k secret", "OK")
	catchUp := lag(n, c)
	c.receive("AUTH shop old; MULTI; GET k; AUTH guest any; EXEC")
	admin.Want("ACL SETUSER shop resetpass >new", "OK") // what the member had yet to apply
	c.loop.reviewSessions([]string{"shop"})
	catchUp()
	c.runUntil("EXEC has ended", func() bool { return c.closed || c.pending.count() == 0 })
	if strings.Contains(c.socket.String(), "secret") {
		t.Errorf("got %q", c.socket.String())
	}
}

// The keys a and b are in the slots 15495 and 3300.
func TestWhereALoginIsAwaitedInAShard(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	table := &slot.Table{Self: 1, Shards: []slot.Shard{{ID: 1}, {ID: 2}},
		Spans: slot.Spans{{Last: 8191, Owner: 1}, {Last: 16383, Owner: 2}}}
	if err := table.UnmarshalJSON(slot.Encode(table)); err != nil || !table.Serves(3300) {
		t.Fatalf("the shard does not serve b: %v", err)
	}
	for queued, isHere := range map[string]bool{
		"SET a 1":                  false,
		"SET b 1":                  false, // at the proxy, in the queue of writes
		"ACL SETUSER ada; SET a 1": true,
		"ACL SETUSER ada; SET b 1": true,
	} {
		c := n.stepped(t)
		c.want("MULTI; "+queued, "OK", strings.Repeat("+QUEUED\r\n", 1+strings.Count(queued, ";")))
		if exec := []byte("EXEC"); needsConfirmation(c.Session, table, c.svc.commands.Find(exec), [][]byte{exec}) != isHere {
			t.Errorf("EXEC of %q waits in its own session: %v, want %v", queued, !isHere, isHere)
		}
	}
}

func TestAbandonedStoreOfUnconfirmedLoginEvictsNothing(t *testing.T) {
	t.Parallel()
	n := startOlderNode(t, "--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru", "--drop-abandoned-after", "250ms")
	other, c := n.dial(t), n.stepped(t)
	other.Want("SET k old", "OK")
	lag(n, c)
	c.receive("AUTH default any; SET k new")
	c.admission.sinceNanos -= int64(time.Second)
	c.admission.hasStayed = true
	c.onInputClosed(nil)
	if c.svc.admission.admitWaiting(c.loop); c.closed {
		t.Error("the store was dropped, and so its key is evicted")
	}
}
