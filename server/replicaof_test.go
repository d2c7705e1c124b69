package server

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/fromredis/redisdir"
	"github.com/redoubt-db/redoubt/rdb"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// primary is a fake Redis server, as its replicas see it.
type primary struct {
	t *testing.T
	net.Listener
}

func newPrimary(t *testing.T) *primary {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return &primary{t, l}
}

// replicaConn is the connection of a replica that has sent PSYNC.
type replicaConn struct {
	t *testing.T
	net.Conn
	in *bufio.Reader
}

// expect accepts the next replica, which must send this PSYNC.
func (p *primary) expect(psync string) *replicaConn {
	p.t.Helper()
	conn, err := p.Accept()
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(talk.ConnTimeout))
	r := &replicaConn{p.t, conn, bufio.NewReader(conn)}
	for {
		switch said := r.receive(); {
		case strings.HasPrefix(said, "PSYNC"):
			if said != psync {
				p.t.Fatalf("%s, want %s", said, psync)
			}
			return r
		case strings.HasPrefix(said, "INFO"): // the connection that polls the offset
			r.send("-NOPERM\r\n")
			return p.expect(psync)
		case said == "PING":
			r.send("+PONG\r\n")
		default:
			r.send("+OK\r\n")
		}
	}
}

func (r *replicaConn) send(text string) {
	r.t.Helper()
	if _, err := r.Write([]byte(text)); err != nil {
		r.t.Fatal(err)
	}
}

func (r *replicaConn) receive() string {
	r.t.Helper()
	for {
		if b, err := r.in.Peek(1); err == nil && b[0] == '\n' { // a keepalive
			r.in.Discard(1)
			continue
		}
		args, err := redisdir.ReadCommand(r.in)
		if err != nil {
			r.t.Fatal(err)
		}
		return string(bytes.Join(args, []byte(" ")))
	}
}

// dump is an RDB file with some strings.
func dump(t *testing.T, pairs ...string) string {
	t.Helper()
	var b bytes.Buffer
	w := rdb.NewWriter(&b, rdb.Version)
	w.Database(0, len(pairs)/2, 0)
	for i := 0; i < len(pairs); i += 2 {
		if err := w.Key(rdb.Key{Name: []byte(pairs[i]), Value: &rdb.Value{Type: rdb.String, String: []byte(pairs[i+1])}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// TestFollow covers the events of a replication link: a full copy, a lost connection, a failover of
// the primary, an offset that is no longer available, an incomplete copy, and an unknown command.
func TestFollow(t *testing.T) {
	t.Parallel()
	p := newPrimary(t)
	host, port, _ := net.SplitHostPort(p.Addr().String())
	c := startNode(t).dial(t)
	c.Want("REPLICAOF "+host+" "+port, "OK")
	first, second, third := strings.Repeat("a", 40), strings.Repeat("b", 40), strings.Repeat("c", 40)
	is := func(line, want string) {
		t.Helper()
		process.Await(t, line+" = "+want, func() bool { return strings.Contains(c.Run(line), want) })
	}

	r := p.expect("PSYNC ? -1")
	mark, changes := strings.Repeat("m", 40), aof("SELECT 0", "INCR n", "MULTI", "INCR n", "RPUSH l x", "EXEC")
	r.send("+FULLRESYNC " + first + " 1000\r\n\n$EOF:" + mark + "\r\n" + dump(t, "n", "5") + mark + changes)
	is("GET n", `"7"`)
	c.Want("SET n 1", "(error) READONLY You can't write against a read only replica.")
	c.Want("BLPOP l 0", "(error) READONLY You can't write against a read only replica.")
	c.Contains("INFO replication", "role:slave", "master_link_status:up", "slave_repl_offset:"+fmt.Sprint(1000+len(changes)))
	r.Close()

	r = p.expect(fmt.Sprintf("PSYNC %s %d", first, 1000+len(changes)+1))
	r.send("+CONTINUE " + second + "\r\n" + aof("INCR n", "REPLCONF GETACK *"))
	changes += aof("INCR n", "REPLCONF GETACK *")
	for want := fmt.Sprintf("REPLCONF ACK %d", 1000+len(changes)); r.receive() != want; {
	}
	c.Want("GET n", `"8"`)
	r.Close()

	r = p.expect(fmt.Sprintf("PSYNC %s %d", second, 1000+len(changes)+1))
	other, copyBegan := dump(t, "m", "1", "o", "2"), time.Now()
	r.send(fmt.Sprintf("+FULLRESYNC %s 5\r\n$%d\r\n%s", third, len(other), other[:len(other)-12]))
	is("GET n", "LOADING")
	// After five seconds without progress, which a busy machine may take, this cancels the copy.
	if reply := c.Run("REPLICAOF NO ONE"); reply == "OK" && time.Since(copyBegan) >= 5*time.Second {
		c.Want("REPLICAOF "+host+" "+port, "OK")
	} else if !strings.Contains(reply, "LOADING") {
		t.Fatalf("REPLICAOF NO ONE = %s after %v of a copy", reply, time.Since(copyBegan))
	}
	r.Close()

	r = p.expect("PSYNC ? -1")
	r.send(fmt.Sprintf("+FULLRESYNC %s 5\r\n$%d\r\n%s", third, len(other), other) + aof("SELECT 0", "PFCOUNT m", "INCR m",
		"JSON.SET m $ 1", "INCR m"))
	is("INFO replication", `JSON.SET`)
	c.Want("MGET n m o", "1) (nil)\n2) \"2\"\n3) \"2\"")
	c.Contains("INFO replication", "master_link_status:down")
	c.Want("REPLICAOF NO ONE", "OK")
	c.Want("INCR m", "(integer) 3")
	c.Contains("ROLE", "master")
}

// TestReplicaOfInConfiguration: a new group replicates from its source before it accepts any write.
func TestReplicaOfInConfiguration(t *testing.T) {
	t.Parallel()
	p := newPrimary(t)
	host, port, _ := net.SplitHostPort(p.Addr().String())
	dir := t.TempDir()
	n := startNode(t, "--dir", dir, "--replicaof", host, port)
	c := n.dial(t)
	c.Send("SET", "k", "v")
	c.Expect("- READONLY You can't write against a read only replica.")
	p.expect("PSYNC ? -1").send("-LOADING wait\r\n")
	c.Send("REPLICAOF", "NO", "ONE")
	c.Expect("+ OK")
	c.Send("SET", "k", "v")
	c.Expect("+ OK")
}

func TestCommandRightAfterStartupOverridesReplicaOf(t *testing.T) {
	t.Parallel()
	host, port, _ := net.SplitHostPort(newPrimary(t).Addr().String())
	c := startNode(t, "--replicaof", host, port).dial(t)
	c.Match("SLAVEOF NO ONE", "OK", "BLPOP pause 0.3", "nil", "SET k v", "OK", "ROLE", "<master .*")
}

func TestPromotionRightAfterStartupOutlastsRestart(t *testing.T) {
	t.Parallel()
	line, n := []string{"--replicaof", loopbackIP, freePort(t)}, newGroupNode(t)
	n.open(t, line...)
	n.dial(t).Want("REPLICAOF NO ONE", "OK")
	n.Close()
	n.open(t, line...)
	defer n.Close()
	n.dial(t).Want("SET k v", "OK")
}

func TestRestartAppliesEditsOfReplicaOf(t *testing.T) {
	t.Parallel()
	host, port, _ := net.SplitHostPort(newPrimary(t).Addr().String())
	line, n := []string{"--replicaof", host, port}, newGroupNode(t)
	restart := func(wantWrite string, options ...string) {
		t.Helper()
		if n.open(t, options...); n.Server == nil {
			t.FailNow()
		}
		defer n.Close()
		n.dial(t).Contains("DEL k", wantWrite)
	}
	restart("0")
	restart("READONLY", line...)
	restart("READONLY", line...)
	restart("0")
	n.open(t)
	n.do(t, "SET k v")
	n.Close()
	for range 2 {
		if err := n.openAs(t, sm.NewestSemantics, line...); !strings.Contains(fmt.Sprint(err), "replicaof "+host) {
			t.Fatalf("a start that would replace the data: %v", err)
		}
	}
	restart("1")
}
