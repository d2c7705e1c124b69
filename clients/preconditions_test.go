package clients

import (
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/simnet"
)

func TestWritesOfNewLoginsWaitForNoConfirmation(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.stepped(t)
	lag(n, c)
	c.want("RESET; SET k v; GET k; MULTI; DEL k; EXEC; RPUSH q a; BLPOP q 0; PUBLISH c m", "+OK", "v", "*1\r\n:1", ":1", "a", ":0")
}

// The requests are staged before the change, and applied after it.
func TestApplyDecidesAboutWritesThatPassAChangeOfTheirUser(t *testing.T) {
	t.Parallel()
	many := strings.Repeat(" x", 40)
	pipelines := map[string]string{ // each leaves the key k
		"SET k a; GET k; PING; APPEND k b; GET k":                      "+OK $1 a +PONG :2 $2 ab",
		"MULTI; INCR k; EXEC; INCR k; MULTI; INCR k; GET k; EXEC":      "+OK +QUEUED *1 :1 :2 +OK +QUEUED +QUEUED *2 :3 $1 3",
		"EVAL return(redis.call(ARGV[1],KEYS[1])) 1 k INCR; GET k":     ":1 $1 1",
		"DEL k; BLMOVE list k LEFT LEFT 0":                             ":0 $1 x",
		"RPUSH k" + many + "; LLEN k":                                  ":40 :40",
		"SORT list ALPHA STORE k; RPUSH k y":                           ":40 :41",
		"CLIENT REPLY SKIP; SET k a; SELECT 1; GET k; SELECT 0; GET k": "+OK $-1 +OK $1 a",
		"MULTI; DBSIZE; SCRIPT LOAD return; RPUSH k" + many + "; EXEC": "",
	}
	for _, row := range []struct {
		changes              string
		isConfirmed, applies bool
	}{
		{"SETUSER shop <mine", false, false},
		{"SETUSER shop off", false, false},
		{"DELUSER shop; SETUSER shop on >new ~* +@all", false, false},
		{"SETUSER shop <other", false, true},
		{"SETUSER shop <mine; SETUSER shop >mine", false, true},
		{"SETUSER shop <mine", true, true},
		{"SETUSER shop -flushall", true, true},
		{"SETUSER shop resetkeys ~list", true, false},
		{"DELUSER shop", true, false},
	} {
		n := startNode(t, "--large-request-changes", "16")
		admin := n.dial(t)
		for pipeline, want := range pipelines {
			admin.Want("ACL SETUSER shop reset on >mine >other ~* +@all", "OK")
			admin.Want("FLUSHALL", "OK")
			admin.Want("RPUSH list"+many, "(integer) 40")
			c := n.stepped(t)
			if !row.isConfirmed {
				lag(n, c)
			}
			c.want("AUTH shop mine", "OK")
			c.receive(pipeline)
			for change := range strings.SplitSeq(row.changes, "; ") {
				admin.Want("ACL "+change, map[byte]string{'S': "OK", 'D': "(integer) 1"}[change[0]])
			}
			c.loop.reviewSessions([]string{"shop"})
			if f, ok := c.loop.reads.(*laggingFollower); ok {
				f.catchUp()
			}
			c.runUntil("all is answered", func() bool {
				return c.pending.count() == 0 && (c.closed || !c.mustWait() && c.replies.IsEmpty())
			})
			got := strings.Join(strings.Fields(c.socket.String()), " ")
			if row.applies && want != "" && got != want || !row.applies && !c.closed && !strings.Contains(got, "NOPERM") {
				t.Errorf("got %q", got)
			}
			if admin.Want("EXISTS k", map[bool]string{true: "(integer) 1", false: "(integer) 0"}[row.applies]); t.Failed() {
				t.Fatalf("%s, with %+v", pipeline, row)
			}
		}
	}
}

// The whole pipeline must be staged before the change. Admission holds back a second write if the
// last batch was slow to apply, which it never is on the simulated clock.
func TestEachRejectedCommandIsCheckedAgain(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		n := startNode(t)
		admin, c := n.dial(t), n.stepped(t)
		admin.Want("SET secret s", "OK")
		c.receive("MULTI; INCR k; EXEC; GET secret; PUBLISH c m; MULTI; INCR k; DEL secret; EXEC; MULTI; INCR k; EXEC")
		admin.Want("ACL SETUSER default resetkeys ~k resetchannels", "OK")
		c.gets("*1\r\n:1\r\n-NOPERM", "keys", "-NOPERM", "channels", "-EXECABORT", "*1\r\n:2")
		c.want("MULTI; INCR k; ACL SETUSER default -incr; EXEC", "*2\r\n:3")
	})
}

func TestEvictionsForAbandonedStoresObeyARevocation(t *testing.T) {
	t.Parallel()
	for change, exists := range map[string]string{"<mine": "1", "-@write": "1", "<other": "0", "-flushall": "0"} {
		n := startNode(t, "--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru", "--drop-abandoned-after", "250ms")
		admin, c := n.dial(t), n.stepped(t)
		admin.Want("ACL SETUSER shop on >mine >other ~* +@all", "OK")
		admin.Want("SET k old", "OK")
		lag(n, c)
		release := n.saturate()
		c.receive("AUTH shop mine; SET k new")
		c.admission.sinceNanos -= int64(time.Second)
		c.admission.hasStayed = true
		c.onInputClosed(nil)
		c.svc.admission.inspected(c.Session)
		admin.Want("ACL SETUSER shop "+change, "OK")
		if c.svc.admission.admitWaiting(c.loop); !c.closed {
			t.Fatal("the store was not dropped")
		}
		release()
		socket := &fakeSocket{}
		later := &steppedClient{c.loop.newSession(socket), t, socket}
		t.Cleanup(later.close)
		later.want("INCR n", ":1")
		later.want("INCR n; EXISTS k", ":2", ":"+exists)
	}
}

func TestRepeatedStoreOfAClientThatLeftUndoesNoDeletion(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru", "--drop-abandoned-after", "250ms")
	admin, c, socket := n.dial(t), n.stepped(t), &fakeSocket{}
	later := &steppedClient{c.loop.newSession(socket), t, socket}
	t.Cleanup(later.close)
	admin.Want("ACL SETUSER shop on >mine ~* +@all", "OK")
	c.want("AUTH shop mine; SET k first", "+OK", "+OK")
	c.receive("SETEX denied 9 v; SET k old")
	c.onInputClosed(nil)
	admin.Want("ACL SETUSER shop -setex", "OK")
	later.want("DEL k", ":1")
	later.want("INCR n; EXISTS k", ":1", ":0")
}

func TestHarmlessChangeOfAUserKeepsTheOrderOfWrites(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	admin := n.dial(t)
	for _, change := range []string{"<other", "resetpass >mine", "-keys", "-@dangerous", "resetkeys ~k", "resetchannels"} {
		for _, write := range []string{"SET k old", "MULTI; PING; HSET k f old; EXEC", "XGROUP CREATE k g 0 MKSTREAM",
			"EVAL redis.call(ARGV[1],KEYS[1]) 1 k INCR"} {
			admin.Want("ACL SETUSER shop reset on >mine >other ~* &* +@all -debug", "OK")
			c, socket := n.stepped(t), &fakeSocket{}
			later := &steppedClient{c.loop.newSession(socket), t, socket}
			t.Cleanup(later.close)
			lag(n, c)
			c.want("AUTH shop mine", "+OK")
			c.receive(write)
			c.onInputClosed(nil)
			admin.Want("ACL SETUSER shop "+change, "OK")
			later.want("SET n v; DEL k", "+OK", ":1")
			if later.want("SET n v; DEL k", "+OK", ":0"); t.Failed() {
				t.Fatalf("%s, before %s: %q", write, change, c.socket.String())
			}
		}
	}
}

func TestAllowedWriteCarriesNothingThatIsDenied(t *testing.T) {
	t.Parallel()
	for pipeline, want := range map[string]string{
		"INCR k; GET secret; INCR k":                                            ":1\r\n-NOPERM",
		"EVAL return(redis.call(unpack(ARGV))) 0 DEL secret":                    "-ERR The user executing",
		"MULTI; PING; EVAL return(redis.call(unpack(ARGV))) 0 DEL secret; EXEC": "+PONG\r\n-ERR The user executing",
		"SORT k GET sec* STORE k":                                               "-ERR GET option",
	} {
		n := startNode(t)
		admin, c := n.dial(t), n.stepped(t)
		admin.Want("SET secret s", "OK")
		c.receive(pipeline)
		admin.Want("ACL SETUSER default resetkeys ~k", "OK")
		c.gets(want)
	}
}

func TestLargeScriptOfNewLoginRunsWithCurrentRights(t *testing.T) {
	t.Parallel()
	const script = "EVAL return(redis.call(unpack(ARGV))) 0 "
	n := startNode(t, "--large-request-changes", "16")
	admin := n.dial(t)
	admin.Want("ACL SETUSER shop on >mine ~* &* +@all", "OK")
	admin.Want("SET secret s", "OK")
	c := n.stepped(t)
	lag(n, c)
	c.want("AUTH shop mine", "+OK")
	c.receive("MULTI; " + script + "DEL secret; " + strings.Repeat(script+"INCR k; ", 20) + "EXEC; INCR k")
	admin.Want("ACL SETUSER shop resetkeys ~k", "OK")
	c.gets("*21\r\n-ERR The user executing", ":20\r\n:21")
	admin.Want("EXISTS secret", "(integer) 1")
}

// The change comes after the attempt in apply, and before the result of the background run.
func TestLargeWriteThatHasBegunOutlivesAChangeOfItsUser(t *testing.T) {
	t.Parallel()
	many := strings.Repeat(" x", 40)
	for request, want := range map[string]string{
		"EVAL return(redis.call(unpack(ARGV))) 0 RPUSH other" + many: ":40",
		"BLMPOP 0 1 list LEFT COUNT 39":                              "*39",
	} {
		n := startNode(t, "--large-request-changes", "16")
		admin := n.dial(t)
		admin.Want("ACL SETUSER shop on >mine ~* &* +@all", "OK")
		admin.Want("RPUSH list"+many, "(integer) 40")
		c := n.stepped(t)
		lag(n, c)
		c.want("AUTH shop mine", "+OK")
		c.receive(request)
		process.Await(t, "a job runs", func() bool {
			c.loop.Idle()
			return c.largeWrites.job != nil || c.blockingCommand != nil && c.blockingCommand.backgroundJob != nil
		})
		admin.Want("ACL SETUSER shop resetkeys ~list", "OK")
		if c.gets(want); c.svc.machine.RejectedRequests() == 0 {
			t.Errorf("%.20s has ended before the change", request)
		}
	}
}

func TestRepeatedScriptIsRestrictedWhenMemoryIsFull(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.stepped(t)
	n.dial(t).Want("ACL SETUSER default resetkeys ~k", "OK")
	name := c.svc.commands.Table.Lookup([]byte("EVAL")).OOMName(false)
	request := sm.AppendCommand(nil, 0, [][]byte{[]byte(name), []byte("return"), []byte("0")})
	for _, args := range sm.CommandsOf(asCurrentUser(c.Session, asCurrentUser(c.Session, request))) {
		if len(args) != 5 || string(args[0]) != command.RunAs || string(args[2]) != name {
			t.Errorf("it is repeated as %q", args)
		}
	}
}

func TestNewLoginMayUsePermissionJustGranted(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	admin, c := n.dial(t), n.stepped(t)
	admin.Want("ACL SETUSER shop on >mine ~* +get", "OK")
	catchUp := lag(n, c)
	c.receive("AUTH shop mine; SET k v; DEL k")
	admin.Want("ACL SETUSER shop +set", "OK") // what the member had yet to apply
	catchUp()
	c.gets("+OK\r\n+OK\r\n-NOPERM")
}

func TestWaiterKeepsItsPositionWhenItsPasswordIsRetired(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	admin, c := n.dial(t), n.stepped(t)
	admin.Want("ACL SETUSER shop on >mine >other ~* +@all", "OK")
	catchUp := lag(n, c)
	c.want("AUTH shop mine", "+OK")
	c.receive("SET k v; BLPOP q 0")
	c.runUntil("the command has begun", func() bool { return c.blockingCommand != nil })
	catchUp()
	c.runUntil("the login is confirmed", func() bool { return !isUnconfirmed(c.Session) })
	admin.Want("ACL SETUSER shop <mine", "OK")
	c.loop.reviewSessions(nil) // it names only the users with other permissions
	if c.blockingCommand.precondition.Load().ChecksLogin || hasLostLogin(c.Session) {
		t.Error("a confirmed connection still depends on its password")
	}
}

func TestPasswordIsRefusedOnlyByCurrentUsers(t *testing.T) {
	t.Parallel()
	for login, user := range map[string]string{"AUTH job new": "job", "HELLO 2 SETNAME a AUTH job new": "job", "AUTH new": "default"} {
		n := startNode(t)
		process.Await(t, "a leader", func() bool { return n.replica.Leader().Known })
		c := n.stepped(t)
		catchUp := lag(n, c)
		c.receive(login + "; ACL WHOAMI")
		n.dial(t).Want("ACL SETUSER "+user+" on >new +@all", "OK") // what the member had yet to apply
		if catchUp(); !c.mustWait() {
			t.Errorf("%s was decided by outdated users", login)
		}
		c.gets("\r\n" + user + "\r\n")
	}
}

// Only a proxy assumes slots, for commands that must not pass one that a move has refused.
func TestChangeOfSlotsRefusesTheRestOfASequence(t *testing.T) {
	t.Parallel()
	c := startNode(t).stepped(t)
	c.sharding.proxy = &proxyConn{servedHash: 1}
	c.want("INCR a; GET a; PING; MULTI; INCR b; EXEC", "-TRYAGAIN", "-TRYAGAIN", "+PONG", "+QUEUED\r\n-TRYAGAIN")
	c.sharding.proxy = nil
	c.want("EXISTS a b", ":0")
}
