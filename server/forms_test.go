package server

import (
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// readingForms are the read-only forms of commands that may write, with their replies on the keys
// of formKeys.
var readingForms = []struct{ line, name, want string }{
	{"SORT l DESC", "sort", "1) \"3\"\n2) \"2\"\n3) \"1\""},
	{"GEORADIUS g 0 0 1 km WITHDIST", "georadius", "1) 1) \"here\"\n   2) \"0.0003\""},
	{"GEORADIUSBYMEMBER g here 1 m", "georadiusbymember", "1) \"here\""},
	{"BITFIELD s GET u8 0 OVERFLOW SAT GET i8 8", "bitfield", "1) (integer) 97\n2) (integer) 98"},
	{"GETEX s", "getex", `"abc"`},
	{"PFCOUNT hll", "pfcount", "(integer) 3"},
}

// storingForms are the writing forms of the same commands.
var storingForms = []struct{ line, want string }{
	{"SORT l STORE to", "(integer) 3"},
	{"GEORADIUS g 0 0 1 km STOREDIST to", "(integer) 1"},
	{"GEORADIUSBYMEMBER g here 1 m STORE to", "(integer) 1"},
	{"BITFIELD s GET u8 0 SET u8 0 98", "1) (integer) 97\n2) (integer) 97"},
	{"GETEX s EX 100", `"bbc"`},
}

func formKeys(c *testClient) {
	c.Want("RPUSH l 3 1 2", "(integer) 3")
	c.Want("GEOADD g 0 0 here", "(integer) 1")
	c.Want("SET s abc", "OK")
	c.Want("PFADD hll a b c", "(integer) 1")
}

// position returns the applied index and the revision.
func (n *groupNode) position() (applied, revision uint64) {
	n.machine.RLock()
	defer n.machine.RUnlock()
	store := n.machine.Space().Store
	return store.Applied(), store.Revision()
}

// TestReadingForms: the read-only form of a command is a linearizable read. It makes no entry and
// no revision, works with AT, and is counted.
func TestReadingForms(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.dial(t)
	formKeys(c)
	then := c.Run("REVISION")[len("(integer) "):]
	_, revision := n.position()
	for _, f := range readingForms {
		before := c.Field("stats", "keyspace_hits")
		c.Want(f.line, f.want)
		if hits := c.Field("stats", "keyspace_hits") - before; hits != 1 {
			t.Errorf("%s: %d hits, want 1", f.line, hits)
		}
		if got := c.Run("INFO commandstats"); strings.Count(got, "cmdstat_"+f.name+":") != 1 ||
			!strings.Contains(got, "cmdstat_"+f.name+":calls=1,") {
			t.Errorf("after %s: %s", f.line, got)
		}
	}
	for _, f := range readingForms {
		process.Await(t, f.line+" without a log entry", func() bool { // the node proposes a few entries of its own
			before, _ := n.position()
			c.Want(f.line, f.want)
			after, _ := n.position()
			return after == before
		})
	}
	if _, r := n.position(); r != revision {
		t.Errorf("revision %d after reads, was %d", r, revision)
	}
	for _, f := range storingForms {
		c.Want(f.line, f.want)
		c.Want("AT "+then+" "+f.line, "(error) ERR AT takes a read command on keys")
	}
	if _, r := n.position(); r != revision+uint64(len(storingForms)) {
		t.Errorf("revision %d after %d writes, was %d", r, len(storingForms), revision)
	}
	c.Want("FLUSHALL", "OK")
	for _, f := range readingForms {
		c.Want("AT "+then+" "+f.line, f.want)
	}
}

// TestReadingFormsInOrder: after a write on their connection, and in a transaction, they see the
// earlier writes.
func TestReadingFormsInOrder(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	w := n.dial(t)
	w.Send("RPUSH", "l", "3")
	for range 3 {
		w.Append("SORT", "l")
		w.Append("LPOP", "l")
		w.Append("SORT", "l", "STORE", "l")
		w.Append("MULTI")
		w.Append("RPUSH", "l", "3")
		w.Append("SORT", "l")
		w.Append("EXEC")
	}
	w.Send("SORT", "l")
	w.Expect(": 1")
	for range 3 {
		for _, want := range []string{`["3"]`, `"3"`, "(integer) 0", "OK", "QUEUED", "QUEUED", `[(integer) 1 ["3"]]`} {
			r, err := w.Read()
			if err != nil {
				t.Fatal(err)
			}
			if got := r.String(); got != want {
				t.Fatalf("reply %s, want %s", got, want)
			}
		}
	}
}

// TestReadingFormsWithoutMemory: they are served even when memory is full.
func TestReadingFormsWithoutMemory(t *testing.T) {
	c := startNode(t, "--maxmemory-policy", "volatile-lru").dial(t)
	formKeys(c)
	c.Want("CONFIG SET maxmemory 1", "OK")
	const refused = "(error) OOM command not allowed when used memory > 'maxmemory'."
	c.Want("SET a b", refused)
	for _, f := range readingForms {
		c.Want(f.line, f.want)
	}
	for _, f := range storingForms[:4] {
		c.Want(f.line, refused)
	}
	c.Want("MULTI", "OK")
	for _, f := range readingForms {
		c.Want(f.line, "QUEUED")
	}
	if got := c.Run("EXEC"); strings.Contains(got, "OOM") || !strings.HasPrefix(got, "1) 1) \"3\"") {
		t.Errorf("EXEC = %s", got)
	}
}

// TestFormsRenamed: rename-command renames both forms, and the log has the original name.
func TestFormsRenamed(t *testing.T) {
	t.Parallel()
	c := startNode(t, "--rename-command", "sort", "arrange").dial(t)
	formKeys(c)
	for i, line := range []string{"ARRANGE l DESC", "ARRANGE l STORE to", "AT 1 ARRANGE l DESC"} {
		if got := c.Run(line); strings.Contains(got, "ERR") {
			t.Errorf("%d: %s = %s", i, line, got)
		}
	}
	c.Want("MULTI", "OK")
	c.Want("ARRANGE l DESC", "QUEUED")
	c.Want("EXEC", "1) "+strings.ReplaceAll(readingForms[0].want, "\n", "\n   "))
	if got := c.Run("INFO commandstats"); strings.Count(got, "cmdstat_sort:") != 1 {
		t.Errorf("INFO commandstats = %s", strconv.Quote(got))
	}
}

// TestLeasesHaveNoHistory: AT does not answer with the current leases.
func TestLeasesHaveNoHistory(t *testing.T) {
	c := startNode(t).dial(t)
	c.Want("LEASE GRANT 1000000 ID 7", "(integer) 7")
	c.Want("SET a 1 LEASE 7", "OK")
	c.Want("LEASE REVOKE 7", "(integer) 1")
	for _, line := range []string{"LEASE LIST", "LEASE TTL 7 KEYS"} {
		c.Want("AT 1 "+line, "(error) ERR AT takes a read command on keys")
	}
	c.Want("AT 1 GET a", `"1"`)
}
