package server

import (
	"errors"
	"io"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

func wantClosed(t *testing.T, c *talk.Client) {
	t.Helper()
	c.Deadline(time.Now().Add(talk.Timeout))
	if reply, err := c.Read(); !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %q and %v, want a closed connection", reply.Text, err)
	}
}

// sendLines sends commands without waiting for their replies.
func sendLines(c *talk.Client, lines ...string) {
	for _, line := range lines {
		c.Send(strings.Fields(line)...)
	}
}

// wantReplies takes a part of each reply.
func wantReplies(t *testing.T, c *talk.Client, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if got := c.Next(); !strings.Contains(got, part) {
			t.Errorf("got %q, want a reply with %q", got, part)
		}
	}
}

// awaitShortInfo also gives the commands that were sent before the time to arrive.
func awaitShortInfo(c *talk.Client) {
	c.Match("INFO", `# Persistence\s+loading:1\s+async_loading:0\s+loading_eta_seconds:1\s*`)
}

func TestHandshakeWaitsWhileDataLoad(t *testing.T) {
	t.Parallel()
	old := startNode(t)
	old.dial(t).Match("ACL SETUSER shop on >own allchannels allkeys +@all", "OK", "SELECT 1", "OK", "SET k v", "OK")
	old.Close()
	n := restartSlowly(t, old.dir)
	workers, subscribers, strangers := n.dialAll(t), n.dialAll(t), n.dialAll(t)
	for i := range workers {
		sendLines(workers[i], "HELLO 3 AUTH shop own", "SELECT 1", "CLIENT SETNAME web", "INFO", "PING")
		sendLines(subscribers[i], "AUTH shop own", "SUBSCRIBE news")
		sendLines(strangers[i], "AUTH shop wrong")
	}
	awaitShortInfo(n.dialAll(t)[0])
	n.finish()
	for _, c := range subscribers {
		wantReplies(t, c, "OK", "subscribe")
	}
	for i, c := range workers {
		wantReplies(t, c, "proto", "OK", "OK", "loading:1", "LOADING")
		c.Match("GET k", "v", "CLIENT INFO", `(?s).* fd=[1-9].* name=web .* user=shop .*`)
		wantReplies(t, strangers[i], "WRONGPASS")
	}
	workers[0].Want("PUBLISH news hello", "(integer) 4")
	for _, c := range subscribers {
		wantReplies(t, c, "hello")
	}
}

// TestNoCommandWithTheFlagGetsLoading relies on the flags, which another test compares with Redis'.
func TestNoCommandWithTheFlagGetsLoading(t *testing.T) {
	t.Parallel()
	const flagsIndex = 2
	old := startNode(t)
	admin := old.dial(t)
	lines := slices.DeleteFunc(allCommandLines(t, admin), func(line []string) bool {
		spec := admin.MustDo(t, "COMMAND", "INFO", line[0]).Elems[0]
		if len(line) > 1 && line[1] != "0" {
			spec = admin.MustDo(t, "COMMAND", "INFO", line[0]+"|"+line[1]).Elems[0]
		}
		return line[0] == "raft" || line[0] == "shutdown" ||
			!slices.ContainsFunc(spec.Elems[flagsIndex].Elems, func(flag wire.Reply) bool { return flag.Text == "loading" })
	})
	old.Close()
	n := restartSlowly(t, old.dir)
	n.dialers = n.dialers[:1]
	var conns []*talk.Client
	for i, line := range lines {
		conns = append(conns, n.dialAll(t)[0])
		conns[i].Send(line...)
	}
	awaitShortInfo(n.dialAll(t)[0])
	n.finish()
	for i, c := range conns {
		c.Deadline(time.Now().Add(talk.Timeout))
		if reply, err := c.Read(); err != nil || strings.HasPrefix(reply.Text, "LOADING") {
			t.Errorf("%v = %q, %v", lines[i], reply.Text, err)
		}
	}
}

// TestWaitingCommandsGetTheNewUsers: the stored users would allow each of these commands.
func TestWaitingCommandsGetTheNewUsers(t *testing.T) {
	t.Parallel()
	old := startNode(t, "--user", "shop", "on", ">own", "allchannels", "+@all")
	old.Close()
	n := restartSlowly(t, old.dir, "--requirepass", "secret", "--user", "shop", "on", ">own", "+ping")
	strangers, shops := n.dialAll(t), n.dialAll(t)
	for i := range strangers {
		sendLines(strangers[i], "CONFIG GET requirepass")
		shops[i].Want("AUTH shop own", "OK")
		sendLines(shops[i], "CONFIG GET requirepass", "SUBSCRIBE news")
	}
	awaitShortInfo(n.dialAll(t)[0])
	n.finish()
	for i, c := range strangers {
		c.Deadline(time.Now().Add(talk.Timeout))
		if reply, err := c.Read(); err == nil && !strings.HasPrefix(reply.Text, "NOAUTH") {
			t.Errorf("without a login, CONFIG GET = %s", talk.Flat(reply))
		}
		wantReplies(t, shops[i], "NOPERM", "NOPERM")
	}
}

func TestCommandOfClientThatHasLeftNeverRuns(t *testing.T) {
	t.Parallel()
	old := startNode(t)
	old.Close()
	n := restartSlowly(t, old.dir)
	for _, c := range n.dialAll(t) {
		sendLines(c, "CONFIG SET maxclients 77")
		c.Close()
	}
	c := n.dialAll(t)[0]
	awaitShortInfo(c)
	n.finish()
	c.Match("CONFIG GET maxclients", "<maxclients [0-9]{3,}>")
}

// TestLoginAtNewMember: the member gets the user only with the group's data.
func TestLoginAtNewMember(t *testing.T) {
	t.Parallel()
	for _, login := range []string{"AUTH shop own", "HELLO 2 AUTH shop own"} {
		t.Run(login, func(t *testing.T) {
			t.Parallel()
			first := startNode(t)
			first.dial(t).Want("ACL SETUSER shop on >own +@all", "OK")
			n, finish := beginJoin(t, "--join", first.addr())
			refused := talk.Dial(t, n.addr())
			refused.Match(login, "LOADING.*", "CONFIG GET dir", "LOADING.*")
			finish()
			wantClosed(t, refused)
		})
	}
}

func TestHandshakeWaitsAtNewMember(t *testing.T) {
	t.Parallel()
	first := startNode(t)
	admin := first.dial(t)
	admin.Match("ACL SETUSER joiner on >secret +raft|hello +raft|add", "OK", "ACL SETUSER shop on >own allchannels +@all", "OK")
	for attempt := 1; ; attempt++ { // a busy machine may exhaust the member's patience
		n, finish := beginJoin(t, "--join", first.addr(), "--masteruser", "joiner", "--masterauth", "secret")
		shop, anonymous := talk.Dial(t, n.addr()), talk.Dial(t, n.addr())
		sendLines(shop, "AUTH shop own", "ACL WHOAMI")
		sendLines(anonymous, "XINFO HELP", "SUBSCRIBE news")
		awaitShortInfo(talk.Dial(t, n.addr()))
		finish()
		got := shop.Next() + " " + anonymous.Next() + " " + anonymous.Next()
		if strings.Contains(got, "LOADING") && attempt < 3 {
			continue
		}
		if !strings.HasPrefix(got, "+ OK") || !strings.Contains(got, "subscribe") {
			t.Fatalf("the replies are %s", got)
		}
		wantReplies(t, shop, "shop")
		admin.Want("PUBLISH news hello", "(integer) 1")
		wantReplies(t, anonymous, "hello")
		return
	}
}
