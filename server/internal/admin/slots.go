package admin

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/resp/words"
	"github.com/redoubt-db/redoubt/shards"
)

// With cluster-enabled, clients see each group as a shard of a Redis Cluster: the leader is the
// master of its slots, and the other nodes are its replicas. Every node accepts every command on
// the slots of its group. A group that is not a shard has all slots, so it redirects no client, and
// one command may use keys of several slots.

var (
	errClusterDisabled = resp.Error("ERR This instance has cluster support disabled")
	errFixedSlots      = resp.Error("ERR every node has all slots, and they stay there: nodes come, go and lead by RAFT ADD, RAFT " +
		"REMOVE and RAFT TRANSFER")

	errShardSlots = resp.Error("ERR shards come and go, and slots move, by RAFT SHARD ADD, REMOVE, BALANCE and MOVE; nodes by RAFT ADD, " +
		"REMOVE and TRANSFER")
)

// requireClusterMode returns a handler that runs f if cluster-enabled is set. Otherwise the handler
// returns exactly the error of a Redis without cluster mode: some clients recognize it by its text,
// and then go on with a single connection.
func (nd clusterHandlers) requireClusterMode(f commandHandler) commandHandler {
	return func(s *clients.Session, args [][]byte) resp.Value {
		if !nd.ClusterEnabled() {
			return errClusterDisabled
		}
		return f(s, args)
	}
}

// ClusterEnabled returns the directive cluster-enabled.
func (nd *Node) ClusterEnabled() bool { return nd.Conf.Bool("cluster-enabled") }

// RedisMode returns the server's mode, as HELLO and INFO show it.
func (nd *Node) RedisMode() string {
	if nd.ClusterEnabled() {
		return "cluster"
	}
	return "standalone"
}

// clusterID returns a node's id with the 40 digits of Redis Cluster. The digits that differ between
// nodes come first, since redis-cli shows only the first eight.
func clusterID(node uint64) string { return fmt.Sprintf("%016x%024x", node, 0) }

func clusterKeySlot(_ *clients.Session, args [][]byte) resp.Value {
	return resp.Int(int64(slot.Of(args[2])))
}

// clusterSlots runs CLUSTER SLOTS. It leaves out replicas that do not answer, as Redis does, since
// clients send reads to all nodes in the reply.
func (nd clusterHandlers) clusterSlots(s *clients.Session, _ [][]byte) resp.Value {
	ranges, secure := map[int]resp.Value{}, s.Peer().UsesTLS
	for _, shard := range nd.Shards.Map() {
		var nodes []resp.Value
		for i, n := range shard.Nodes {
			if n.Up || i == 0 {
				nodes = append(nodes, slotsNode(&n, nd.Shards.EndpointType(), secure))
			}
		}
		if nodes == nil { // this node belongs to no group yet
			continue
		}
		for first, last := range shard.ServedSlots.Ranges() {
			ranges[first] = resp.Array(append([]resp.Value{resp.Int(int64(first)), resp.Int(int64(last))}, nodes...)...)
		}
	}
	var list []resp.Value
	for _, first := range slices.Sorted(maps.Keys(ranges)) {
		list = append(list, ranges[first])
	}
	return resp.Array(list...)
}

// slotsNode describes a node in CLUSTER SLOTS. The map at the end has the addresses other than the
// preferred one.
func slotsNode(n *shards.Node, preferred shards.EndpointType, secure bool) resp.Value {
	endpoint := resp.BulkString(n.Endpoint(preferred))
	if preferred == shards.EndpointUnknown {
		endpoint = resp.Null()
	}
	var others []resp.Value
	if preferred != shards.EndpointIP {
		others = append(others, resp.BulkString("ip"), resp.BulkString(n.Host))
	}
	if preferred != shards.EndpointHostname && n.Hostname != "" {
		others = append(others, resp.BulkString("hostname"), resp.BulkString(n.Hostname))
	}
	return resp.Array(endpoint, resp.Int(int64(n.PortFor(secure))), resp.BulkString(clusterID(n.ID)), resp.Map(others...))
}

func (nd clusterHandlers) clusterShards(s *clients.Session, _ [][]byte) resp.Value {
	text := resp.BulkString
	port := "port"
	secure := s.Peer().UsesTLS
	if nd.Conf.Bool("tls-cluster") && secure {
		port = "tls-port"
	}
	var list []resp.Value
	for _, shard := range nd.Shards.Map() {
		var nodes, slots []resp.Value
		for i, n := range shard.Nodes {
			role, health := "replica", "online"
			if i == 0 {
				role = "master"
			}
			if !n.Up {
				health = "fail"
			}
			fields := []resp.Value{
				text("id"), text(clusterID(n.ID)), text(port), resp.Int(int64(n.PortFor(secure))), text("ip"), text(n.Host),
				text("endpoint"), text(n.Endpoint(nd.Shards.EndpointType())),
			}
			if n.Hostname != "" {
				fields = append(fields, text("hostname"), text(n.Hostname))
			}
			nodes = append(nodes, resp.Map(append(fields,
				text("role"), text(role), text("replication-offset"), resp.Int(int64(n.Applied)), text("health"), text(health))...))
		}
		for first, last := range shard.ServedSlots.Ranges() {
			slots = append(slots, resp.Int(int64(first)), resp.Int(int64(last)))
		}
		if nodes != nil {
			list = append(list, resp.Map(text("slots"), resp.Array(slots...), text("nodes"), resp.Array(nodes...)))
		}
	}
	return resp.Array(list...)
}

// nodeLine returns the line of a shard's i-th node in CLUSTER NODES. A node that does not answer is
// marked fail? and not fail, since that is only one node's view.
func nodeLine(shard *shards.Shard, i int, secure bool) string {
	n := &shard.Nodes[i]
	flags := "slave"
	masterID := clusterID(shard.Nodes[0].ID)
	link := "connected"
	slots := ""
	if i == 0 {
		flags = "master"
		masterID = "-"
		slots = strings.ReplaceAll(shard.ServedSlots.String(), ",", " ")
	}
	if n.Self {
		flags = "myself," + flags
	}
	if !n.Up {
		flags, link = flags+",fail?", "disconnected"
	}
	address := fmt.Sprintf("%s:%d@%d", n.Host, n.PortFor(secure), n.RaftPort)
	if n.Hostname != "" {
		address += "," + n.Hostname
	}
	return strings.TrimSpace(fmt.Sprintf("%s %s %s %s 0 %d %d %s %s", clusterID(n.ID), address, flags, masterID, n.LastResponse,
		shard.Term, link, slots))
}

func (nd clusterHandlers) clusterNodes(s *clients.Session, _ [][]byte) resp.Value {
	var text strings.Builder
	for _, shard := range nd.Shards.Map() {
		for i := range shard.Nodes {
			text.WriteString(nodeLine(&shard, i, s.Peer().UsesTLS) + "\n")
		}
	}
	return resp.Verbatim(text.String())
}

func (nd clusterHandlers) clusterReplicas(s *clients.Session, args [][]byte) resp.Value {
	for _, shard := range nd.Shards.Map() {
		switch at := slices.IndexFunc(shard.Nodes, func(n shards.Node) bool { return clusterID(n.ID) == string(args[2]) }); {
		case at > 0:
			return resp.Error("ERR The specified node is not a master")
		case at == 0:
			var lines []resp.Value
			for i := 1; i < len(shard.Nodes); i++ {
				lines = append(lines, resp.BulkString(nodeLine(&shard, i, s.Peer().UsesTLS)))
			}
			return resp.Array(lines...)
		}
	}
	return resp.Error("ERR Unknown node " + words.OneLine(string(args[2])))
}
