package clients

import (
	"crypto/tls"
	"fmt"
	"net"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/replyqueue"
	"github.com/redoubt-db/redoubt/clients/internal/sockets"
	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// busyNode is a node whose budget a test can use up, with clients of one kind.
type busyNode struct {
	*testNode
	t       *testing.T
	connect func() (net.Conn, error)
	admin   *testClient
}

type halfCloser interface{ CloseWrite() error }

func forEachTransport(t *testing.T, options string, test func(*testing.T, *busyNode)) {
	for _, kind := range transports {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			test(t, startBusyNode(t, kind, options))
		})
	}
}

var transports = []string{"tcp", "tls", "unix"}

func startBusyNode(t *testing.T, kind, options string) *busyNode {
	authority, port, path := certs.NewAuthority(t), strconv.Itoa(process.MustPort(t)), filepath.Join(t.TempDir(), "s")
	id := authority.Issue(t, "127.0.0.1")
	n := &busyNode{t: t, testNode: startNode(t, append(strings.Fields(options), "--io-threads", "2", "--unixsocket", path,
		"--tls-port", port, "--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile, "--tls-auth-clients", "no")...)}
	n.admin, n.connect = n.dial(t), map[string]func() (net.Conn, error){
		"tcp":  func() (net.Conn, error) { return net.Dial("tcp", n.addr) },
		"unix": func() (net.Conn, error) { return net.Dial("unix", path) },
		"tls": func() (net.Conn, error) {
			return tls.Dial("tcp", "127.0.0.1:"+port, &tls.Config{RootCAs: authority.Pool})
		},
	}[kind]
	return n
}

func (n *busyNode) open() (*talk.Client, net.Conn) {
	conn, err := n.connect()
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { conn.Close() })
	return talk.New(n.t, conn), conn
}

// wait sends a pipeline on a new connection, and returns when that waits to be admitted.
func (n *busyNode) wait(commands ...string) (*talk.Client, net.Conn) {
	n.t.Helper()
	c, conn := n.open()
	if len(strings.Join(commands, "")) > waitingInputMax {
		c.Want("PING", "PONG") // during a handshake it could be read whole, and MULTI would queue it
	}
	waiting := n.admission.waiting.Len()
	sender := talk.New(n.t, conn) // with a buffer of its own, since a long pipeline is sent in the background
	for _, command := range commands {
		sender.Append(strings.Fields(command)...)
	}
	go sender.Flush()
	process.Await(n.t, "the client waits", func() bool { return n.admission.waiting.Len() > waiting })
	return c, conn
}

// awaitStay returns when the node has noticed that so many clients wait for their replies.
func (n *busyNode) awaitStay(count int) {
	n.t.Helper()
	process.Await(n.t, "the clients have stayed", func() bool {
		stayed := make(chan bool, n.clients.Len())
		n.onLoops(talk.Timeout, func(l *loop) {
			for _, s := range l.sessionsByID {
				if s.admission.hasStayed && time.Duration(n.mono()-s.admission.sinceNanos) > longWait {
					stayed <- true
				}
			}
		})
		return len(stayed) == count
	})
}

func TestWaitingWritersAreServedInOrder(t *testing.T) {
	forEachTransport(t, "", func(t *testing.T, n *busyNode) {
		release, long := n.saturate(), strings.Repeat("x", 3<<20)
		a, _ := n.wait("RPUSH order a1", "LLEN order", "RPUSH order a2")
		b, _ := n.wait("MULTI", "RPUSH order b", "EXEC")
		c, _ := n.wait("SET long "+long, "STRLEN long")
		if used := n.admin.Field("memory", "mem_clients_normal"); used > 1<<20 {
			t.Errorf("the waiting clients take %d bytes", used)
		}
		n.admin.Want("EXISTS order long", "(integer) 0")
		n.admin.Contains("INFO clients", "clients_waiting_to_write:3")
		release()
		a.Match("", "1", "", "1", "", "2")
		b.Match("", "OK", "", "QUEUED", "", "<3>")
		c.Match("", "OK", "", strconv.Itoa(len(long)))
		process.Await(t, "the budget is free", func() bool { return n.admin.Field("clients", "write_budget_used") == 0 })
	})
}

func TestWaitingWritersKeepOrderAcrossLoops(t *testing.T) {
	forEachTransport(t, "", func(t *testing.T, n *busyNode) {
		release := n.saturate()
		var writers []*talk.Client
		for range 40 {
			c, _ := n.wait("INCR turn")
			writers = append(writers, c)
		}
		release()
		for i, c := range writers {
			c.Expect(fmt.Sprint(": ", i+1))
		}
	})
}

func TestOnlyAbandonedWritesAreDropped(t *testing.T) {
	for _, after := range []string{"0", "250"} {
		t.Run(after, func(t *testing.T) {
			t.Parallel()
			forEachTransport(t, "--write-timeout 600000 --drop-abandoned-after "+after, func(t *testing.T, n *busyNode) {
				release := n.saturate()
				waits, _ := n.wait("SET waits 1")
				_, small := n.wait("SET abandoned 1", "MULTI", "SET abandoned 2", "EXEC")
				_, large := n.wait("SET abandoned 1", "SET abandoned "+strings.Repeat("x", 100_000))
				_, muted := n.wait("CLIENT REPLY OFF", "SET muted 1")
				n.awaitStay(4)
				for _, conn := range []net.Conn{small, large, muted} {
					conn.Close()
				}
				halfClosed, conn := n.open()
				halfClosed.Send("SET", "half-closed", "1")
				_ = conn.(halfCloser).CloseWrite()
				closed, conn := n.open()
				closed.Append("SELECT", "0") // its reply makes the client's kernel reset the connection
				closed.Send("SET", "closed", "1")
				conn.Close()
				process.Await(t, "both have arrived", func() bool { return n.stats.TotalConnections.Load() == 7 })
				process.Await(t, "the overload shows", func() bool { return n.admin.Field("clients", "overloaded") == 1 })
				n.admin.Contains("LATENCY DOCTOR", "overloaded")
				release()
				waits.Expect("+ OK")
				halfClosed.Expect("+ OK")
				process.Await(t, "only two clients are left", func() bool { return n.clients.Len() == 2 })
				for _, key := range []string{"waits", "muted", "half-closed", "closed"} { // a write may outlast its connection
					process.Await(t, key+" is written", func() bool { return n.admin.Ask(t, "EXISTS", key).Int == 1 })
				}
				want := map[string]string{"0": "1 0", "250": "0 2"}[after]
				got := fmt.Sprint(n.admin.Ask(t, "EXISTS", "abandoned").Int, n.admin.Field("stats", "abandoned_pipelines"))
				if got != want {
					t.Errorf("the abandoned key and the dropped pipelines count %s, want %s", got, want)
				}
			})
		})
	}
}

func TestWaitingWritesObeyWriteTimeout(t *testing.T) {
	forEachTransport(t, "", func(t *testing.T, n *busyNode) {
		n.admin.Want("CONFIG SET write-timeout 300", "OK")
		release := n.saturate()
		c, _ := n.wait("SET k 1", "GET k", "MULTI", "SET k 2", "EXEC")
		c.Match("", ".*NOQUORUM.*", "", ".*nil.*", "", "OK", "", "QUEUED", "", ".*NOQUORUM.*")
		release()
		c.Want("CONFIG SET write-timeout 60000", "OK")
		c.Want("INCR k", "(integer) 1")
	})
}

// TestBulkLoadYields: in a full cache, a write waits for one quantum of a long pipeline.
func TestBulkLoadYields(t *testing.T) {
	forEachTransport(t, "--maxmemory 8mb --maxmemory-policy volatile-lru", func(t *testing.T, n *busyNode) {
		const count, size = 300, 50_000
		var load []string
		for i := range count {
			load = append(load, fmt.Sprintf("SET k%d %s EX 999", i, strings.Repeat("x", size)), "INCR loaded")
		}
		release := n.saturate()
		bulk, _ := n.wait(load...)
		other, _ := n.wait("INCRBY loaded 0")
		release()
		if r, err := other.Read(); err != nil || r.Int == 0 || r.Int > quantumBytes/size+1 {
			t.Errorf("%s writes of the load came first; %v", r, err)
		}
		for i := range count {
			bulk.Expect("+ OK", fmt.Sprint(": ", i+1))
		}
	})
}

func TestReadersShareOneValue(t *testing.T) {
	const readers, size = 80, 6 << 20
	const growthMax = 12 * size // a node needs about 6 copies; without sharing, each reader adds what its socket has not taken
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	value := strings.Repeat("v", size)
	for _, kind := range transports { // one at a time, since all nodes share the heap
		t.Run(kind, func(t *testing.T) {
			n := startBusyNode(t, kind, "")
			before := heap()
			n.admin.Ask(t, "SET", "k", value)
			var all []*talk.Client
			for i := range readers {
				c, _ := n.open()
				if all = append(all, c); i%2 == 0 {
					c.Send("GET", "k")
				} else {
					c.Ask(t, "SUBSCRIBE", "c")
				}
			}
			n.admin.Ask(t, "PUBLISH", "c", value)
			process.Await(t, "all replies are built", func() bool { return n.stats.OutputBytes.Load() > readers*size })
			process.Eventually(t, func() error { // a collection counts what the node allocates meanwhile
				if more := heap() - before; more > growthMax {
					return fmt.Errorf("the heap has grown by %d MB", more>>20)
				}
				return nil
			})
			for _, c := range all[:4] {
				if r, err := c.Read(); err != nil || r.Text != value && r.Elems[2].Text != value {
					t.Fatalf("the value has not arrived: %v", err)
				}
			}
		})
	}
}

func TestIdleConnectionsKeepNoBuffers(t *testing.T) {
	forEachTransport(t, "", func(t *testing.T, n *busyNode) {
		c, _ := n.open()
		id := c.Ask(t, "CLIENT", "ID").Int
		c.Ask(t, "ECHO", strings.Repeat("x", 60_000))
		s, want := n.clients.Find(uint64(id)), int64(sessionBytes+2*replyqueue.KeepMax)
		if s.info.kind == sockets.TLS {
			want += 48 << 10
		}
		process.Await(t, "the buffers are freed", func() bool { return s.info.MemoryBytes.Load() <= want })
		if s.info.kind == sockets.TLS && s.info.MemoryBytes.Load() < 16<<10 {
			t.Error("the buffers of TLS are not counted")
		}
	})
}

func TestMembersGetBeyondMaxClients(t *testing.T) {
	forEachTransport(t, "", func(t *testing.T, n *busyNode) {
		member, _ := n.open()
		member.Ask(t, "RAFT", "HELLO")
		n.admin.Want("CONFIG SET maxclients 2", "OK")
		client, _ := n.open()
		client.Contains("PING", "max number of clients")
		for range sockets.ReservedConnsMax {
			c, _ := n.open()
			if r := c.Ask(t, "RAFT", "HELLO"); r.Err() != nil {
				t.Fatal(r)
			}
		}
		if conn, err := n.connect(); err == nil { // TLS fails in the handshake
			if r, err := talk.New(t, conn).Do("RAFT", "HELLO"); err == nil {
				t.Errorf("the reserve has no limit: %d clients, and %.30s", n.clients.Len(), r)
			}
		}
	})
}
