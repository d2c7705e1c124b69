package cluster

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// incrementers are clients that increment one key, each with several commands in flight.
type incrementers struct {
	acknowledged, unknown atomic.Int64 // unknown counts TIMEOUT replies
	unknownEarly          atomic.Int64 // those that came within a second, which no slow disk explains
	done                  sync.WaitGroup
}

// start returns when the connection has had some replies. It counts until it is closed.
func (l *incrementers) start(t *testing.T, c *wire.Conn, key string) {
	c.MustDo(t, "PING")
	c.Deadline(time.Now().Add(talk.ConnTimeout))
	before := l.acknowledged.Load()
	l.done.Go(func() {
		defer c.Close()
		for range 4 {
			c.Append("INCR", key)
		}
		for {
			_ = c.Flush() // the next read fails too
			waitsSince := time.Now()
			switch r, err := c.Read(); {
			case err != nil:
				return
			case r.Kind == ':':
				l.acknowledged.Add(1)
			case strings.HasPrefix(r.Text, "TIMEOUT"):
				if l.unknown.Add(1); time.Since(waitsSince) < time.Second {
					l.unknownEarly.Add(1)
				}
			}
			c.Append("INCR", key)
		}
	})
	process.Await(t, "the client counts", func() bool { return l.acknowledged.Load() > before+20 })
}

// check fails if an increment was executed without a reply.
func (l *incrementers) check(r *rig, n *Node, key string) {
	r.t.Helper()
	l.done.Wait()
	reply, err := n.Do("INCRBY", key, "0")
	r.must(err)
	if extra := reply.Int - l.acknowledged.Load(); extra < 0 || extra > l.unknown.Load() {
		r.t.Errorf("%s = %d after %d replies and %d timeouts", key, reply.Int, l.acknowledged.Load(), l.unknown.Load())
	}
}

func wantClosed(t *testing.T, c *talk.Client) {
	t.Helper()
	defer c.Close()
	if r, err := c.Read(); !errors.Is(err, io.EOF) {
		t.Errorf("got %s, %v; want the end of the connection", r, err)
	}
}

// sending returns a connection that has sent these commands, and has read all replies but the last.
func sending(t *testing.T, address string, lines ...string) *talk.Client {
	t.Helper()
	c := talk.Dial(t, address)
	for i, line := range lines {
		if c.Send(strings.Fields(line)...); i < len(lines)-1 {
			c.Next()
		}
	}
	return c
}

func TestStopDrainsPlainAndTLS(t *testing.T) {
	t.Parallel()
	r, id, port := form(t, 2), certs.NewAuthority(t).Issue(t, "127.0.0.1"), strconv.Itoa(process.MustPort(t))
	n := r.add()
	r.must(n.Start("--join", r.Nodes[0].Addr(), "--tls-port", port, "--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile,
		"--tls-auth-clients", "no"))
	r.must(r.AwaitVoters(3))
	var load incrementers
	for range 3 {
		secure, err := tls.Dial("tcp", "127.0.0.1:"+port, &tls.Config{RootCAs: id.By.Pool})
		r.must(err)
		load.start(t, wire.New(secure), "n")
		load.start(t, wire.MustDial(t, n.Addr()), "n")
	}
	blocked := sending(t, n.Addr(), "BLPOP l 0")
	r.blockedAt(1)
	r.must(n.Stop(endMax))
	wantClosed(t, blocked)
	load.check(r, r.Nodes[0], "n")
}

func TestRemovedMemberDrains(t *testing.T) {
	t.Parallel()
	r := form(t, 3, "--shutdown-delay", "3600")
	var load incrementers
	load.start(t, wire.MustDial(t, r.Nodes[2].Addr()), "n")
	r.untilContains(r.Nodes[0], "OK", "RAFT", "REMOVE", r.Nodes[2].Addr())
	load.check(r, r.Nodes[0], "n")
}

func TestStopDrainsForwardedCommands(t *testing.T) {
	t.Parallel()
	entry, r := shardOfThree(t)
	popper := sending(t, entry.Addr(), "BLPOP {b}l 0")
	serving := r.blockedAt(1)
	var load incrementers
	load.start(t, wire.MustDial(t, entry.Addr()), "b")
	r.must(serving.Stop(endMax))
	other := r.blockedAt(1)
	r.expect(other, "(integer) 1", "RPUSH", "{b}l", "x")
	popper.Expect("* {b}l x")
	if n := load.unknownEarly.Load(); n > 0 {
		t.Errorf("%d commands were given up within a second", n)
	}

	popper.Send("BLPOP", "{b}l", "0")
	r.blockedAt(1)
	r.must(entry.Stop(endMax))
	wantClosed(t, popper)
	load.check(r, other, "b")
}

func TestShutdownDelay(t *testing.T) {
	t.Parallel()
	port := strconv.Itoa(process.MustPort(t))
	r := form(t, 1, "--shutdown-delay", "3600", "--metrics-port", port)
	n := r.Nodes[0]
	process.Await(t, "startup is over", func() bool { return strings.Contains(n.Srv.Tail(), "Ready to accept") }) // or it exits at once
	r.must(syscall.Kill(n.Srv.Pid, syscall.SIGTERM))
	for path, want := range map[string]int{"/readyz": 503, "/readyz?exclude=quorum": 503, "/livez": 200} {
		process.Await(t, fmt.Sprint(path, " answers ", want), func() bool {
			response, err := http.Get("http://127.0.0.1:" + port + path)
			r.must(err)
			response.Body.Close()
			return response.StatusCode == want
		})
	}
	r.expect(n, "OK", "SET", "a", "1")
	r.untilContains(n, "shutdown_in_milliseconds:3", "INFO", "server")
	wantClosed(t, sending(t, n.Addr(), "SHUTDOWN NOW"))
}

func TestClusterModeTransfersBeforeShutdownDelay(t *testing.T) {
	t.Parallel()
	r := form(t, 2, "--shutdown-delay", "3600", "--cluster-enabled", "yes")
	leader, err := r.Leader()
	r.must(err)
	r.must(syscall.Kill(leader.Srv.Pid, syscall.SIGTERM))
	r.untilContains(leader, "role:slave", "INFO", "replication")
	r.expect(leader, "OK", "SET", "a", "1")
}

func TestNoLeaderTimeout(t *testing.T) {
	t.Parallel()
	r := form(t, 2, "--write-timeout", "3600000")
	n := r.Nodes[0]
	r.expect(n, "OK", "SET", "a", "1")
	subscriber, stale := sending(t, n.Addr(), "SUBSCRIBE c"), sending(t, n.Addr(), "READONLY")
	subscriber.Expect("* subscribe c 1")
	stale.Expect("+ OK")
	r.Nodes[1].Pause()
	var waiting []*talk.Client
	for _, line := range []string{"incr n", "get a", "keys *"} {
		waiting = append(waiting, sending(t, n.Addr(), line))
		r.untilContains(n, "cmd="+strings.Fields(line)[0], "CLIENT", "LIST")
	}
	r.expect(n, "OK", "CONFIG", "SET", "no-leader-timeout", "100")
	for _, c := range waiting {
		if got := c.Next(); !strings.HasPrefix(got, "- NOQUORUM") && !strings.HasPrefix(got, "- TIMEOUT") {
			t.Errorf("a waiting command got %s", got)
		}
		wantClosed(t, c)
	}
	wantClosed(t, subscriber)
	stale.Send("GET", "a")
	stale.Expect("$ 1")
	for _, line := range []string{"SET a 2", "GET a", "SUBSCRIBE c", "WATCH a", "PUBLISH c m"} {
		wantClosed(t, sending(t, n.Addr(), "PING", "INFO", "CONFIG GET port", "RAFT INFO", line))
	}
	r.Nodes[1].Resume()
	r.untilContains(n, "OK", "SET", "b", "1")
	r.untilContains(n, "1", "GET", "a")
}

// TestClientsLearnOfNewLeader covers clients of Sentinel, and StackExchange.Redis.
func TestClientsLearnOfNewLeader(t *testing.T) {
	t.Parallel()
	r, sentinels := newRig(t, "--election-timeout", "5000"), []string{} // so that only the test changes the leader
	for i := range 2 {
		port := strconv.Itoa(process.MustPort(t))
		n := r.add()
		r.must(n.Start([]string{"--sentinel-port", port, "--join", r.Nodes[0].Addr()}[:2+2*i]...))
		sentinels = append(sentinels, net.JoinHostPort(n.Host, port))
	}
	r.must(r.AwaitVoters(2))
	old, next := r.Nodes[0], r.Nodes[1]
	sees := func(n *Node, library, role string) *talk.Client {
		t.Helper()
		c := sending(t, n.Addr(), "CLIENT SETINFO lib-name "+library, "INFO replication")
		if got := c.Next(); !strings.Contains(got, "role:"+role) {
			t.Errorf("%s at %s got %s, want the role %s", library, n.Name, got, role)
		}
		return c
	}
	events := sending(t, sentinels[1], "SENTINEL MASTERS", "SUBSCRIBE +switch-master")
	events.Next()
	atOld, atNext, other := sees(old, "SE.Redis", "master"), sees(next, "SE.Redis", "slave"), sees(old, "other", "master")
	r.untilContains(old, "OK", "RAFT", "TRANSFER", next.Addr())
	events.Expect(fmt.Sprintf("* message +switch-master mymaster 127.0.0.1 %d 127.0.0.1 %d", old.Port, next.Port))
	wantClosed(t, atOld)
	wantClosed(t, atNext)
	other.MustDo(t, "CONFIG", "SET", "replica-read-only", "no")
	sees(old, "SE.Redis", "master")
	sees(old, "other", "slave")

	c := wire.MustDial(t, sentinels[0])
	process.Await(t, "the other port is listed", func() bool {
		list := c.MustDo(t, "SENTINEL", "SENTINELS", "mymaster").Elems
		return len(list) == 1 && "127.0.0.1:"+list[0].Fields()["port"] == sentinels[1]
	})
}

// TestHandOverDoublesNoWrite: one client drops its connection at +switch-master, and another stays.
func TestHandOverDoublesNoWrite(t *testing.T) {
	t.Parallel()
	r, ports := newRig(t, "--election-timeout", "5000"), map[*Node]string{}
	for i := range 3 {
		n := r.add()
		ports[n] = strconv.Itoa(process.MustPort(t))
		r.must(n.Start([]string{"--sentinel-port", ports[n], "--join", r.Nodes[0].Addr()}[:2+2*min(i, 1)]...))
	}
	r.must(r.AwaitVoters(3))
	a, b := r.Nodes[0], r.Nodes[1]
	for _, step := range []struct {
		leader, asked *Node
		line          string
	}{
		{a, b, "RAFT TRANSFER " + b.Addr()},
		{b, b, fmt.Sprint("FAILOVER TO 127.0.0.1 ", a.Port)},
		{a, a, "RAFT REMOVE " + a.Addr()},
	} {
		events, leaves, stays := wire.MustDial(t, "127.0.0.1:"+ports[b]), wire.MustDial(t, step.leader.Addr()), wire.MustDial(t, b.Addr())
		events.MustDo(t, "SUBSCRIBE", "+switch-master")
		var load incrementers
		load.start(t, leaves, step.line)
		operator := sending(t, step.asked.Addr(), step.line)
		_, err := events.Read()
		r.must(err)
		leaves.Close()
		stays.MustDo(t, "INCR", "other")
		operator.Expect("+ OK")
		_, _ = step.leader.Do("INCR", "other") // follows whatever it still executes, unless it was removed
		load.check(r, b, step.line)
	}
}
