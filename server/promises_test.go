package server

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// TestResetForgetsTheUser: the next user of a pooled connection has to authenticate after RESET.
func TestResetForgetsTheUser(t *testing.T) {
	t.Parallel()
	c := startNode(t, "--requirepass", "secret").dial(t)
	for _, step := range [][2]string{
		{"AUTH secret", "+ OK"}, {"GET a", "$ "}, {"RESET", "+ RESET"}, {"GET a", "- NOAUTH Authentication required."},
	} {
		c.Send(strings.Fields(step[0])...)
		c.Expect(step[1])
	}
}

// TestWaitCountsWhoHasTheWrite: a member that lags behind the last write of the connection does not
// count for WAIT.
func TestWaitCountsWhoHasTheWrite(t *testing.T) {
	t.Parallel()
	leader, learner := newGroupNode(t), newGroupNode(t)
	leader.open(t)
	defer func() { leader.Close() }()
	learner.open(t, "--join", leader.addr(), "--join-as", "learner")
	if t.Failed() {
		t.FailNow()
	}
	c := leader.dial(t)
	c.Want("SET a 1", "OK")
	process.Await(t, "the learner has reported the write", func() bool { return c.Run("WAIT 0 0") == "(integer) 1" })
	learner.Close()
	c.Want("WAIT 1 0", "(integer) 1")
	c.Want("SET a 2", "OK")
	c.Want("WAIT 1 0", "(integer) 0")
}

// TestExecLooksAtMemoryAgain: a transaction that was queued while there was memory is refused when
// there is none.
func TestExecLooksAtMemoryAgain(t *testing.T) {
	n := startNode(t, "--maxmemory-policy", "volatile-lru")
	c, other := n.dial(t), n.dial(t)
	c.Want("MULTI", "OK")
	c.Want("SET a 1", "QUEUED")
	other.Want("CONFIG SET maxmemory 1", "OK")
	if got := c.Run("EXEC"); !strings.Contains(got, "OOM") {
		t.Errorf("EXEC without memory = %s", got)
	}
	other.Want("EXISTS a", "(integer) 0")
}
