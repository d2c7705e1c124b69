package admin

import (
	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// refusedClusterSubcommands change slots or nodes. They are refused, because slots and nodes change
// only through the log.
var refusedClusterSubcommands = []struct {
	name, syntax, since string
	arity               command.Arity
	flags               command.Flags
}{
	{"ADDSLOTS", "slot [slot ...]", "3.0.0", command.AtLeast(3), command.Admin},
	{"ADDSLOTSRANGE", "start-slot end-slot [start-slot end-slot ...]", "7.0.0", command.AtLeast(4), command.Admin},
	{"BUMPEPOCH", "", "3.0.0", command.Exactly(2), command.Admin},
	{"COUNT-FAILURE-REPORTS", "node-id", "3.0.0", command.Exactly(3), command.Admin},
	{"DELSLOTS", "slot [slot ...]", "3.0.0", command.AtLeast(3), command.Admin},
	{"DELSLOTSRANGE", "start-slot end-slot [start-slot end-slot ...]", "7.0.0", command.AtLeast(4), command.Admin},
	{"FLUSHSLOTS", "", "3.0.0", command.Exactly(2), command.Admin},
	{"FORGET", "node-id", "3.0.0", command.Exactly(3), command.Admin},
	{"MEET", "ip port [cluster-bus-port]", "3.0.0", command.AtLeast(4), command.Admin},
	{"REPLICATE", "node-id", "3.0.0", command.Exactly(3), command.Admin},
	{"RESET", "[HARD | SOFT]", "3.0.0", command.AtLeast(2), command.Admin | command.NoScript},
	{"SAVECONFIG", "", "3.0.0", command.Exactly(2), command.Admin},
	{"SET-CONFIG-EPOCH", "config-epoch", "3.0.0", command.Exactly(3), command.Admin},
	{"SETSLOT", "slot <IMPORTING node-id | MIGRATING node-id | NODE node-id | STABLE>", "3.0.0", command.AtLeast(4), command.Admin},
}

// clusterHandlers answer CLUSTER.
type clusterHandlers struct{ *Node }

// commands returns the declarations of CLUSTER and ASKING, for clients and tools that expect
// a node of Redis Cluster.
func (nd clusterHandlers) commands() []sessionCommand {
	one := func(name, summary, since string, f commandHandler) sessionCommand {
		return declare.WithGroup("cluster", declare.Node(name, "", summary, since, command.Exactly(2), declare.Anytime, 0, f))
	}
	clusterOnly := func(name, syntax, summary, since string, arity command.Arity, flags command.Flags, f commandHandler) sessionCommand {
		return declare.WithGroup("cluster", declare.Node(name, syntax, summary+" Needs cluster-enabled.", since, arity,
			flags|command.Stale, 0, nd.requireClusterMode(f)))
	}
	const allKeys = "O(K) for K keys in the database."
	subcommands := []sessionCommand{
		one("INFO", "Reports whether the cluster serves, and counts its slots and nodes.", "3.0.0", nd.clusterInfo),
		one("MYID", "Tells this node's 40-character cluster ID.", "3.0.0", nd.clusterMyID),
		declare.WithComplexity(allKeys, clusterOnly("COUNTKEYSINSLOT", "slot", "Counts the keys of one slot.", "3.0.0",
			command.Exactly(3), 0, nd.clusterCountKeysInSlot)),
		declare.Changing(clusterOnly("FAILOVER", "[FORCE | TAKEOVER]", "Makes this node the leader of its group.", "3.0.0",
			command.AtLeast(2), command.Admin, nd.clusterFailover)),
		declare.WithComplexity(allKeys, clusterOnly("GETKEYSINSLOT", "slot count", "Names up to count keys of one slot.", "3.0.0",
			command.Exactly(4), 0, nd.clusterGetKeysInSlot)),
		clusterOnly("KEYSLOT", "key", "Computes which slot a key belongs to.", "3.0.0", command.Exactly(3), 0, clusterKeySlot),
		clusterOnly("LINKS", "", "Returns an empty list, as there is no cluster bus.", "7.0.0", command.Exactly(2), 0, func(
			*clients.Session, [][]byte,
		) resp.Value {
			return resp.Array()
		}),
		clusterOnly("MYSHARDID", "", "Tells the ID of this node's group.", "7.2.0", command.Exactly(2), 0, func(
			s *clients.Session, _ [][]byte,
		) resp.Value {
			return resp.BulkString(nd.ReplID())
		}),
		clusterOnly("NODES", "", "Returns the members, one a line.", "3.0.0", command.Exactly(2), 0, nd.clusterNodes),
		clusterOnly("REPLICAS", "node-id", "Lists the members that do not lead.", "5.0.0", command.Exactly(3), command.Admin,
			nd.clusterReplicas),
		clusterOnly("SHARDS", "", "Returns the shards with their slots and members.", "7.0.0", command.Exactly(2), 0, nd.clusterShards),
		clusterOnly("SLAVES", "node-id", "Lists the members that do not lead.", "3.0.0", command.Exactly(3), command.Admin,
			nd.clusterReplicas),
		declare.Added(keyspace.SemanticsOfShards, declare.WithTip("request_policy:all_shards", declare.WithTip("nondeterministic_output",
			declare.WithComplexity(allKeys,
				clusterOnly("SLOT-STATS", "<SLOTSRANGE start-slot end-slot | ORDERBY metric [LIMIT limit] [ASC | DESC]>",
					"Returns the keys, memory and load of slots.", "8.2.0", command.AtLeast(4), command.Loading, nd.clusterSlotStats))))),
		clusterOnly("SLOTS", "", "Returns the ranges of slots with the members that serve them, the leader first.", "3.0.0",
			command.Exactly(2), 0, nd.clusterSlots),
		declare.Help[*clients.Session]("5.0.0", acl.Slow),
	}
	for _, c := range refusedClusterSubcommands {
		f := func(*clients.Session, [][]byte) resp.Value {
			if nd.Machine.Slots() != nil {
				return errShardSlots
			}
			return errFixedSlots
		}
		subcommands = append(subcommands, declare.WithGroup("cluster", declare.Node(c.name, c.syntax, "Refused: see RAFT and RAFT SHARD.",
			c.since, c.arity,
			c.flags|command.Stale, 0, nd.requireClusterMode(f))))
	}
	asking := nd.requireClusterMode(func(*clients.Session, [][]byte) resp.Value { return resp.OK() })
	return []sessionCommand{
		declare.WithGroup("cluster", declare.Node("CLUSTER", "", "Groups the subcommands that clients of Redis Cluster use.", "3.0.0",
			command.AtLeast(2), 0,
			0, nil, subcommands...)),
		declare.WithGroup("cluster", declare.WithScope(command.ConnectionScope,
			declare.Node("ASKING", "", "Does nothing, as a slot moves as a whole. Needs cluster-enabled.",
				"3.0.0", command.Exactly(1), command.Fast, acl.Connection, asking))),
	}
}

// clusterInfo runs CLUSTER INFO. The state is "fail" while no leader is known, because linearizable
// reads and writes wait then. With cluster-require-full-coverage it is also "fail" while slots of
// any shard are lost or down.
func (nd clusterHandlers) clusterInfo(_ *clients.Session, _ [][]byte) resp.Value {
	info := nd.Replica.Info()
	state := "ok"
	assigned := slot.Count
	failing := 0
	failed := 0
	nodes := len(info.Members)
	size := 1
	if nd.Machine.Slots() != nil || nd.State.Has(nodestate.ClaimedByCluster) {
		assigned = 0
		nodes = 0
		size = 0
		for _, shard := range nd.Shards.Map() {
			n := shard.ServedSlots.Len()
			assigned += n
			nodes += len(shard.Nodes)
			size = size + min(n, 1)
			if shard.Down {
				failed += n
			} else if !shard.HasLeader {
				failing += n
			}
		}
	}
	if !info.Leader.Known || assigned == 0 || assigned-failed < slot.Count && nd.Conf.Bool("cluster-require-full-coverage") {
		state = "fail"
	}
	var w infoWriter
	enabled := nd.ClusterEnabled()
	if !enabled { // not a field of Redis, which refuses CLUSTER INFO without cluster mode
		w.field("cluster_enabled", 0)
	}
	w.field("cluster_state", state)
	w.field("cluster_slots_assigned", assigned)
	w.field("cluster_slots_ok", assigned-failing-failed)
	w.field("cluster_slots_pfail", failing)
	w.field("cluster_slots_fail", failed)
	w.field("cluster_known_nodes", nodes)
	w.field("cluster_size", size)
	w.field("cluster_current_epoch", info.Term)
	w.field("cluster_my_epoch", info.Term)
	if enabled { // always 0, as there is no cluster bus
		w.field("cluster_stats_messages_sent", 0)
		w.field("cluster_stats_messages_received", 0)
	}
	w.field("total_cluster_links_buffer_limit_exceeded", 0)
	return resp.Verbatim(w.String())
}

func (nd clusterHandlers) clusterMyID(_ *clients.Session, _ [][]byte) resp.Value {
	return resp.BulkString(clusterID(nd.Replica.ID()))
}
