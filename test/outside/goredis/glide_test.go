package goredis

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

func glideClient(t *testing.T, mode string, addrs ...string) []*example {
	t.Helper()
	program := slices.Concat(nodeProgram(t, "testdata/glide", "client.js"), []string{mode}, addrs)
	clients := []*example{startExample(t, mode, program)}
	awaitRequests(t, clients)
	return clients
}

// TestGlideStandalone: behind a load balancer the client starts at a follower, and survives the
// loss of the leader and of its own member.
func TestGlideStandalone(t *testing.T) {
	nodes, addrs := startVoters(t)
	leader := leaderOf(t, addrs)
	followers := slices.DeleteFunc(addrs, func(addr string) bool { return addr == leader })
	clients := glideClient(t, "static", loadBalancer(t, append(followers, leader), 0))
	nodes[leader].Kill()
	awaitRequests(t, clients)
	nodes[leader].MustStart(t)
	nodes[followers[0]].Kill()
	awaitRequests(t, clients)
	for _, line := range clients[0].stdout.lines() {
		if written, read, _ := strings.Cut(line, " "); written != read {
			t.Errorf("the client wrote %s and read %s", written, read)
		}
	}
}

// TestGlideStandaloneWithHostName: given one name for three addresses, the client survives the loss
// of each member, and so also of the leader. At balancer-port it needs no option.
func TestGlideStandaloneWithHostName(t *testing.T) {
	wrappers, _ := filepath.Glob("/usr/lib/*/libnss_wrapper.so")
	if len(wrappers) == 0 {
		need.Missing(t, "libnss-wrapper is not installed")
	}
	port := fmt.Sprint(process.MustPort(t))
	rig, hosts := cluster.MustRig(t, program, "--balancer-port", port), ""
	for i := range 3 {
		n, err := rig.Add()
		if err != nil {
			t.Fatal(err)
		}
		n.Host, n.Port = fmt.Sprint("127.0.0.", i+1), rig.Nodes[0].Port
		n.Args = []string{"--bind", n.Host, "--raft-bind", n.Host}
		if i > 0 {
			n.Args = append(n.Args, "--join", rig.Nodes[0].Addr())
		}
		n.MustStart(t)
		hosts += n.Host + " group.test\n"
	}
	hostsFile := filepath.Join(t.TempDir(), "hosts")
	if err := errors.Join(rig.AwaitVoters(3), os.WriteFile(hostsFile, []byte(hosts), 0o600)); err != nil {
		t.Fatal(err)
	}
	clients := []*example{startExample(t, "standalone", slices.Concat(
		[]string{"env", "LD_PRELOAD=" + wrappers[0], "NSS_WRAPPER_HOSTS=" + hostsFile},
		nodeProgram(t, "testdata/glide", "client.js"),
		[]string{"standalone", "group.test:" + port},
	))}
	awaitRequests(t, clients)
	for _, n := range rig.Nodes {
		n.Kill()
		awaitRequests(t, clients)
		n.MustStart(t)
	}
}

func TestGlideClusterReadsInItsZone(t *testing.T) {
	_, addrs := startGroup(t, "--election-timeout", "50000") // an election would change which members are replicas
	far, near := redis.NewClient(&redis.Options{Addr: addrs[1]}), redis.NewClient(&redis.Options{Addr: addrs[2]})
	defer far.Close()
	defer near.Close()
	check(t, near.ConfigSet(t.Context(), "availability-zone", "near"), "OK")
	hasRead := func(c *redis.Client) bool {
		return strings.Contains(c.Info(t.Context(), "commandstats").Val(), "cmdstat_hlen")
	}
	glideClient(t, "cluster", addrs...)
	if !hasRead(near) || hasRead(far) {
		t.Errorf("reads in the client's zone: %v, in another: %v", hasRead(near), hasRead(far))
	}
}

func TestGlideClusterFindsTheNextLeader(t *testing.T) {
	nodes, addrs := startGroup(t)
	near := redis.NewClient(&redis.Options{Addr: addrs[2]})
	defer near.Close()
	check(t, near.ConfigSet(t.Context(), "availability-zone", "near"), "OK")
	clients := glideClient(t, "cluster", addrs...)
	nodes[leaderOf(t, addrs)].Kill()
	awaitRequests(t, clients)
}

// loadBalancer passes each connection to the first address that accepts it. For each new
// connection it rotates the addresses by step.
func loadBalancer(t *testing.T, addrs []string, step int) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	pass := func(to, from net.Conn) {
		io.Copy(to, from)
		to.Close()
	}
	serve := func(client net.Conn, addrs []string) {
		for _, addr := range addrs {
			if node, err := net.Dial("tcp", addr); err == nil {
				go pass(node, client)
				pass(client, node)
				return
			}
		}
		client.Close()
	}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			addrs = slices.Concat(addrs[step:], addrs[:step])
			go serve(client, addrs)
		}
	}()
	return l.Addr().String()
}
