package clients

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/clients/internal/registry"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// as connects as the user u, which has all rights except those that rules remove.
func (n *testNode) as(t *testing.T, rules string) *testClient {
	t.Helper()
	c := n.dial(t)
	c.lines("ACL SETUSER u reset on nopass ~* &* +@all "+rules, "AUTH u any")
	c.gets("OK", "OK")
	return c
}

// lines sends commands in one piece.
func (c *testClient) lines(lines ...string) {
	c.T.Helper()
	for _, line := range lines {
		args, err := conf.SplitArgs(line)
		if err != nil {
			c.T.Fatal(err)
		}
		c.Append(args...)
	}
	if err := c.Flush(); err != nil {
		c.T.Fatal(err)
	}
}

// gets reads one reply or message for each part, and fails unless the part is in it.
func (c *testClient) gets(parts ...string) {
	c.T.Helper()
	for _, part := range parts {
		if r, err := c.Read(); err != nil || !strings.Contains(r.String(), part) {
			c.T.Fatalf("got %s, %v, want %s in it", r, err, part)
		}
	}
}

func TestRightsTakenFromClientsThatWait(t *testing.T) {
	n := startNode(t, "--io-threads", "2")
	admin := n.dial(t)
	admin.Want("XGROUP CREATE s g $ MKSTREAM", "OK")
	for _, waits := range []string{
		"BLPOP l 0", "BLMOVE shop:l l LEFT LEFT 0", "BZPOPMIN z 0", "BLMPOP 0 2 shop:l l LEFT", "XREAD BLOCK 0 STREAMS s $",
		"XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "XREAD BLOCK 0 STREAMS __changes__ $", "XREAD BLOCK 0 STREAMS __changes__:s* $",
	} {
		for _, rules := range []string{"resetkeys ~shop:*", "-@blocking"} {
			c := n.as(t, "")
			c.lines(waits, "PING")
			n.untilBlocked(t, 1)
			admin.Want("ACL SETUSER u -get", "OK") // of no concern to it
			n.untilBlocked(t, 1)
			admin.Want("ACL SETUSER u "+rules, "OK")
			c.gets("NOPERM", "PONG")
		}
	}
	n.wantNoWaiters(t)
}

// TestRightsTakenJustBeforeAWrite: a write that is applied before the loops have reviewed their
// sessions does not serve the user either.
func TestRightsTakenJustBeforeAWrite(t *testing.T) {
	n := startNode(t)
	admin := n.dial(t)
	for _, x := range [][2]string{
		{"BLPOP l 0", "RPUSH l v"}, {"XREAD BLOCK 0 STREAMS s $", "XADD s * f v"}, {"XREAD BLOCK 0 STREAMS __changes__ $", "SET k v"},
	} {
		c := n.as(t, "")
		c.lines(x[0])
		n.untilBlocked(t, 1)
		admin.Want("ACL SETUSER keyless +@all", "OK")
		for _, s := range n.clients.All() {
			if s.info.Flags.Load()&registry.Blocked != 0 {
				s.login.account.Store(n.users.Find("keyless"))
			}
		}
		admin.Run(x[1])
		c.gets("NOPERM")
	}
	admin.Want("LLEN l", "(integer) 1")
}

func TestRightsTakenFromClientsThatListen(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	admin := n.dial(t)
	for listens, rules := range map[string]string{
		"MONITOR": "-monitor", "CLIENT TRACKING ON": "-client|tracking",
		"SUBSCRIBE a": "resetchannels &b", "SSUBSCRIBE a": "resetchannels &b", "PSUBSCRIBE a*": "resetchannels &a?",
	} {
		c := n.as(t, "")
		c.lines(listens)
		c.Next()
		admin.Want("ACL SETUSER u -get", "OK")
		admin.Contains("CLIENT LIST", "user=u")
		admin.Want("ACL SETUSER u "+rules, "OK")
		if list := admin.Run("CLIENT LIST"); strings.Contains(list, "user=u") {
			t.Fatalf("%s goes on after %s: %s", listens, rules, list)
		}
	}
}

func TestInvalidationsOnlyForAllowedKeys(t *testing.T) {
	n := startNode(t)
	admin, c := n.dial(t), n.as(t, "")
	c.lines("HELLO 3", "CLIENT TRACKING ON BCAST")
	c.gets("proto", "OK")
	admin.Want("ACL SETUSER u resetkeys ~shop:*", "OK")
	admin.Want("SET secret 1", "OK")
	admin.Want("MSET secret 2 shop:1 2", "OK")
	c.gets(`["invalidate" (nil)]`, `["invalidate" ["shop:1"]]`)
}

func TestRightsOnEveryPath(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	admin, c := n.dial(t), n.as(t, "resetkeys ~shop:* resetchannels &a?")
	admin.Want("MSET secret hidden shop:1 shown", "OK")
	c.lines("AT 1 GET secret", "AT 1 GET shop:1", "HISTORY secret", "PSUBSCRIBE a*")
	c.gets("NOPERM", "shown", "NOPERM", "NOPERM")

	const script = `EVAL_RO "return redis.call('GET', 'secret')" 0`
	c.lines(script, "AT 1 "+script, "SET shop:2 v", script, "MULTI", script, "EXEC")
	c.gets("can't access", "ERR", "OK", "can't access", "OK", "QUEUED", "can't access")

	c.lines("MULTI", "DEL shop:1")
	c.gets("OK", "QUEUED")
	admin.Want("ACL SETUSER u -del", "OK")
	c.lines("EXEC", "GET shop:1")
	c.gets("NOPERM", "shown")
}

func TestUsersChangedAtOnce(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	var all []*testClient
	var rules []string
	for i := range 12 {
		all, rules = append(all, n.dial(t)), append(rules, fmt.Sprintf("~key%d:", i))
	}
	for i, c := range all {
		c.Send("ACL", "SETUSER", "u", rules[i])
	}
	for _, c := range all {
		c.Expect("+ OK")
	}
	n.dial(t).Contains("ACL LIST", rules...)
}

func TestRightsOfLeases(t *testing.T) {
	n := startNode(t)
	admin, c := n.dial(t), n.as(t, "resetkeys ~shop:*")
	admin.Want("LEASE GRANT 1000000 ID 7", "(integer) 7")
	admin.Want("SET shop:1 v LEASE 7", "OK")
	admin.Want("SET secret v LEASE 7", "OK")
	for _, line := range []string{"LEASE TTL 7 KEYS", "LEASE REVOKE 7"} {
		c.lines(line, "SET shop:2 v", line, "MULTI", line, "EXEC")
		c.gets("NOPERM", "OK", "NOPERM", "OK", "QUEUED", "NOPERM")
		admin.Contains("ACL DRYRUN u "+line, "'secret' key")
	}
	admin.Contains("ACL LOG 1", "secret", "toplevel")
	admin.Want("LEASE DETACH secret", "(integer) 1")
	c.lines("LEASE TTL 7 KEYS", "LEASE REVOKE 7")
	c.gets("shop:1", "(integer) 1")
	admin.Want("EXISTS secret shop:1", "(integer) 1")
}

func TestLeaseOfAnotherUser(t *testing.T) {
	n := startNode(t)
	admin, c := n.dial(t), n.as(t, "resetkeys ~shop:*")
	admin.Want("LEASE GRANT 1000000 ID 7", "(integer) 7")
	admin.Want("SET secret v LEASE 7", "OK")
	admin.Want("SET shop:1 v", "OK")
	lines := []string{
		"LEASE KEEPALIVE 7", "LEASE ATTACH 7 shop:1", "LEASE ATTACH 7" + strings.Repeat(" shop:1", 50_000), "SET shop:1 v GET lease 7",
		"TXN THEN TXN THEN SET shop:1 v LEASE 7 END", `EVAL "return redis.call('SET', 'shop:1', 'v', 'LEASE', 7)" 0`,
	}
	for _, line := range lines {
		c.lines(line, "MULTI", line, "EXEC")
		c.gets("one of the keys", "OK", "QUEUED", "one of the keys")
	}
	admin.Contains("ACL LOG 1", "secret")
	admin.Want("TTL shop:1", "(integer) -1")
	c.lines("SET shop:2 LEASE", "SET shop:2 7 IFEQ LEASE", "SET shop:2 v LEASE 8")
	c.gets("OK", "OK", "NOLEASE")

	admin.Want("LEASE DETACH secret", "(integer) 1")
	c.lines(lines...)
	c.gets("1000000", "(integer) 1", "(integer) 0", `"v"`, "OK", "OK")
}

func TestCommandJustAfterPasswordIsRemoved(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--requirepass", "secret")
	c := n.stepped(t)
	c.want("SET k v", "-NOAUTH")
	n.stepped(t).want("AUTH secret; ACL SETUSER default nopass", "+OK", "+OK")
	c.want("SET k v", "+OK")
}

func TestRevokeIsCheckedForOldMembers(t *testing.T) {
	t.Parallel()
	n, m := stoppedNode(t, "--user", "app", "on", "+@all", "~app*"), simulate.NewStandalone(t)
	id := strings.Trim(m.Do("LEASE", "GRANT", "100000"), ":\r\n")
	m.Do("SET", "secret", "v", "LEASE", id)
	old := &testNode{Service: &Service{machine: m.Machine, clock: n.clock}}
	old.setSemantics(keyspace.SemanticsOfUsers)
	args := simulate.Args("LEASE", "REVOKE", id)
	e, _ := n.lookup(n.commands.Find(args[0]), args)
	if _, denied := (&Session{svc: old.Service}).checkRights(n.users.Find("app").Rights(), e, args); denied != "secret" {
		t.Errorf("%q is denied, want the key of the lease", denied)
	}
}

func TestMissingACLFileKeepsUsers(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "users.acl")
	if err := os.WriteFile(file, []byte("user app on nopass\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c := startNode(t, "--aclfile", file).dial(t)
	if err := os.RemoveAll(filepath.Dir(file)); err != nil {
		t.Fatal(err)
	}
	c.replies(`
		ACL LOAD -> users.acl
		ACL SAVE -> error trying to save
		ACL USERS -> "app"`)
}
