package cluster

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

const (
	localHeader = "\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00"
	proxyLine   = "PROXY TCP4 192.0.2.1 192.0.2.2 49152 6379\r\n"
	ownLine     = "PROXY TCP4 127.0.0.1 127.0.0.1 {port} 6379\r\n" // as HAProxy's health checks send it
)

// dialWithHeader replaces {port} in the header by the port of the new connection.
func (r *rig) dialWithHeader(port int, header string) net.Conn {
	r.t.Helper()
	conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
	r.must(err)
	r.t.Cleanup(func() { conn.Close() })
	r.must(conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err = io.WriteString(conn, strings.ReplaceAll(header, "{port}", fmt.Sprint(conn.LocalAddr().(*net.TCPAddr).Port)))
	r.must(err)
	return conn
}

func TestEveryPortTakesProxyHeaders(t *testing.T) {
	t.Parallel()
	balancer, sentinel, metrics, etcd := process.MustPort(t), process.MustPort(t), process.MustPort(t), process.MustPort(t)
	r := form(t, 1, strings.Fields(fmt.Sprintf("--balancer-port %d --sentinel-port %d --metrics-port %d --etcd-port %d",
		balancer, sentinel, metrics, etcd))...)
	const ping, probe = "PING\r\nQUIT\r\n", "GET /readyz HTTP/1.0\r\n\r\n"
	for port, request := range map[int]string{r.Nodes[0].Port: ping, balancer: ping, sentinel: ping, metrics: probe, etcd: probe} {
		want := map[string]string{ping: "+PONG\r\n", probe: "HTTP/1.0 200 OK\r\n"}[request]
		for _, header := range []string{"", proxyHeader, localHeader, proxyLine, "PROXY TCP6 ::1 ::1 1 2\r\n", "PROXY UNKNOWN\r\n"} {
			if got, _ := io.ReadAll(r.dialWithHeader(port, header+request)); !strings.HasPrefix(string(got), want) {
				t.Errorf("%q at port %d: %q, want %q", header+request, port, got, want)
			}
		}
		for _, header := range []string{"PROXY UNKNOWN\n", "PROXY TCP4 " + strings.Repeat("1", 100) + "\r\n"} {
			if got, _ := io.ReadAll(r.dialWithHeader(port, header+request)); len(got) > 0 {
				t.Errorf("%q at port %d: %q, want a closed connection", header+request, port, got)
			}
		}
	}
	r.dial(r.Nodes[0]).Contains("PROXY TCP4 192.0.2.1", "unknown command") // an array is a command
}

func TestRoleCheckFailsWithoutLeader(t *testing.T) {
	t.Parallel()
	r := formOneServer(t)
	n, checks := r.Nodes[0], []string{localHeader, ownLine, "PROXY UNKNOWN\r\n"}
	isMaster := func(n *Node, header string) bool {
		return strings.Contains(talk.New(t, r.dialWithHeader(n.Port, header)).Run("INFO replication"), "role:master")
	}
	for _, member := range r.Nodes {
		for _, header := range checks {
			process.Await(t, "a member with a leader passes the check", func() bool { return isMaster(member, header) })
		}
	}
	r.Nodes[1].Kill()
	r.Nodes[2].Kill()
	for _, header := range checks {
		process.Await(t, "a member without a leader fails the check", func() bool { return !isMaster(n, header) })
	}
	for _, header := range []string{proxyHeader, proxyLine} {
		if !isMaster(n, header) {
			t.Errorf("a client with the header %q sees no master", header)
		}
	}
}
