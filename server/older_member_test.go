package server

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/release"
	"github.com/redoubt-db/redoubt/test/lib/simnet"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// tryCommand returns the text of a reply, or "" if the node does not answer.
func tryCommand(t *testing.T, address string, args ...string) string {
	c, err := wire.DialFor(t, address, talk.Timeout)
	if err != nil {
		return ""
	}
	defer c.Close()
	reply, _ := c.Do(args...)
	return reply.Text
}

// TestOlderMemberStopsService: a node serves only while no member of a release before the previous
// one answers. test/upgrade does the same with the real programs.
func TestOlderMemberStopsService(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		previous := release.FirstWith(sm.NewestSemantics - 1)
		older := previous.Semantics - 1
		nodes := openThreeAs(t, older)
		upgraded, other, old := nodes[0], nodes[1], nodes[2]
		upgraded.dial(t).Want("SET k v", "OK")
		reason := "member " + members.FormatID(old.replica.ID()) + " at " + old.addr() + " runs a release before " + previous.Version
		err := newGroupNode(t).openAs(t, sm.NewestSemantics, "--join", old.addr())
		if err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("joining through an older member = %v, want %q", err, reason)
		}
		other.Close()
		if err := other.openAs(t, previous.Semantics); err != nil {
			t.Fatal(err)
		}

		upgraded.Close()
		set, _ := talk.Configure(t, "--dir", upgraded.dir, "--port", upgraded.conf.String("port"))
		opened, restarts := make(chan error, 1), make(chan string, 1)
		go func() {
			srv, err := Open(Options{Conf: set, Log: slog.New(slog.DiscardHandler), Host: hostOf(t),
				Restart: func(reason string) { restarts <- reason }})
			upgraded.Server = srv
			opened <- err
		}()
		process.Await(t, "clients are told why they are not served", func() bool {
			reply := tryCommand(t, upgraded.addr(), "GET", "k")
			if reply == "v" {
				t.Fatal("it serves next to an older member")
			}
			return strings.HasPrefix(reply, "LOADING") && strings.Contains(reply, reason) && strings.Contains(reply, "stop all members")
		})
		old.dial(t).Want("SET k w", "OK")

		old.Close()
		if err := <-opened; err != nil {
			t.Fatal(err)
		}
		upgraded.dial(t).Want("GET k", `"w"`)
		if got := upgraded.machine.Semantics(); got != older {
			t.Errorf("semantics version %d is in force, so the old program cannot open the directory", got)
		}

		if err := old.openAs(t, older); err != nil {
			t.Fatal(err)
		}
		if got := <-restarts; !strings.Contains(got, reason) {
			t.Errorf("it restarts because %s, want %q", got, reason)
		}
	})
}
