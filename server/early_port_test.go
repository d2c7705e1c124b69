package server

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// awaitingPort returns the port of a node that awaits its group. Its clients' password is "client".
func awaitingPort(t *testing.T, options ...string) (p *earlyPort, address string) {
	set, _, err := conf.Load(options, nil)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	g := members.New(members.Options{Conf: set, Clock: members.NewClock(nil), DataDir: t.TempDir(), Log: slog.New(slog.DiscardHandler),
		Authenticate: func(auth [][]byte) bool { return len(auth) > 0 && string(auth[len(auth)-1]) == "client" }})
	g.State.Set(nodestate.AwaitingGroup, "it has not found its group")
	p = serveEarly(g, func([][]byte) bool { return false }, []earlyListener{{Listener: l}}, earlyConnsMin)
	t.Cleanup(p.close)
	return p, l.Addr().String()
}

// A node sends masterauth to its callers, so a client must not become one.
func TestOnlyMembersBecomeCallers(t *testing.T) {
	for _, c := range []struct {
		masteruser, login, reply string
		isMember                 bool
	}{
		{"", "member", "OK", true},
		{"", "default member", "OK", true},
		{"peer", "peer member", "OK", true},
		{"peer", "member", "LOADING", false},
		{"", "peer member", "LOADING", false},
		{"", "wrong", "WRONGPASS", false},
		{"", "client", "OK", false},
	} {
		p, address := awaitingPort(t, "--masteruser", c.masteruser, "--masterauth", "member", "--resume-after-data-loss", "yes")
		caller := talk.Dial(t, address)
		caller.Contains("RAFT HELLO report early:1", "NOAUTH")
		caller.Contains("AUTH "+c.login, c.reply)
		for _, args := range []string{"", "report", "report a:1", "report a:1", "report nonsense", "1 2 b:2 b:1"} {
			caller.Run("RAFT HELLO " + args)
		}
		report := string(p.group.Lifecycle.AnswerBeforeOpening(bytes.Fields([]byte("report")), false).Append(nil, resp.RESP2))
		if strings.Contains(report, `["a:1","b:1"]`) != c.isMember || strings.Contains(report, `:1"`) != c.isMember {
			t.Errorf("after %v, the report is %q", c, report)
		}
		p.close()
		if _, err := caller.Read(); err != io.EOF {
			t.Errorf("reading from the closed port: %v", err)
		}
	}
}

func TestEarlyPortFollowsTheState(t *testing.T) {
	p, address := awaitingPort(t, "--masterauth", "member")
	c, stranger := talk.Dial(t, address), talk.Dial(t, address)
	for _, step := range [][2]string{
		{"GET k", "NOAUTH"}, {"HELLO 3 AUTH default client", "LOADING"}, {"AUTH wrong", "WRONGPASS"}, {"RAFT HELLO", "NOAUTH"},
		{"AUTH client", "OK"}, {"GET k", "waiting for a quorum"}, {"AUTH wrong", "WRONGPASS"}, {"RAFT HELLO report", "forming"},
	} {
		c.Contains(step[0], step[1])
	}
	// Only the group knows whether the user of a certificate exists.
	for line, want := range map[string]string{"GET k": "LOADING", "HELLO 3": "LOADING", "RAFT HELLO": "NOAUTH"} {
		if got := p.answer(bytes.Fields([]byte(line)), &earlyLogin{hasNamedUser: true}); !bytes.HasPrefix(got.Text(), []byte(want)) {
			t.Errorf("with a certificate, %s = %s, want %s", line, got.Text(), want)
		}
	}

	p.group.State.Set(nodestate.AwaitingGroup, "")
	c.Contains("RAFT HELLO report", "LOADING Redoubt is loading its data")
	stranger.Contains("GET k", "LOADING Redoubt is loading its data")
	stranger.Contains("AUTH wrong", "has not loaded all users yet")
	stranger.Want("AUTH client", "OK")
}
