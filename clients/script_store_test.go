package clients

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/script"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// newEvalRO returns a pipeline of the given form, in which $EVAL stands for an EVAL_RO of a script
// that returns n, and $SHA for the hash of that script.
func newEvalRO(form string, n int) (pipeline, hash string) {
	text := fmt.Sprintf("return(%d)", n)
	hash = script.Hash([]byte(text))
	return strings.NewReplacer("$EVAL", "EVAL_RO "+text, "$SHA", hash).Replace(form), hash
}

func startTwoVoters(t *testing.T, options ...string) (n, other *testNode) {
	n = startNode(t, options...)
	other = startNode(t, append(options, "--join", n.addr)...)
	process.Await(t, "two voters", func() bool { return len(n.replica.Membership().Voters) == 2 })
	return n, other
}

func TestEvalROStoresItsScript(t *testing.T) {
	t.Parallel()
	leader, follower := startTwoVoters(t)
	admin := leader.dial(t)
	admin.Want("ACL SETUSER reader on nopass ~* +@read +eval_ro +evalsha_ro", "OK")
	for i, row := range []struct {
		form, want string
		isStored   bool
	}{
		{"$EVAL 0; EVALSHA_RO $SHA 0", ":N\r\n:N\r\n", true},
		{"SET k v; $EVAL 0; SCRIPT EXISTS $SHA", ":N\r\n*1\r\n:1", true},
		{"MULTI; EVAL_RO return(-1) 0; $EVAL 0; EVALSHA_RO $SHA 0; EXEC", "*3\r\n:-1\r\n:N\r\n:N\r\n", true},
		{"SET k v; MULTI; $EVAL 0; SET k w; EXEC; EVALSHA_RO $SHA 0", "*2\r\n:N\r\n+OK\r\n:N\r\n", true},
		{"AUTH reader x; $EVAL 0; EVALSHA_RO $SHA 0", "+OK\r\n:N\r\n:N\r\n", true},
		{"CLIENT PAUSE 100000 WRITE; $EVAL 0; CLIENT UNPAUSE", ":N\r\n", true},
		{"MULTI; $EVAL 0; DISCARD", "+OK", false},
		{"MULTI; $EVAL 0; NOSUCH; EXEC", "NOSUCH...EXECABORT", false},
		{"$EVAL -1", "negative", false},
		{"CONFIG SET maxmemory 1; SET k v; $EVAL 0", "-OOM...:N\r\n", true},
	} {
		pipeline, hash := newEvalRO(row.form, i)
		c := follower.stepped(t)
		c.want("GET k") // the follower has applied the user
		c.want(pipeline, strings.Split(strings.ReplaceAll(row.want, ":N", fmt.Sprint(":", i)), "...")...)
		if got := admin.Run("EVALSHA_RO " + hash + " 0"); strings.Contains(got, "NOSCRIPT") == row.isStored {
			t.Errorf("after %s, the leader replies %s", row.form, got)
		}
	}
	admin.Contains("EVAL_RO return( 0", "Error compiling script")
	admin.Contains("EVALSHA_RO "+script.Hash([]byte("return("))+" 0", "NOSCRIPT")
}

func TestKnownEvalROIsNotProposed(t *testing.T) {
	t.Parallel()
	c := startNode(t).stepped(t)
	c.want("EVAL_RO return(5) 0", ":5")
	before := c.readConfirmation.storedOffset
	if c.proposes("EVAL_RO return(5) 0; MULTI; EVAL_RO return(5) 0; EXEC; EVAL return(5) 0", ":5", ":5", ":5") ||
		c.readConfirmation.storedOffset != before {
		t.Error("a known script was proposed")
	}
}

func TestEvalROOfReadOnlyConnectionNeedsNoQuorum(t *testing.T) {
	t.Parallel()
	n, other := startTwoVoters(t, "--write-timeout", "1h")
	c := n.stepped(t)
	pipeline, hash := newEvalRO("READONLY; $EVAL 0", 1)
	admin := other.dial(t)
	process.Await(t, "the script is stored", func() bool {
		c.want(pipeline, ":1")
		return admin.Run("EVALSHA_RO "+hash+" 0") == "(integer) 1"
	})
	if err := other.Close(); err != nil {
		t.Fatal(err)
	}
	c.want("EVAL_RO return(2) 0", ":2") // the member has not noticed yet
	process.Await(t, "no leader", func() bool { return !n.replica.Leader().Known })
	c.want("EVAL_RO return(3) 0", ":3")
}

func TestNewEvalROWaitsOnceForQuorum(t *testing.T) {
	t.Parallel()
	n, other := startTwoVoters(t)
	if err := other.Close(); err != nil {
		t.Fatal(err)
	}
	process.Await(t, "no leader", func() bool { return !n.replica.Leader().Known })
	c := n.stepped(t)
	c.want("CONFIG SET write-timeout 10", "+OK")
	for _, pipeline := range []string{"EVAL_RO return(1) 0", "MULTI; EVAL_RO return(1) 0; EXEC"} {
		c.want(pipeline+"; ECHO end", "-NOQUORUM", "end")
	}
	if c.loop.lastReadIndexNanos != 0 {
		t.Error("the read has waited for a quorum too")
	}
}
