package thaw

import (
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

const freezeTime = 700 * time.Millisecond

var program string

func TestMain(m *testing.M) { os.Exit(process.BuildAndRun(m, &program)) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// member is a node with every kind of port.
type member struct {
	*cluster.Node
	tlsAddress, socket string
}

func addMember(t *testing.T, r *cluster.Rig, args ...string) member {
	n, err := r.Add()
	must(t, err)
	authority := certs.NewAuthority(t)
	id := authority.Issue(t, "127.0.0.1")
	tlsPort := strconv.Itoa(process.MustPort(t))
	m := member{Node: n, tlsAddress: "127.0.0.1:" + tlsPort, socket: filepath.Join(t.TempDir(), "s")}
	n.Args = append(args, "--unixsocket", m.socket, "--tls-port", tlsPort, "--tls-auth-clients", "no",
		"--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile, "--tls-ca-cert-file", authority.File)
	n.MustStart(t)
	return m
}

// client is a connection that can end in several ways.
type client struct {
	*talk.Client
	socket, outer net.Conn
}

// connect returns once the member has accepted the connection, unless the way is "backlog".
func (m member) connect(t *testing.T, way string) client {
	network, address := "tcp", m.Addr()
	switch way {
	case "unix":
		network, address = "unix", m.socket
	case "TLS":
		address = m.tlsAddress
	}
	socket, err := net.Dial(network, address)
	must(t, err)
	t.Cleanup(func() { socket.Close() })
	c := client{socket: socket, outer: socket}
	if way == "TLS" {
		c.outer = tls.Client(socket, &tls.Config{InsecureSkipVerify: true})
	}
	c.Client = talk.New(t, c.outer)
	if way != "backlog" {
		c.Want("PING", "PONG")
	}
	return c
}

// send gives the kernel as much as it takes.
func (c client) send(pipeline string) {
	for line := range strings.SplitSeq(pipeline, "; ") {
		c.Append(strings.Fields(line)...)
	}
	_ = c.socket.SetWriteDeadline(time.Now().Add(time.Second))
	_ = c.Flush() // a client with a long request gives up in the middle
}

func (c client) end(how string) {
	switch how {
	case "reset":
		_ = c.socket.(*net.TCPConn).SetLinger(0)
		c.socket.Close()
	case "close":
		c.outer.Close()
	}
}

func outlastFreeze() { time.Sleep(freezeTime) }

func freeze(n *cluster.Node, meanwhile func()) {
	n.Pause()
	meanwhile()
	outlastFreeze()
	n.Resume()
}

// awaitIdle returns when a member has applied a write, and so all that it had staged before.
func awaitIdle(t *testing.T, n *cluster.Node, name string) {
	c := talk.Dial(t, n.Addr())
	defer c.Close()
	c.Want("SET "+name+" 1", "OK")
}

// Each key has the value 1 before the freeze.
var pipelines = []string{
	"SET KEY 5",
	"GET KEY; SET KEY 5",
	"MULTI; INCR KEY; EXEC",
	"DEL KEY",
	"HELLO 2 AUTH default any; DEL KEY",
	"CLIENT REPLY OFF; INCR KEY",
	"SELECT 1; SELECT 0; APPEND KEY 0",
	"EVAL return(redis.call('INCR',KEYS[1])) 1 KEY",
	"SET KEY " + strings.Repeat("5", 300_000),
}

func TestEndedConnectionsRunNothing(t *testing.T) {
	t.Parallel()
	r := cluster.MustForm(t, program, 1)
	leader := r.Nodes[0]
	voter := addMember(t, r, "--join", leader.Addr())
	addMember(t, r, "--join", leader.Addr())
	must(t, r.AwaitVoters(3))
	local := addMember(t, r, "--join", leader.Addr(), "--join-as", "local")
	admin := talk.Dial(t, leader.Addr())
	for _, c := range []struct {
		name, maxmemory, policy string
		victim                  member
		// The values afterward of a key without a TTL, and of one with a TTL.
		want, wantWithTTL string
	}{
		{"store", "0", "noeviction", voter, "1", "1"},
		{"local member", "0", "noeviction", local, "1", "1"},
		{"cache", "100mb", "allkeys-lru", voter, "", ""},
		{"volatile cache", "100mb", "volatile-lru", voter, "1", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			admin.Want("CONFIG SET maxmemory "+c.maxmemory+" maxmemory-policy "+c.policy, "OK")
			awaitIdle(t, c.victim.Node, "before")
			checkEndedConnections(t, admin, c.victim, c.want, c.wantWithTTL)
		})
	}
}

func checkEndedConnections(t *testing.T, admin *talk.Client, victim member, want, wantWithTTL string) {
	wantByKey := map[string]string{}
	var leave []func()
	for _, way := range []string{"TCP close", "TCP reset", "TLS close", "unix close", "backlog close"} {
		for i, pipeline := range pipelines {
			way, end, _ := strings.Cut(way, " ")
			isLong := len(pipeline) > 1000
			if isLong && (end == "reset" || way == "unix") { // the request never arrives whole
				continue
			}
			key := fmt.Sprint(way, "-", end, "-", i)
			wantByKey[key] = want
			admin.Want("SET "+key+" 1", "OK")
			if i%2 == 1 {
				wantByKey[key] = wantWithTTL
				admin.Want("EXPIRE "+key+" 1000", "(integer) 1")
			}
			var c client
			if way != "backlog" {
				c = victim.connect(t, way)
			}
			leave = append(leave, func() {
				if way == "backlog" {
					c = victim.connect(t, way)
				}
				c.send(strings.ReplaceAll(pipeline, "KEY", key))
				c.end(end)
			})
		}
	}
	// These keys stay as they are in a cache too.
	admin.Want("MSET unfinished 1 source 1 open 1 foreign 1", "OK")
	admin.Want("SET lock 1 EX 1000", "OK")
	admin.Want("SET prefix:1 1", "OK")
	admin.Match("DEL jobs", "[01]", "RPUSH jobs 1 2", "2", "EXPIRE jobs 1000", "1")
	maps.Copy(wantByKey, map[string]string{"unfinished": "1", "source": "1", "foreign": "1", "lock": "1", "open": "2", "prefix:1": want})
	// This user may store one key, but not delete it.
	admin.Want("ACL SETUSER web on >secret ~page +set +ping", "OK")
	admin.Want("SET page 1 EX 1000", "OK")
	wantByKey["page"] = wantWithTTL
	awaitIdle(t, victim.Node, "users")
	restricted := victim.connect(t, "TCP")
	restricted.Want("AUTH web secret", "OK")
	restricted.Want("SET page 1 EX 1000", "OK")
	bystander, open := victim.connect(t, "TCP"), victim.connect(t, "TLS")
	freeze(victim.Node, func() {
		for _, f := range leave {
			f()
		}
		restricted.send("SET page 5 EX 1000; SET foreign 5")
		restricted.end("close")
		bystander.send("BITOP NOT target source; SET lock 5 NX EX 9; LPOP jobs; DELPREFIX prefix:; FLUSHDB; MULTI; DEL unfinished")
		bystander.end("close")
		open.send("INCR open")
	})
	open.Expect(": 2")
	awaitIdle(t, victim.Node, "after")
	for key, want := range wantByKey {
		process.Eventually(t, func() error {
			got := admin.Ask(t, "GET", key).Text
			if got != want && got != "1" {
				t.Fatalf("%s is %.10q, want %q", key, got, want)
			}
			if got != want {
				return fmt.Errorf("%s is not evicted", key)
			}
			return nil
		})
	}
	admin.Want("LLEN jobs", "(integer) 2")
}

// The worker's commands are in the socket of the frozen member, or have begun to wait before. With
// a second shard, they wait there.
func TestWorkersThatHaveGoneTakeNoJobs(t *testing.T) {
	t.Parallel()
	r := cluster.MustRig(t, program)
	first := addMember(t, r)
	victim := addMember(t, r, "--join", first.Addr())
	addMember(t, r, "--join", first.Addr())
	must(t, r.AwaitVoters(3))
	admin := talk.Dial(t, first.Addr())
	shard := cluster.MustForm(t, program, 1).Nodes[0]
	admin.Want("RAFT SHARD ADD "+shard.Addr(), "OK")
	admin.Want("RAFT SHARD MOVE 3300 "+shard.Addr(), "OK") // the slot of b
	must(t, victim.AwaitShards(2))
	admin.Want("CONFIG SET maxmemory 100mb maxmemory-policy allkeys-lru", "OK")
	admin.Want("SET {b}page old", "OK")

	queues := []string{"a", "b"}
	var waiting, asking []client
	for _, queue := range queues {
		waiting = append(waiting, victim.connect(t, "TCP"))
		asking = append(asking, victim.connect(t, "TCP"))
		waiting[len(waiting)-1].send("BRPOP " + queue + " 0")
	}
	writer, staying := victim.connect(t, "TCP"), victim.connect(t, "TCP")
	staying.send("BRPOP {b}staying 0")
	atVictim, atShard := talk.Dial(t, victim.Addr()), talk.Dial(t, shard.Addr())
	blocked := func() int64 {
		return atVictim.Field("clients", "blocked_clients") + atShard.Field("clients", "blocked_clients")
	}
	process.Await(t, "the workers wait", func() bool { return blocked() == 3 })
	freeze(victim.Node, func() {
		outlastFreeze()
		for i, queue := range queues {
			asking[i].send("BRPOP " + queue + " 0")
			asking[i].end("reset")
			waiting[i].end("reset")
			admin.Want("LPUSH "+queue+" 1 2 3", "(integer) 3")
		}
		admin.Want("LPUSH {b}staying job", "(integer) 1")
		writer.send("SET {b}page new")
		writer.end("reset")
	})
	staying.Expect("* {b}staying job")
	process.Await(t, "no worker waits", func() bool { return blocked() == 0 })
	awaitIdle(t, victim.Node, "{a}after")
	for _, queue := range queues {
		admin.Want("LLEN "+queue, "(integer) 3")
	}
	process.Await(t, "the other shard has evicted the page", func() bool { return admin.Ask(t, "GET", "{b}page").Nil })

	// A frozen shard drops the part of a client that has given up at another one.
	admin.Want("CONFIG SET maxmemory 0", "OK")
	writer = victim.connect(t, "TCP")
	writer.Want("SET b 1", "OK")
	process.Await(t, "the shard is a store", func() bool { return atShard.Field("memory", "maxmemory") == 0 })
	writer.Want("SET b 1", "OK")
	freeze(shard, func() {
		writer.send("INCR b")
		outlastFreeze()
		writer.end("reset")
	})
	awaitIdle(t, shard, "{b}after")
	admin.Want("GET b", `"1"`)
}

func TestEndedCallOfEtcdRunsNothing(t *testing.T) {
	t.Parallel()
	r := cluster.MustForm(t, program, 1)
	victim, err := r.Add()
	must(t, err)
	port := strconv.Itoa(process.MustPort(t))
	must(t, victim.Start("--join", r.Nodes[0].Addr(), "--join-as", "learner", "--etcd-port", port))
	put := func(key string) net.Conn {
		conn, err := net.Dial("tcp", "127.0.0.1:"+port)
		must(t, err)
		t.Cleanup(func() { conn.Close() })
		body := `{"key":"` + key + `","value":"MQ=="}`
		fmt.Fprintf(conn, "POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		return conn
	}
	awaitReply := func(conn net.Conn) {
		_, err := conn.Read(make([]byte, 1))
		must(t, err)
	}
	awaitReply(put("Yw==")) // c
	var open net.Conn
	freeze(victim, func() {
		put("YQ==").Close() // a
		open = put("Yg==")  // b
	})
	awaitReply(open)
	awaitIdle(t, victim, "after")
	talk.Dial(t, victim.Addr()).Match("MGET a b c", "<nil 1 1>")
}

// A member's loop has not seen the end of these connections when it stages their pops.
func TestNoPopForAnEndedConnection(t *testing.T) {
	t.Parallel()
	m := addMember(t, cluster.MustRig(t, program))
	admin := talk.Dial(t, m.Addr())
	admin.Want("RPUSH jobs 1 2 3", "(integer) 3")
	var workers []client
	for _, way := range []string{"TCP", "TLS", "unix"} {
		workers = append(workers, m.connect(t, way))
	}
	m.Pause() // a single node has no standstills, so its other writes run
	for _, c := range workers {
		c.send("INCR sent; BLPOP jobs 0; BLPOP jobs 0")
		c.end("close")
	}
	outlastFreeze()
	m.Resume()
	process.Await(t, "the sessions have ended", func() bool { return admin.Field("clients", "connected_clients") == 1 })
	admin.Want("GET sent", `"3"`)
	admin.Want("LLEN jobs", "(integer) 3")
}
