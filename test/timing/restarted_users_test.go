package timing

import (
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simnode"
)

// The password is only in the member's log. It is cut off at first, so it opens its port long
// before it learns that the entry is committed.
func TestCrashedMemberKeepsItsPassword(t *testing.T) {
	run(t, func(w *simnode.World) {
		nodes := startGroup(w)
		nodes[0].Must("CONFIG", "SET", "requirepass", "secret")
		w.Advance(slack)
		if _, err := nodes[1].Do("ACL", "LIST"); err == nil {
			w.T.Fatal("the member needs no password")
		}
		nodes[1].Kill()
		w.Cut(nodes[1])
		nodes[1].Start()
		w.Await(time.Minute, "the port is open", func() bool {
			reply, _ := nodes[1].Do("PING")
			return reply.Text != ""
		})
		c := send(w, nodes[1], "ACL LIST")
		w.Advance(time.Second)
		w.Network.Heal()
		if reply, err := c.Read(); err == nil && !strings.HasPrefix(reply.Text, "NOAUTH") {
			w.T.Errorf("without a login, ACL LIST = %v", reply)
		}
	})
}
