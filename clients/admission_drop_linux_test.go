package clients

import (
	"fmt"
	"net"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/stores"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/internal/budget"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const cacheOptions = "--write-timeout 600000 --drop-abandoned-after 250 --maxmemory 64mb --maxmemory-policy "

// abandon sends each pipeline on a connection that gives up, and then lets the node continue.
func (n *busyNode) abandon(pipelines ...string) {
	release := n.saturate()
	var conns []net.Conn
	for _, pipeline := range pipelines {
		_, conn := n.wait(strings.Split(pipeline, "; ")...)
		conns = append(conns, conn)
	}
	n.awaitStay(len(conns))
	for _, conn := range conns {
		conn.Close()
	}
	n.awaitSessions("the clients have left", len(conns), hasClosed)
	release()
	process.Await(n.t, "their sessions have ended", func() bool { return n.clients.Len() == 1 })
	n.admin.Want("PUBLISH after all", "(integer) 0")
}

// awaitSessions returns when a condition holds for so many sessions.
func (n *busyNode) awaitSessions(what string, count int, holds func(*Session) bool) {
	n.t.Helper()
	process.Await(n.t, what, func() bool {
		found := make(chan bool, 1000)
		n.onLoops(talk.Timeout, func(l *loop) {
			for _, s := range l.sessionsByID {
				if holds(s) {
					found <- true
				}
			}
		})
		return len(found) == count
	})
}

// Each row has keys of its own: @a is a string, @h a hash, @q a list, and @new is missing.
var abandonedInCache = []struct{ pipeline, probe, allKeys, volatile string }{
	{"SET @a new", "GET @a", "nil", "new"},
	{"SET @a new EX 99; PSETEX @new 99000 new", "EXISTS @a @new", "0", "0"},
	{"SETEX @a 99 new; SET @a newer", "GET @a", "nil", "newer"},
	{"MSET @a new @new new; EXPIRE @a 99; GET @a; PEXPIREAT @new 99999999999999", "EXISTS @a @new", "0", "0"},
	{"MULTI; SETEX @a 99 new; SETEX @new 99 new; EXEC", "EXISTS @a @new", "0", "0"},
	{"HSET @new f v; EXPIRE @new 99", "EXISTS @new", "0", "0"},
	{"SETEX @a 99 " + strings.Repeat("x", 100_000), "EXISTS @a", "0", "0"},
	{"SELECT 1; SETEX @a 99 new", "GET @a", "old", "old"},

	{"DEL @a", "EXISTS @a", "0", "0"},
	{"SETEX @new 99 new; DEL @a", "MGET @new @a", "new nil", "new nil"},
	{"SETEX @new 99 new; PEXPIREAT @a 1", "MGET @new @a", "new nil", "new nil"},
	{"SETEX @a 99 new; INCR @new", "MGET @a @new", "new 1", "new 1"},
	{"SETEX @a 99 new; RPUSH @q job", "LLEN @q", "2", "2"},
	{"SETEX @a 99 new; PUBLISH c m", "GET @a", "new", "new"},
	{"SET @new token NX EX 99", "GET @new", "token", "token"},
	{"SET @a new KEEPTTL", "GET @a", "new", "new"},
	{"HSET @h g new; EXPIRE @h 99", "HMGET @h f g", "old new", "old new"},
	{"WATCH @new; MULTI; SETEX @a 99 new; EXEC", "GET @a", "new", "new"},
	{"MULTI; SETEX @a 99 new; SELECT 2; SETEX @a 99 new; EXEC", "GET @a", "new", "new"}, // evict-databases
	{"AUTH limited x; SETEX limited 99 new; SETEX @a 99 new", "GET @a", "old", "old"},
	{"INCR @new; BLPOP @q 0", "LLEN @q", "1", "1"},
}

func TestCacheForgetsButDoesNotGoStale(t *testing.T) {
	for _, policy := range []string{"allkeys-lru", "volatile-lru"} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			forEachTransport(t, cacheOptions+policy+" --evict-databases 0,1", func(t *testing.T, n *busyNode) {
				n.admin.Want("ACL SETUSER limited on >x ~limited +@all", "OK")
				own := func(i int, text string) string { return strings.ReplaceAll(text, "@", fmt.Sprint(i, ":")) }
				var pipelines []string
				for i, row := range abandonedInCache {
					for _, line := range []string{"SET @a old", "HSET @h f old", "RPUSH @q job"} {
						n.admin.Run(own(i, line))
					}
					pipelines = append(pipelines, own(i, row.pipeline))
				}
				n.abandon(pipelines...)
				for i, row := range abandonedInCache {
					want := map[string]string{"allkeys-lru": row.allKeys, "volatile-lru": row.volatile}[policy]
					r := n.admin.Ask(t, strings.Fields(own(i, row.probe))...)
					plain := strings.NewReplacer("(integer) ", "", "(", "", ")", "", `"`, "", "[", "", "]", "")
					if got := plain.Replace(r.String()); got != want {
						t.Errorf("after %.80q, %s is %s, want %s", row.pipeline, row.probe, got, want)
					}
				}
				if n.admin.Field("stats", "evicted_keys") == 0 {
					t.Error("no key counts as evicted")
				}
			})
		})
	}
}

// When the second write arrives, it would change nothing.
func TestWritesOfSingleCacheKeepTheirOrder(t *testing.T) {
	forEachTransport(t, cacheOptions+"allkeys-lru", func(t *testing.T, n *busyNode) {
		for _, writes := range [][2]string{
			{"SET k old", "DEL k"}, {"HSET k f old", "HDEL k f"}, {"SADD k old", "SREM k old"}, {"ZADD k 1 old", "ZREM k old"},
		} {
			release := n.saturate()
			n.wait(writes[0])
			second, _ := n.wait(writes[1])
			release()
			second.Match("", "1", "DEL k", "0")
		}
	})
}

func TestIdleCacheLogsNoDeletionOfMissingKey(t *testing.T) {
	t.Parallel()
	c := startNode(t, strings.Fields(cacheOptions+"allkeys-lru")...).stepped(t)
	for range 100 { // one that arrives during an apply joins the next batch
		if !c.proposes("DEL missing", ":0") {
			return
		}
	}
	t.Error("each deletion was proposed")
}

// A long wait in a pause does not show that a client outlasts the timeouts of the others.
func TestPauseExemptsNobodyFromBeingSetAside(t *testing.T) {
	t.Parallel()
	n := startNode(t, strings.Fields(cacheOptions+"allkeys-lru")...)
	release, c := n.saturate(), n.stepped(t)
	c.receive("SET k 1")
	c.admission.sinceNanos -= int64(time.Second)
	release()
	c.gets("+OK")
	defer n.saturate()()
	c.receive("SET k 2")
	makeOverdue(c.Session, time.Hour)
	if n.admission.admitWaiting(c.loop); !c.waits.Has(waits.SetAside) {
		t.Errorf("the client waits for %v", &c.waits)
	}
}

func TestUnlockFollowsWaitingLock(t *testing.T) {
	forEachTransport(t, cacheOptions+"allkeys-lru", func(t *testing.T, n *busyNode) {
		unlock := n.admin.Ask(t, "SCRIPT", "LOAD", "return redis.call('GET', KEYS[1]) and redis.call('DEL', KEYS[1]) or 0").Text
		read := n.admin.Ask(t, "SCRIPT", "LOAD", "return redis.call('EXISTS', KEYS[1])").Text
		release := n.saturate()
		n.wait("SET lock token NX")
		c, _ := n.wait("EVALSHA " + unlock + " 1 lock")
		n.admin.Match("EVALSHA "+read+" 1 lock", "0")
		release()
		c.Match("", "1")
	})
}

func TestStoreBehindStalledReadOverwritesNothing(t *testing.T) {
	t.Parallel()
	n := startNode(t, strings.Fields(cacheOptions+"allkeys-lru --drop-abandoned-after 60000")...)
	other := n.dial(t)
	for _, row := range []struct {
		pipeline string
		waited   time.Duration
		want     string
	}{
		{"GET x; SET k 1", time.Hour, "nil"},
		{"GET x; SET k 1", 0, "1"}, // it has not waited for a reply
		{"GET x; INCR k", time.Hour, "3"},
	} {
		c := n.stepped(t)
		c.receive(row.pipeline)
		c.info.LastUsedNanos.Add(-int64(row.waited))
		other.Want("SET k 2", "OK")
		c.loop.post(func() { c.onInputClosed(nil) })
		c.runUntil("the session is closed", func() bool { return c.closed && c.pending.writes == 0 })
		other.Match("PUBLISH after all", "0", "GET k", row.want)
	}
}

func TestStoreBehindStalledLoginOverwritesNothing(t *testing.T) {
	t.Parallel()
	n := startNode(t, strings.Fields(cacheOptions+"allkeys-lru --drop-abandoned-after 1")...)
	other := n.dial(t)
	for _, row := range []struct {
		write string
		end   error
		want  string
	}{
		{"SET k 1", net.ErrClosed, "nil"},
		{"SET k 1", nil, "1"}, // it may still read the reply
		{"INCR k", net.ErrClosed, "3"},
	} {
		c := n.stepped(t)
		catchUp := lag(n, c)
		other.Match("ACL SETUSER shop reset", "OK")
		c.receive("AUTH shop new; " + row.write)
		c.onInputClosed(row.end)
		other.Match("ACL SETUSER shop on >new ~* +@all", "OK") // what the member had yet to apply
		other.Match("SET k 2", "OK", "BLPOP pause 0.01", "nil")
		catchUp()
		c.runUntil("the session is closed", func() bool { return c.closed && c.pending.writes == 0 })
		other.Match("PUBLISH after all", "0", "GET k", row.want)
	}
}

func TestOldMembersGetNoUnconditionalEviction(t *testing.T) {
	t.Parallel()
	n := stoppedNode(t)
	n.setSemantics(keyspace.SemanticsOfRelease8)
	c := n.stepped(t)
	stageEvictions(c.Session, []stores.Key{{Name: "k"}})
	if staged := string(c.loop.stagedWrites.encodedRequests); !strings.Contains(staged, "UNLINK") {
		t.Errorf("the request is %q", staged)
	}
}

// A store may drop anything, but not the rest of a pipeline.
func TestPipelineThatHasBegunIsNotDropped(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--drop-abandoned-after", "250")
	c := n.stepped(t)
	c.receive("HSET session f v")
	release := n.saturate()
	c.receive("EXPIRE session 99")
	c.admission.hasStayed, c.admission.sinceNanos = true, n.mono()-int64(time.Second)
	c.loop.post(func() {
		c.onInputClosed(nil)
		release()
	})
	c.runUntil("the session is closed", func() bool { return c.closed && c.pending.writes == 0 })
	n.dial(t).Want("PERSIST session", "(integer) 1")
}

// TestOverdueWriters makes the queue believe in an overload with clients that give up after an
// hour.
func TestOverdueWriters(t *testing.T) {
	t.Parallel()
	n := startNode(t, strings.Fields(cacheOptions+"allkeys-lru")...)
	const timeout = time.Hour
	other := n.dial(t)
	revision := func() uint64 {
		n.machine.RLock()
		defer n.machine.RUnlock()
		return n.machine.Space().Store.Revision()
	}
	for _, test := range []struct {
		name, overdue, later string
		then                 func(*steppedClient)
		isPassed             bool
		value                string
	}{
		{"another key", "SET k late", "SET other v", nil, true, `"late"`},
		{"a deletion", "SET k late", "DEL other k", nil, true, "(nil)"},
		{"a store", "SET k late; EXPIRE k 99", "SETEX k 999 later", nil, true, `"later"`},
		{"a store that fails", "SET k late", "SETEX k 0 later", nil, false, `"late"`},
		{"a store elsewhere", "SET k late", "SELECT 1; SET k later", nil, true, `"late"`},
		{"a copy from elsewhere", "SET k late", "SELECT 1; COPY k k DB 0 REPLACE", nil, false, `"later"`},
		{"a move from elsewhere", "SET k late", "SELECT 1; MOVE k 0", nil, false, `"late"`},
		{"a change", "SET k late", "APPEND k r", nil, false, `"later"`},
		{"several keys", "MSET k late other late", "SET k later", nil, false, `"later"`},
		{"it gives up after a store", "SET k late", "SET k later", func(c *steppedClient) { c.onInputClosed(nil) }, true, `"later"`},
		{"it stores again", "SET k late", "SET k later", func(c *steppedClient) { c.receive("SET k last") }, true, `"last"`},
		{"a batch fails", "SET k late", "SET k later", func(*steppedClient) { n.admission.failureCount.Add(1) }, true, `"late"`},
		{"a transaction", "SET k late", "MULTI; SET k later; EXEC", nil, false, `"later"`},
		{"a script", "SET k late", `EVAL "redis.call('SET', 'k', 'later')" 1 k`, nil, false, `"later"`},
		{"a flush", "SET k late", "FLUSHDB", nil, false, "(nil)"},
		{"a counter", "SET k late; INCR n", "SET other v", nil, false, `"late"`},
		{"a shared connection", "SET k late; GET other", "SET other v", nil, false, `"late"`},
		{"it gives up", "SET k late", "SET other v", func(c *steppedClient) { c.onInputClosed(nil) }, true, "(nil)"},
		{"it sends more", "SET k late", "SET other v", func(c *steppedClient) { c.receive("APPEND k r") }, true, `"later"`},
		{"it is killed", "SET k late", "SET other v", (*steppedClient).close, true, `"old"`},
	} {
		t.Log(test.name)
		var release func()
		var overdue *steppedClient
		var later *Session
		isDone := func() bool {
			return n.admission.waiting.Len() == 0 && overdue.pending.writes+later.pending.writes == 0 && n.admission.inFlight.Bytes() == 0
		}
		// If the later write commits before the node is full again, the overdue one may follow.
		process.Await(t, "the node is full before the later write has committed", func() bool {
			other.Want("SET k old", "OK")
			before := revision()
			release, overdue = n.saturate(), n.stepped(t)
			later = overdue.loop.newSession(&fakeSocket{})
			overdue.receive(test.overdue)
			later.feed([]byte(strings.ReplaceAll(test.later, "; ", "\r\n") + "\r\n"))
			makeOverdue(overdue.Session, timeout)
			n.admission.inFlight.Release(budget.Work{RequestBytes: 1}) // enough for one write
			n.admission.admitWaiting(overdue.loop)
			n.admission.inFlight.Add(budget.Work{RequestBytes: 1})
			if !test.isPassed || revision() == before {
				return true
			}
			release()
			overdue.runUntil("both are done", isDone)
			later.close()
			return false
		})
		if isPassed := overdue.waits.Has(waits.SetAside) && later.pending.writes > 0; isPassed != test.isPassed {
			t.Errorf("%s: the late client waits for %v, and the later one for %v", test.name, &overdue.waits, &later.waits)
		}
		if test.then != nil {
			test.then(overdue)
		}
		release()
		overdue.runUntil("both are done", isDone)
		other.Want("GET k", test.value)
		if later.close(); n.admission.setAsideBytes.Load() != 0 || n.admission.waiting.HasKeys() {
			t.Errorf("%s: the queue has not forgotten the late client", test.name)
		}
	}
}

func TestRefusedWriteReplacesNoStore(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru", "--drop-abandoned-after", "250ms")
	admin, overdue, socket := n.dial(t), n.stepped(t), &fakeSocket{}
	later := &steppedClient{overdue.loop.newSession(socket), t, socket}
	t.Cleanup(later.close)
	admin.Want("SET k old", "OK")
	later.sharding.proxy = &proxyConn{servedHash: 1} // so that apply rejects its writes
	defer func() { later.sharding.proxy = nil }()
	release := n.saturate()
	overdue.receive("SET k late")
	later.receive("DEL k")
	makeOverdue(overdue.Session, time.Hour)
	n.admission.inFlight.Release(budget.Work{RequestBytes: 1}) // enough for one write
	if n.admission.admitWaiting(overdue.loop); !overdue.waits.Has(waits.SetAside) {
		t.Fatal("the store was not set aside")
	}
	n.admission.inFlight.Add(budget.Work{RequestBytes: 1})
	release()
	later.gets("-TRYAGAIN")
	overdue.runUntil("the store is answered", func() bool { return overdue.socket.String() != "" })
	if !strings.HasPrefix(overdue.socket.String(), "-TIMEOUT") {
		admin.Want("GET k", `"late"`)
	}
}

// makeOverdue makes a waiting session look as if it were about to give up in an overload.
func makeOverdue(s *Session, timeout time.Duration) {
	a, st := &s.svc.admission, &s.admission
	now := s.svc.mono()
	st.sinceNanos, st.hasStayed = now-int64(timeout*9/10), true
	a.waiting.Remove(&st.waiter)
	a.waiting.Add(&st.waiter, st.sinceNanos, now)
	a.waiting.GaveUp(timeout, now+int64(timeout))
	field := reflect.ValueOf(&a.waiting).Elem().FieldByName("forecast")
	forecast := reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Interface()
	mu := fieldOf[sync.Mutex](&a.waiting, "mu") // the end of any batch reads the forecast
	mu.Lock()
	defer mu.Unlock()
	*fieldOf[time.Duration](forecast, "busy"), *fieldOf[float64](forecast, "servedCount") = 1000*timeout, 1
}

// Work that needs no log entry does not wait for the writes of others.
func TestReadsPassWaitingWrites(t *testing.T) {
	forEachTransport(t, "", func(t *testing.T, n *busyNode) {
		const script = "return redis.call('GET', KEYS[1])"
		long := script + " --" + strings.Repeat("x", 4*waitingInputMax)
		n.admin.Want("SET k v", "OK")
		sha := n.admin.Ask(t, "SCRIPT", "LOAD", script).Text
		n.admin.Ask(t, "SCRIPT", "LOAD", long)
		release := n.saturate()
		writer, _ := n.wait("EVAL redis.call('SET',KEYS[1],'w') 1 k")
		c, conn := n.open()
		c.Want("EVALSHA "+sha+" 1 k", `"v"`)
		c.Match("MULTI", "OK", "EVALSHA "+sha+" 1 k", "QUEUED", "EXEC", ".*v.*")
		c.Want("BLPOP q 0.01", "(nil)")
		request := wire.AppendCommand(nil, "EVAL", long, "1", "k")
		before := n.stats.InputBytes.Load()
		_, _ = conn.Write(request[:2*waitingInputMax])
		process.Await(t, "a part has arrived", func() bool { return n.stats.InputBytes.Load() > before })
		_, _ = conn.Write(request[2*waitingInputMax:])
		c.Match("", "v")
		release()
		writer.Match("", ".*nil.*")
		c.Want("GET k", `"w"`)
	})
}

// A sender that was admitted and then stalls must not keep the budget for its request.
func TestSlowSendersDoNotStopTheQueue(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--write-timeout", "600000")
	release, slow := n.saturate(), n.stepped(t)
	next := slow.loop.newSession(&fakeSocket{})
	defer next.close()
	slow.feed(fmt.Appendf(nil, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%s", 2*n.budget.WriteBytes, strings.Repeat("x", 2*waitingInputMax)))
	next.feed([]byte("INCR n\r\n"))
	if count := n.admission.waiting.Len(); count != 2 {
		t.Fatalf("%d clients wait", count)
	}
	release()
	if n.admission.admitWaiting(slow.loop); next.pending.writes != 0 {
		t.Error("the request that is arriving does not count toward the budget")
	}
	n.admission.checkWait(next)
	if n.admission.admitWaiting(slow.loop); next.pending.writes != 1 {
		t.Errorf("the next client waits for %v", &next.waits)
	}
}

// The kernel's time between the last bytes and the close counts only if the node has been silent.
func TestSilenceAfterReplyIsNoTimeout(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--drop-abandoned-after", "250")
	for before, want := range map[string]string{"": "0", "PING": "1"} {
		c := n.stepped(t)
		if before != "" {
			c.want(before, "+PONG")
		}
		release := n.saturate()
		c.receive("SET k" + before + " v")
		c.socket.silenceBeforeClose = time.Second
		c.admission.sinceNanos -= int64(time.Second)
		release()
		c.gets()
		n.dial(t).Want("EXISTS k"+before, "(integer) "+want)
	}
}

// closingSocket gets its last bytes, and the close, just after a read has found nothing.
type closingSocket struct {
	*fakeSocket
	session *Session
	rest    string
}

func (l *closingSocket) ReadNow() bool {
	if l.silenceBeforeClose == 0 || l.rest == "" {
		l.silenceBeforeClose = time.Millisecond
		return false
	}
	l.session.feed([]byte(l.rest))
	l.rest = ""
	return true
}

func TestEndOfAbandonedPipelineIsInspected(t *testing.T) {
	t.Parallel()
	n := startNode(t, strings.Fields(cacheOptions+"allkeys-lru")...)
	other := n.dial(t)
	for _, rest := range []string{"DEL price", "SET price new"} {
		other.Want("SET price old", "OK")
		release, c := n.saturate(), n.stepped(t)
		c.conn = &closingSocket{c.socket, c.Session, rest + "\r\n"}
		c.receive("SET page new")
		c.admission.hasStayed, c.admission.sinceNanos = true, n.mono()-int64(time.Second)
		release()
		c.gets()
		other.Want("PUBLISH after all", "(integer) 0")
		other.Want("GET price", "(nil)")
	}
}
