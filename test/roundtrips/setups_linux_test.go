package roundtrips

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	keyCount = 8

	// No election and no end of a lease may fall into the time for which the network stands still.
	// With durability replicated, the number of batches in flight would depend on the disks' speed.
	commonFlags = "--heartbeat-interval 500 --election-timeout 10000 "
	cacheFlags  = "--read-consistency lease --client-scope group --cross-shard split"
)

// column is where the clients of a shape are.
type column struct {
	name        string
	net         *network
	node, other *cluster.Node
	keys        *strings.Replacer
	leader      *cluster.Node
}

// hasSameLeader reports whether the roles are still right, and otherwise restores them. On a busy
// machine, a leader may hand over to a faster member.
func (c column) hasSameLeader(t *testing.T) bool {
	isSame := true
	process.Await(t, "the first node leads", func() bool {
		info, err := c.leader.Info()
		if must(t, err); info["leader"] != info["node"] {
			isSame = false
			_, _ = c.leader.Do("RAFT", "TRANSFER", info["node"]) // it is repeated
		}
		return info["leader"] == info["node"]
	})
	return isSame
}

// setups start nodes, and return their columns.
var setups = []func(*testing.T) []column{
	func(t *testing.T) []column { return startGroup(t, "", "") },
	func(t *testing.T) []column { return startGroup(t, "+lease", cacheFlags) },
	startShards,
}

func startGroup(t *testing.T, suffix, flags string) []column {
	r, net := cluster.MustRig(t, *program, strings.Fields(commonFlags+flags)...), &network{}
	leader := startNode(t, r, net)
	createUser(t, leader)
	follower := startNode(t, r, net, "--join", leader.Addr())
	startNode(t, r, net, "--join", leader.Addr())
	must(t, r.AwaitVoters(3))
	local, keys := startNode(t, r, net, "--join", leader.Addr(), "--join-as", "local"), keysIn(0)
	columns := []column{{"leader" + suffix, net, leader, follower, keys, leader},
		{"follower" + suffix, net, follower, leader, keys, leader},
		{"local" + suffix, net, local, leader, keys, leader}}
	for _, c := range columns {
		conn := wire.MustDial(t, c.node.Addr())
		process.Await(t, "a lease", func() bool { return flags == "" || c.count(t, shape{requests: "GET k"}, conn, nil, true) == 0 })
	}
	return columns
}

// startShards gives each shard one member, so only the round trips between shards count.
func startShards(t *testing.T) []column {
	r, net := cluster.MustRig(t, *program, strings.Fields(commonFlags+cacheFlags)...), &network{}
	one, two := startNode(t, r, net), startNode(t, r, net)
	createUser(t, one)
	c, address := wire.MustDial(t, one.Addr()), "127.0.0.1:"+two.Args[len(two.Args)-1]
	process.Eventually(t, func() error {
		_, err := c.Do("RAFT", "SHARD", "ADD", address)
		return err
	})
	c.MustDo(t, "RAFT", "SHARD", "MOVE", "0-999", address)
	must(t, one.AwaitShards(2))
	return []column{{"own-shard", net, one, two, keysIn(1000), one}, {"other-shard", net, one, two, keysIn(0), one}}
}

func startNode(t *testing.T, r *cluster.Rig, net *network, flags ...string) *cluster.Node {
	n, err := r.Add()
	must(t, err)
	raftPort := process.MustPort(t)
	n.Args = []string{"--raft-port", fmt.Sprint(raftPort), "--cluster-announce-bus-port", net.proxy(t, raftPort),
		"--cluster-announce-port", net.proxy(t, n.Port)}
	must(t, n.Start(flags...))
	net.pids = append(net.pids, n.Srv.Pid)
	return n
}

func createUser(t *testing.T, n *cluster.Node) {
	wire.MustDial(t, n.Addr()).MustDo(t, "ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all")
}

// keysIn replaces @0 and so on by hash tags of the 1,000 slots from the first one on.
func keysIn(first int) *strings.Replacer {
	var pairs []string
	for i := 0; len(pairs) < 2*keyCount; i++ {
		tag := fmt.Sprintf("{%d}", i)
		if n := slot.Of([]byte(tag)); first <= n && n < first+1000 {
			pairs = append(pairs, fmt.Sprint("@", len(pairs)/2), tag)
		}
	}
	return strings.NewReplacer(pairs...)
}
