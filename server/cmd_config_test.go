package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// TestFewerDatabases: a restart with fewer databases does not make keys unreachable.
func TestFewerDatabases(t *testing.T) {
	t.Parallel()
	n := newGroupNode(t)
	n.open(t, "--databases", "32")
	n.do(t, "SET k v")
	if got := n.do(t, "MOVE k 20").String(); got != "(integer) 1" {
		t.Fatalf("MOVE k 20 = %s", got)
	}
	n.Close()
	if err := n.openAs(t, sm.NewestSemantics, "--databases", "20"); err == nil ||
		!strings.Contains(err.Error(), "handle more than 20 databases") {
		t.Fatalf("a start with fewer databases: %v", err)
	}
	n.open(t) // keeps the 32
	if got := n.do(t, "INFO keyspace").Text; !strings.Contains(got, "db20:keys=1,") {
		t.Errorf("after the refusal INFO keyspace = %q", got)
	}
	n.Close()
	n.open(t, "--databases", "21")
	n.Close()
}

// TestStartOverConfigSet: a restart that overrides a replicated CONFIG SET logs the previous value.
func TestStartOverConfigSet(t *testing.T) {
	t.Parallel()
	var log talk.Log
	n := newGroupNode(t)
	n.log = &log
	n.open(t, "--history-max-age", "300s")
	n.do(t, "CONFIG SET history-max-age 700s")
	if strings.Contains(log.String(), "changed a directive") {
		t.Errorf("the first start warns:\n%s", log.String())
	}
	n.do(t, "SET k v")
	n.Close()
	n.open(t, "--history-max-age", "300s", "--databases", "32")
	n.Close()
	for _, changed := range []string{"directive=history-max-age was=700000 is=300000", "directive=databases was=16 is=32"} {
		if !strings.Contains(log.String(), changed) {
			t.Errorf("the log lacks %q:\n%s", changed, log.String())
		}
	}
}

func TestRefusedConfigSetChangesNothing(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.dial(t)
	for _, good := range []string{
		"maxmemory-policy allkeys-lru", "requirepass secret", "requirepass secret maxmemory-policy allkeys-lru", "timeout 77",
	} {
		for _, bad := range []string{"port 0", "bind 127.0.0.2", "hz many", "no-such 1"} {
			if got := c.Run("CONFIG SET " + good + " " + bad); !strings.Contains(got, "ERR") {
				t.Fatalf("CONFIG SET %s %s = %s", good, bad, got)
			}
			c.Want("SET behind it", "OK")
			n.group.Settings.Sync()
			if !n.users.NeedsNoPassword() || n.conf.String("maxmemory-policy") != "noeviction" || n.conf.Int("timeout") != 0 {
				t.Fatalf("CONFIG SET %s %s was refused, and took effect", good, bad)
			}
		}
	}
}

// TestConfigSetWithoutQuorum: a leader that has just lost its follower puts the change into its
// log, and commits it when the follower is back.
func TestConfigSetWithoutQuorum(t *testing.T) {
	t.Parallel()
	for _, pair := range []string{"maxmemory-policy allkeys-lru", "requirepass secret"} {
		nodes, closeAll := formGroup(t, 0, 0)
		leader, follower := leaderFirst(nodes)
		process.Await(t, "the members have their key", func() bool { return follower.users.MembersKey() != "" })
		leader.do(t, "CONFIG SET write-timeout 200")
		follower.Close()
		said := leader.do(t, "CONFIG SET "+pair).Text
		follower.open(t)
		process.Await(t, "the log goes on", func() bool { return leader.writer.Tick() == nil })
		leader.group.Settings.Sync()
		if took := !leader.users.NeedsNoPassword() || leader.conf.String("maxmemory-policy") != "noeviction"; took &&
			!strings.HasPrefix(said, "TIMEOUT") {
			t.Errorf("CONFIG SET %s = %s, and took effect", pair, said)
		}
		closeAll()
	}
}

// leaderFirst returns the nodes of a group of two.
func leaderFirst(nodes []*groupNode) (leader, follower *groupNode) {
	if nodes[0].group.IsLeader() {
		return nodes[0], nodes[1]
	}
	return nodes[1], nodes[0]
}

// TestIgnoredConfigurationIsLogged restarts a node with other options each time.
func TestIgnoredConfigurationIsLogged(t *testing.T) {
	t.Parallel()
	const superseded, overridden, ignored = "are not in force", "history-max-changes is ", "requirepass is ignored"
	dir := t.TempDir()
	for _, start := range []struct{ options, warning string }{
		{"--requirepass first --history-max-changes 5", ""},
		{"--requirepass second --history-max-changes 5", ""},
		{"--requirepass first", ""},
		{"--requirepass second --history-max-changes 1000000", ""}, // the default, which is new
		{"--requirepass second --history-max-changes 1000000", ""}, // the same line wins over CONFIG SET
		{"--requirepass third --user default on >other +@read", ignored},
		{"--user default on nopass +@read", ""},
	} {
		var log talk.Log
		n := startNodeLogging(t, &log, append(strings.Fields(start.options), "--dir", dir)...)
		atStartup := log.String()
		if err := n.writer.Await(0, members.ConfigRequest([][2]string{{"history-max-changes", "5"}})...); err != nil {
			t.Fatal(err)
		}
		n.Close()
		for _, warning := range []string{superseded, overridden, ignored} {
			if strings.Contains(atStartup, warning) != (warning == start.warning) {
				t.Errorf("%s: the log is wrong about %q:\n%s", start.options, warning, log.String())
			}
		}
	}
}

// Redis' CONFIG REWRITE and ACL SAVE write "user default on nopass" next to the other users.
func TestPasswordClosesOpenDefaultUser(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	const users = "--user default on nopass ~* +@all -keys --user ada on >own"
	for _, start := range []struct{ options, password, revoked string }{
		{users, "", ""},
		{users + " --requirepass first", "first", ""},
		{users + " --requirepass second", "second", "first"},
		{users + " --user bob on --requirepass second", "second", "first"},
	} {
		n := startNode(t, append(strings.Fields(start.options), "--dir", dir)...)
		c := n.dial(t)
		if start.password != "" {
			c.Contains("GET k", "NOAUTH")
			c.Contains(`AUTH "`+start.revoked+`"`, "WRONGPASS")
			c.Want("AUTH "+start.password, "OK")
		}
		c.Want("SET k v", "OK")
		c.Contains("KEYS *", "NOPERM")
		n.Close()
	}
}

// The requirepass that closes an open default user is no newer than its last edit.
func TestLoadKeepsPasswordOfCommand(t *testing.T) {
	t.Parallel()
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "users.acl")
	if err := os.WriteFile(file, []byte("user default on nopass ~* &* +@all\nuser ada on >own\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{"--dir", dir, "--aclfile", file, "--requirepass", "one"}
	n := startNode(t, args...)
	c := n.dial(t)
	c.Match("AUTH one", "OK", "CONFIG SET requirepass two", "OK", "ACL LOAD", "OK", "AUTH one", ".*WRONGPASS.*", "AUTH two", "OK")
	c.Match(`CONFIG SET requirepass ""`, "OK", "ACL LOAD", "OK")
	n.dial(t).Want("SET k v", "OK")
	n.Close()
	if err := os.WriteFile(file, []byte("user default on nopass ~* &* +@all -keys\nuser ada on >own\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	startNode(t, args...).dial(t).Match("GET k", ".*NOAUTH.*", "AUTH one", "OK")
}

func TestRewriteErrorIsNotRepeated(t *testing.T) {
	file := filepath.Join(t.TempDir(), "redis.conf")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c := startNode(t, file).dial(t)
	if err := os.RemoveAll(filepath.Dir(file)); err != nil {
		t.Fatal(err)
	}
	c.Want("CONFIG REWRITE", "(error) ERR Rewriting config file: No such file or directory")
}
