package server

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// authorOf returns the client and the node that made a key's newest version.
func (c *testClient) authorOf(key string) string {
	c.T.Helper()
	r := c.call("HISTORY", key, "REV", "COUNT", "1", "WHO")
	if len(r.Elems) != 1 || len(r.Elems[0].Elems) != 7 {
		c.T.Fatalf("HISTORY %s has the newest entry %s", key, talk.Plain(r))
	}
	e := r.Elems[0].Elems
	if made := time.Unix(e[6].Int, 0); time.Since(made).Abs() > time.Minute {
		c.T.Errorf("%s was changed at %v", key, made)
	}
	return talk.Plain(e[4]) + " through " + talk.Plain(e[5])
}

// TestHistorySaysWho checks how a client is identified, and that a restart preserves this.
func TestHistorySaysWho(t *testing.T) {
	dir := t.TempDir()
	n := startNode(t, "--dir", dir, "--node-name", "ams-1")
	reader := n.dial(t)
	long := strings.Repeat("long", 30)
	want := map[string]string{}
	for _, test := range []struct{ lines, key, client string }{
		{"SET a 1", "a", "127.0.0.1"},
		{"CLIENT SETNAME deploy-bot\nSET b 1", "b", "deploy-bot"},
		{"ACL SETUSER ada on >pass ~* +@all\nAUTH ada pass\nHSET c f v", "c", "ada"},
		{"AUTH ada pass\nCLIENT SETNAME deploy-bot\nHSET c f w", "c", "deploy-bot"},
		{"HELLO 3 SETNAME web\nMULTI\nSET d 1\nRPUSH e 1\nEXEC", "e", "web"},
		{"CLIENT SETNAME scripts\nEVAL \"redis.call('set','f',1)\" 0", "f", "scripts"},
		{"CLIENT SETNAME " + long + "\nSET g 1", "g", long[:64]},
		{"CLIENT SETNAME console\nDEBUG POPULATE 2 h", "h:1", "console"},
		{"CLIENT SETNAME first\nSET i 1 PX 1", "i", "server: expiry"},
		{"CLIENT SETNAME first\nSADD j m\nCLIENT SETNAME\nRESET\nSADD j n", "j", "127.0.0.1"},
	} {
		c := n.dial(t)
		for line := range strings.Lines(test.lines) {
			c.callLine(line)
		}
		want[test.key] = test.client + " through ams-1"
		process.Await(t, test.key+" to be changed by "+test.client+", and not "+reader.authorOf(test.key), func() bool {
			return reader.authorOf(test.key) == want[test.key]
		})
	}

	waits := n.dial(t)
	waits.callLine("CLIENT SETNAME worker")
	waits.Send("BLPOP", "queue", "0")
	n.untilBlocked(t, 1)
	reader.callLine("RPUSH queue job")
	process.Await(t, "the worker to take the job", func() bool { return reader.authorOf("queue") == "worker through ams-1" })

	if got := reader.callLine("HISTORY a WHO COUNT 1 REV"); !strings.HasPrefix(got, "1-0 set 1 1 127.0.0.1 ams-1 1") {
		t.Errorf("the history of a is %s", got)
	}
	if got := reader.callLine("HISTORY a"); got != "1-0 set 1 1" {
		t.Errorf("the history of a, as it always was, is %s", got)
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	reader = startNode(t, "--dir", dir).dial(t)
	for key, want := range want {
		if got := reader.authorOf(key); got != want {
			t.Errorf("after a restart %s was changed by %s, want %s", key, got, want)
		}
	}
}

// TestNodeIsNamedBeforeItServes: otherwise its first changes would have no name, or its former one.
func TestNodeIsNamedBeforeItServes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, name := range []string{"ams-1", "ams-2", "ams-3"} {
		n := startNode(t, "--dir", dir, "--node-name", name)
		if known := n.machine.Members(); !slices.Contains(known, n.group.Self()) {
			t.Errorf("%s serves clients while the log has the members %v", name, known)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestClientsShareAnEntry: requests of many clients share an entry, and each is attributed to its
// own client.
func TestClientsShareAnEntry(t *testing.T) {
	n := startNode(t)
	var clients []*testClient
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		c := n.dial(t)
		c.callLine("CLIENT SETNAME " + name)
		clients = append(clients, c)
	}
	for range 200 {
		for i, c := range clients {
			c.Send("SET", string(rune('a'+i)), "1")
			if i%2 == 0 {
				c.Send("INCR", string(rune('a'+i)))
			}
		}
	}
	for i, c := range clients {
		for range 200 * (2 - i%2) {
			if _, err := c.Read(); err != nil {
				t.Fatal(err)
			}
		}
	}
	for i, c := range clients {
		name := string(rune('a' + i))
		r := c.call("HISTORY", name, "WHO")
		if len(r.Elems) != 200*(2-i%2) {
			t.Errorf("%s has %d versions", name, len(r.Elems))
		}
		for _, e := range r.Elems {
			if e.Elems[4].Text != name {
				t.Fatalf("%s was changed by %s: %s", name, e.Elems[4].Text, talk.Plain(e))
			}
		}
	}
}

// TestGroupKnowsWho: a write through any member names that member, and all members say the same.
func TestGroupKnowsWho(t *testing.T) {
	t.Parallel()
	nodes := openThree(t)
	for _, through := range nodes {
		through.do(t, "SET k v")
		rev := through.revision()
		for _, n := range nodes {
			process.Await(t, "the write to arrive", func() bool { return n.revision() >= rev })
			e := n.do(t, "HISTORY k REV COUNT 1 WHO").Elems[0].Elems
			if got, want := talk.Plain(e[4])+" through "+talk.Plain(e[5]), "127.0.0.1 through "+through.addr(); got != want {
				t.Errorf("%s says that k was changed by %s, want %s", n.addr(), got, want)
			}
		}
	}
}

// TestClientsAreNamedFromTheirVersionOn: older members must never receive a client name, and writes
// from that time have none.
func TestClientsAreNamedFromTheirVersionOn(t *testing.T) {
	n := newGroupNode(t)
	if err := n.openAs(t, uint64(keyspace.SemanticsOfOrigins)-1); err != nil {
		t.Fatal(err)
	}
	n.do(t, "SET old 1")
	e := n.do(t, "HISTORY old WHO").Elems[0].Elems
	if got := talk.Plain(e[4]) + talk.Plain(e[5]) + talk.Plain(e[6]); got != "" {
		t.Errorf("a program that knows no names says %q", got)
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	n.open(t)
	defer n.Close()
	process.Await(t, "the node names clients", n.writer.LogsClientNames)
	n.do(t, "SET new 1")
	for key, want := range map[string]string{"old": "", "new": "127.0.0.1"} {
		if got := talk.Plain(n.do(t, "HISTORY "+key+" WHO").Elems[0].Elems[4]); got != want {
			t.Errorf("%s was changed by %s, want %s", key, got, want)
		}
	}
}
