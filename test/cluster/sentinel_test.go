package cluster

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// forward listens on a port of its own and passes every connection on, as the mapped port of a
// container does.
func forward(t *testing.T, to string) (port int) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			outer, err := l.Accept()
			if err != nil {
				return
			}
			inner, err := net.Dial("tcp", to)
			if err != nil {
				outer.Close()
				continue
			}
			for _, way := range [][2]net.Conn{{outer, inner}, {inner, outer}} {
				go func() {
					_, _ = io.Copy(way[0], way[1])
					outer.Close()
					inner.Close()
				}()
			}
		}
	}()
	return l.Addr().(*net.TCPAddr).Port
}

// TestSentinel has a Sentinel watch a follower. It has to find the leader, follow it when it hands
// over or dies, and disconnect nobody.
func TestSentinel(t *testing.T) {
	t.Parallel()
	r := form(t, 3)
	followsLeader(t, r, func(n *Node) int { return n.Port })
}

// TestSentinelBehindMappedPorts is TestSentinel where the nodes are reached at other ports than
// those they listen on.
func TestSentinelBehindMappedPorts(t *testing.T) {
	t.Parallel()
	r, ports := newRig(t, "--cluster-announce-ip", "127.0.0.1"), map[*Node]int{}
	for i := range 3 {
		n := r.add()
		ports[n] = forward(t, n.Addr())
		n.Args = []string{"--cluster-announce-port", strconv.Itoa(ports[n])}
		if i > 0 {
			n.Args = append(n.Args, "--join", "127.0.0.1:"+strconv.Itoa(ports[r.Nodes[0]]))
		}
		r.must(n.Start())
	}
	r.must(r.AwaitVoters(3))
	followsLeader(t, r, func(n *Node) int { return ports[n] })
}

// followsLeader checks what a Sentinel says, which reaches the nodes at the ports given.
func followsLeader(t *testing.T, r *rig, port func(*Node) int) {
	command := need.Program(t, "redis-server")
	leader, err := r.Leader()
	r.must(err)
	follower := r.Nodes[0]
	if follower == leader {
		follower = r.Nodes[1]
	}
	own := process.MustPort(r.t)
	const downAfter = 5 * time.Second
	file := filepath.Join(t.TempDir(), "sentinel.conf")
	r.must(os.WriteFile(file, fmt.Appendf(nil, "port %d\nsentinel monitor m 127.0.0.1 %d 1\nsentinel down-after-milliseconds m %d\n",
		own, port(follower), downAfter.Milliseconds()), 0o600))
	sentinel := exec.Command(command, file, "--sentinel")
	r.must(sentinel.Start())
	t.Cleanup(func() {
		sentinel.Process.Kill()
		sentinel.Wait()
	})
	watch := &Node{Name: "sentinel", Host: "127.0.0.1", Port: own, rig: r.Rig}
	finds := func(what string, want *Node) time.Duration {
		t.Helper()
		began := time.Now()
		r.must(process.Until(startMax, func() error {
			reply, err := watch.Do("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "m")
			if err == nil && (len(reply.Elems) != 2 || reply.Elems[1].Text != fmt.Sprint(port(want))) {
				err = fmt.Errorf("%s: the Sentinel names %s, and %d leads", what, reply, port(want))
			}
			return err
		}))
		return time.Since(began)
	}
	finds("from a follower", leader)
	clients := map[*Node]*wire.Conn{}
	for _, n := range r.Nodes {
		c := wire.MustDial(r.t, n.Addr())
		defer c.Close()
		clients[n] = c
	}
	r.expect(leader, "OK", "RAFT", "TRANSFER", fmt.Sprint("127.0.0.1:", port(follower)))
	if took := finds("behind a transfer", follower); took > need.Latency(downAfter) {
		t.Errorf("the Sentinel follows a transfer after %s, want %s", took, downAfter)
	}
	follower.Kill()
	next, err := r.Leader()
	r.must(err)
	finds("behind a loss", next)
	for n, c := range clients {
		if n == follower {
			continue
		}
		c.Deadline(time.Now().Add(askMax))
		if reply, err := c.Do("PING"); err != nil || reply.Text != "PONG" {
			t.Errorf("a client of %s, which was there all the time: %s, %v", n.Name, reply, err)
		}
	}
}
