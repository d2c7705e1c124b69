package clients

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/sm"
)

// A snapshot shows that a batch was applied, but not whether apply has rejected a write in it.
func TestLostReplyIsUnknownAfterAChangeOfUsers(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	admin, c := n.dial(t), n.stepped(t)
	c.receive("SET k v")
	replyIfLost := func() string {
		return string(failureOf(&sm.LocalOp{ReplyReceiver: c.Session}, commit.ReplyLost).Text())
	}
	if got := replyIfLost(); !strings.HasPrefix(got, "APPLIED") {
		t.Errorf("with unchanged users the reply is %q, want APPLIED", got)
	}
	admin.Want("ACL SETUSER default -set", "OK")
	admin.Want("DEL other", "(integer) 0") // apply has finished the entry before
	if got, want := replyIfLost(), string(commit.OutcomeUnknown.Text()); got != want {
		t.Errorf("with changed users the reply is %q, want %q", got, want)
	}
	c.gets("-NOPERM")
	admin.Want("EXISTS k", "(integer) 0")
}
