package server

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/redoubt-db/redoubt/clients/early"
	"github.com/redoubt-db/redoubt/test/lib/link"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/simnet"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// beginJoin starts a node that gets no log until finish is called. It returns once the node has
// opened its files and serves clients.
func beginJoin(t *testing.T, options ...string) (n *groupNode, finish func()) {
	raftPort := freePort(t)
	proxy, err := link.Listen(loopbackIP + ":" + raftPort)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(proxy.Close)
	restore := proxy.Cut()
	n = newGroupNode(t)
	var opening sync.WaitGroup
	opening.Go(func() {
		n.open(t, append(options, "--join-as", "learner", "--raft-port", raftPort, "--cluster-announce-bus-port",
			strconv.Itoa(proxy.Port()))...)
	})
	finish = sync.OnceFunc(func() {
		restore()
		opening.Wait()
	})
	t.Cleanup(func() {
		if finish(); n.Server != nil {
			n.Close()
		}
	})
	n.awaitClientPort(t)
	return n, finish
}

// awaitClientPort waits until the node has loaded its data.
func (n *groupNode) awaitClientPort(t *testing.T) {
	t.Helper()
	process.Await(t, "the node serves clients", func() bool {
		c, err := wire.Dial(n.addr(), talk.Timeout)
		if err != nil {
			return false
		}
		defer c.Close()
		reply, _ := c.Do("RESET")
		return reply.Text == "RESET"
	})
}

// allCommandLines returns a line with enough arguments for each command and subcommand.
func allCommandLines(t *testing.T, c *testClient) (lines [][]string) {
	const arityIndex, subcommandsIndex = 1, 9
	var add func(specs []wire.Reply)
	add = func(specs []wire.Reply) {
		for _, spec := range specs {
			if subcommands := spec.Elems[subcommandsIndex].Elems; len(subcommands) > 0 {
				add(subcommands)
				continue
			}
			line := strings.Split(spec.Elems[0].Text, "|")
			arity, _ := strconv.Atoi(strings.TrimPrefix(spec.Elems[arityIndex].Text, "-"))
			lines = append(lines, append(line, slices.Repeat([]string{"0"}, max(0, arity-len(line)))...))
		}
	}
	add(c.MustDo(t, "COMMAND").Elems)
	return lines
}

func TestJoiningNodeAnswersNothingWithoutLogin(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]string{"no users": nil, "users without default": {"--user", "ada", "on", ">own"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first := startNode(t)
			admin := first.dial(t)
			admin.Match("ACL SETUSER joiner on >secret +raft|hello +raft|add", "OK", "CONFIG SET requirepass main", "OK")
			n, finish := beginJoin(t, append(options, "--join", first.addr(), "--masteruser", "joiner", "--masterauth", "secret")...)

			c := talk.Dial(t, n.addr())
			c.Match("CONFIG GET masterauth", "LOADING.*", "AUTH default any", "LOADING.*", "HELLO 2 AUTH default any", "LOADING.*",
				"HELLO 2 SETNAME AUTH", "LOADING.*", "MULTI", "OK", "CONFIG GET masterauth", "LOADING.*", "EXEC", "EXECABORT.*")
			var answered []string
			for _, line := range allCommandLines(t, admin) {
				one := wire.MustDial(t, n.addr())
				reply, _ := one.Do(line...)
				if !strings.HasPrefix(reply.Text, "LOADING") && reply.Text != string(early.LoadingInfo.Text()) {
					answered = append(answered, line[0])
				}
				one.Close()
			}
			slices.Sort(answered)
			if got, want := strings.Join(answered, " "), "discard exec multi quit raft reset select"; got != want {
				t.Errorf("answered without a login: %s; want %s", got, want)
			}
			c.Match("RAFT HELLO report", "LOADING.*", "RAFT HELLO", "<format .* members <> directives <> .* uniform <> .*>")
			if options != nil {
				talk.Dial(t, n.addr()).Match("AUTH ada own", "OK", "INFO", "NOPERM.*")
			}

			finish()
			wantClosed(t, c)
			n.dial(t).Match("CONFIG GET masterauth", "NOAUTH.*", "AUTH main", "OK", "CONFIG GET masterauth", "<masterauth secret>")
		})
	}
}

// TestJoiningNodeWaitsForCertificateUsers: the node itself logs in by its certificate, so it has no
// masterauth.
func TestJoiningNodeWaitsForCertificateUsers(t *testing.T) {
	t.Parallel()
	a, tlsPort := newNamingAuthority(t), freePort(t)
	first := a.start("--tls-cluster", "yes")
	first.dial(t).Match(addShop, "OK", "ACL SETUSER node on +raft|hello +raft|add", "OK", "CONFIG SET requirepass main", "OK")
	n, finish := beginJoin(t, a.options(tlsPort, "--tls-cluster", "yes", "--join", loopbackIP+":"+first.tlsPort)...)
	talk.Dial(t, n.addr()).Match("CONFIG GET dir", "LOADING.*", `AUTH default ""`, "LOADING.*")
	shop, unknown := a.dial(tlsPort, "shop"), a.dial(tlsPort, "unknown")
	shop.Match("CONFIG GET dir", "LOADING.*")
	unknown.Match("CONFIG GET dir", "LOADING.*")
	finish()
	wantClosed(t, shop)
	a.dial(tlsPort, "shop").Match("ACL WHOAMI", "shop")
	a.dial(tlsPort, "unknown").Match("ACL WHOAMI", "NOAUTH.*")
}

// TestCertificateGetsLoadingWhileNodeJoins: NOAUTH would tell the client not to try again.
func TestCertificateGetsLoadingWhileNodeJoins(t *testing.T) {
	t.Parallel()
	a, tlsPort := newNamingAuthority(t), freePort(t)
	first := a.start("--requirepass", "main")
	first.dial(t).Match("AUTH main", "OK", addShop, "OK")
	_, finish := beginJoin(t, a.options(tlsPort, "--join", first.addr(), "--requirepass", "main", "--masterauth", "main")...)
	shop := a.dial(tlsPort, "shop")
	shop.Match("INFO", "(?s).*loading:1.*", "GET shop:a", "LOADING.*")
	finish()
	shop.Match("GET shop:a", "nil")
}

// TestJoinerReplacesLostMember: the member that is asked must see that another node has the
// address, whatever login either of them has.
func TestJoinerReplacesLostMember(t *testing.T) {
	t.Parallel()
	const asJoiner = "--masteruser joiner --masterauth secret"
	for _, first := range []string{"", "--masterauth main", asJoiner} {
		for _, second := range []string{asJoiner, asJoiner + " --requirepass main"} {
			t.Run(first+" and "+second, func(t *testing.T) {
				t.Parallel()
				simnet.Run(t, func(t *testing.T) {
					founder := startNode(t, strings.Fields("--requirepass main "+first)...)
					founder.dial(t).Match("AUTH main", "OK", "ACL SETUSER joiner on >secret +raft|hello +raft|add", "OK", "SET k v", "OK")
					options := strings.Fields(second + " --join-as learner --join " + founder.addr())
					lost := startNode(t, options...)
					lost.Close()
					again := &groupNode{port: lost.port, dir: t.TempDir(), options: options}
					openAll(t, []*groupNode{again})
					defer again.Close()
					again.dial(t).Match("AUTH main", "OK", "GET k", "v")
				})
			})
		}
	}
}
