package server

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/resp/words"
	"github.com/redoubt-db/redoubt/shards/slot"
)

// With cluster-enabled, clients see the group as a Redis Cluster of one shard: the leader is the master of all slots, and the other nodes are its
// replicas. This only tells clients where the nodes are. Every node still takes every command, so no client is redirected by MOVED, and one command
// may use keys of several slots.

var (
	errNoSlots     = resp.Error("ERR This instance has cluster support disabled")
	errFixedSlots  = resp.Error("ERR every node has all slots, and they stay there: nodes come, go and lead by RAFT ADD, RAFT REMOVE and RAFT TRANSFER")
	errKeysOfSlots = resp.Error("ERR keys are not kept by slots: use DBSIZE and SCAN, as every node has them all")
)

// inCluster returns a handler that runs f if cluster-enabled is set. Otherwise the handler returns exactly the error of a Redis without cluster mode:
// some clients recognize it by its text, and then go on with a single connection.
func (srv *Server) inCluster(f run) run {
	return func(s *clients.Session, args [][]byte) resp.Value {
		if !srv.showsCluster() {
			return errNoSlots
		}
		return f(s, args)
	}
}

func (srv *Server) showsCluster() bool { return srv.conf.Bool("cluster-enabled") }

// redisMode returns the server's mode, as HELLO and INFO show it.
func (srv *Server) redisMode() string {
	if srv.showsCluster() {
		return "cluster"
	}
	return "standalone"
}

// shardNode describes a member in the terms of Redis Cluster.
type shardNode struct {
	id      string
	host    string
	port    int
	bus     int // the port of Raft, shown as that of the cluster bus
	self    bool
	rank    int // the place in the shard: the master has the lowest rank
	master  bool
	up      bool
	applied uint64
	heard   int64 // when the member last answered, by the wall clock in milliseconds; 0: never, or it is this node
}

// clusterID returns a node's id with the 40 digits of Redis Cluster. The digits that differ between nodes come first, since redis-cli shows only the first eight.
func clusterID(node uint64) string { return fmt.Sprintf("%016x%024x", node, 0) }

// shard returns the members, with the ports that a client with or without TLS can reach: the master first, and members that do not answer last. While no leader is known, the first voter
// that answers is shown as the master. So clients find a master that runs, and all nodes name the same one.
func (srv *Server) shard(secure bool) []shardNode {
	leader := srv.replica.Leader()
	all := srv.group.Members() // sorted by id
	list := make([]shardNode, 0, len(all))
	for _, m := range all {
		n := shardNode{id: clusterID(m.Node), self: m.Node == srv.replica.ID(), applied: srv.replica.Applied()}
		n.host, n.port = splitAddress(m.Client)
		n.port = srv.clientPort(m.Node, n.port, secure)
		_, n.bus = splitAddress(m.Raft)
		leads := leader.Known && leader.ID == m.Node
		n.up = n.self || leads
		if !n.self {
			h, heard := srv.group.Last(m.Node)
			n.up = n.up || heard && h.Age < members.Fresh && h.KnowsCluster()
			if n.applied = h.Applied; heard {
				n.heard = srv.clock.Wall().UnixMilli() - h.Age.Milliseconds()
			}
		}
		switch {
		case leads:
			n.rank = 0
		case n.up && m.Role == replica.Voter:
			n.rank = 1
		case n.up:
			n.rank = 2
		default:
			n.rank = 3
		}
		list = append(list, n)
	}
	slices.SortStableFunc(list, func(a, b shardNode) int { return cmp.Compare(a.rank, b.rank) })
	if len(list) > 0 {
		list[0].master = true
	}
	return list
}

// clusterSlots runs CLUSTER SLOTS. It leaves out members that do not answer, as Redis does, since clients send reads to all nodes in the reply.
func (srv *Server) clusterSlots(s *clients.Session, _ [][]byte) resp.Value {
	shard := []resp.Value{resp.Int(0), resp.Int(slot.Count - 1)}
	for _, n := range srv.shard(s.Peer().TLS) {
		if n.up {
			shard = append(shard, resp.Array(resp.BulkString(n.host), resp.Int(int64(n.port)), resp.BulkString(n.id), resp.Map()))
		}
	}
	if len(shard) == 2 { // this node belongs to no group yet
		return resp.Array()
	}
	return resp.Array(resp.Array(shard...))
}

func (srv *Server) clusterShards(s *clients.Session, _ [][]byte) resp.Value {
	text := resp.BulkString
	port := "port"
	if srv.conf.Bool("tls-cluster") && s.Peer().TLS {
		port = "tls-port"
	}
	var nodes []resp.Value
	for _, n := range srv.shard(s.Peer().TLS) {
		role, health := "replica", "online"
		if n.master {
			role = "master"
		}
		if !n.up {
			health = "fail"
		}
		nodes = append(nodes, resp.Map(
			text("id"), text(n.id), text(port), resp.Int(int64(n.port)), text("ip"), text(n.host), text("endpoint"), text(n.host),
			text("role"), text(role), text("replication-offset"), resp.Int(int64(n.applied)), text("health"), text(health),
		))
	}
	if nodes == nil {
		return resp.Array()
	}
	return resp.Array(resp.Map(text("slots"), resp.Array(resp.Int(0), resp.Int(slot.Count-1)), text("nodes"), resp.Array(nodes...)))
}

// line returns the node's line in CLUSTER NODES. A node that does not answer is marked fail? and not fail, since that is only this node's view.
func (n *shardNode) line(master string, term uint64) string {
	flags, of, link, slots := "slave", master, "connected", ""
	if n.master {
		flags, of, slots = "master", "-", fmt.Sprintf(" 0-%d", slot.Count-1)
	}
	if n.self {
		flags = "myself," + flags
	}
	if !n.up {
		flags, link = flags+",fail?", "disconnected"
	}
	return fmt.Sprintf("%s %s:%d@%d %s %s 0 %d %d %s%s", n.id, n.host, n.port, n.bus, flags, of, n.heard, term, link, slots)
}

func (srv *Server) clusterNodes(s *clients.Session, _ [][]byte) resp.Value {
	var text bytes.Buffer
	list, term := srv.shard(s.Peer().TLS), srv.replica.Leader().Term
	for _, n := range list {
		text.WriteString(n.line(list[0].id, term) + "\n")
	}
	return resp.Verbatim(text.String())
}

func (srv *Server) clusterReplicas(s *clients.Session, args [][]byte) resp.Value {
	list, term := srv.shard(s.Peer().TLS), srv.replica.Leader().Term
	i := slices.IndexFunc(list, func(n shardNode) bool { return n.id == string(args[2]) })
	switch {
	case i < 0:
		return resp.Error("ERR Unknown node " + words.OneLine(string(args[2])))
	case i > 0:
		return resp.Error("ERR The specified node is not a master")
	}
	var lines []resp.Value
	for _, n := range list[1:] {
		lines = append(lines, resp.BulkString(n.line(list[0].id, term)))
	}
	return resp.Array(lines...)
}

func clusterKeySlot(_ *clients.Session, args [][]byte) resp.Value {
	return resp.Int(int64(slot.Of(args[2])))
}
