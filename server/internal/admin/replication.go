package admin

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// replicationCommands describe the group in the terms of Redis' replication. They do not set up
// replication among the nodes: REPLICAOF makes the whole group replicate from a Redis server.
func (nd *Node) replicationCommands() []sessionCommand {
	replicaOf := declare.Changing(declare.Group("REPLICAOF", "<host port | NO ONE>",
		"Has an empty group follow a server of Redis, or take writes of its own again.", "5.0.0", command.Exactly(3),
		declare.Operator|command.Stale, 0, nd.replicaOf))
	slaveOf := replicaOf
	slaveOf.Name, slaveOf.SinceVersion = "SLAVEOF", "1.0.0"
	wait := declare.WithGroup("generic", declare.WithScope(command.ConnectionScope,
		declare.Node("WAIT", "numreplicas timeout",
			"Waits until other nodes hold the writes of the connection, and counts them.", "3.0.0", command.Exactly(3),
			0, acl.Connection, nd.waitReplicas)))
	waitAOF := declare.WithGroup("generic", declare.WithScope(command.ConnectionScope,
		declare.Node("WAITAOF", "numlocal numreplicas timeout",
			"Waits until this node and others hold the writes of the connection on disk, and counts them.", "7.2.0",
			command.Exactly(4), command.Blocking, acl.Connection, nd.waitAOF)))
	wait.Tips = []string{"request_policy:all_shards", "response_policy:agg_min"}
	waitAOF.Tips = wait.Tips
	return []sessionCommand{
		replicaOf, slaveOf, wait, waitAOF,
		declare.Node("ROLE", "", "Tells whether this node acts as master or replica, with its offset and peers.", "2.8.12",
			command.Exactly(1), command.NoScript|declare.Anytime|
				command.Fast, acl.Admin|acl.Dangerous, nd.role),
	}
}

// replicationView describes the group as this node sees it, in Redis' terms: the leader is the
// primary, and the other nodes are its replicas, although each of them accepts writes.
type replicationView struct {
	isLeader           bool
	leaderKnown        bool
	leaderHost         string
	leaderPort         int
	sinceLeaderContact time.Duration   // since the leader last answered on its client port; negative: it never has
	replicas           []replicaStatus // the members that answer; empty unless this node is the leader
}

type replicaStatus struct {
	host            string
	port            int
	appliedIndex    uint64
	sinceLastAnswer time.Duration
}

// replicationView returns the state of the group, with the ports that a client can reach. Behind a
// load balancer there are no replicas, since clients would try to connect to them.
func (nd *Node) replicationView(client clients.Peer) (l replicationView) {
	if client.SeesOneServer {
		return replicationView{isLeader: true}
	}
	leader := nd.Replica.Leader()
	l.isLeader = leader.Known && leader.IsSelf
	l.leaderKnown = leader.Known
	l.sinceLeaderContact = -1
	for _, m := range nd.Group.Members() {
		if m.NodeID == nd.Replica.ID() {
			continue
		}
		leaderHost, leaderPort := SplitAddress(m.ClientAddress)
		leaderPort = nd.ClientPort(m.NodeID, leaderPort, client.UsesTLS)
		h, known := nd.Group.LastStatus(m.NodeID)
		switch silence := nd.Group.Silence(m.NodeID); {
		case l.isLeader && silence < members.StatusAgeMax:
			l.replicas = append(l.replicas, replicaStatus{leaderHost, leaderPort, h.AppliedIndex, silence})
		case leader.Known && m.NodeID == leader.ID:
			l.leaderHost, l.leaderPort = leaderHost, leaderPort
			if known {
				l.sinceLeaderContact = h.Age
			}
		}
	}
	return l
}

// SplitAddress returns zero values for an invalid address.
func SplitAddress(address string) (host string, port int) {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0
	}
	port, _ = strconv.Atoi(text)
	return host, port
}

func (nd *Node) role(s *clients.Session, _ [][]byte) resp.Value {
	if v := nd.replicaGroupRole(); !v.IsNone() {
		return v
	}
	l := nd.replicationView(s.Peer())
	applied := resp.Int(int64(nd.Replica.Applied()))
	if !l.isLeader {
		state := "connected"
		if !l.leaderKnown {
			state = "connect"
		}
		return resp.Array(resp.BulkString("slave"), resp.BulkString(l.leaderHost), resp.Int(int64(l.leaderPort)), resp.BulkString(state),
			applied)
	}
	list := make([]resp.Value, 0, len(l.replicas))
	for _, r := range l.replicas {
		list = append(list, resp.Array(resp.BulkString(r.host), resp.BulkString(strconv.Itoa(r.port)),
			resp.BulkString(strconv.FormatUint(r.appliedIndex, 10))))
	}
	if len(l.replicas) == 0 {
		applied = resp.Int(0) // nothing was replicated
	}
	return resp.Array(resp.BulkString("master"), applied, resp.Array(list...))
}

// infoReplication writes the leader and the followers in the fields of Redis. The section Raft has
// the state of Raft.
func infoReplication(nd *Node, w *infoWriter) {
	l := nd.replicationView(w.client)
	if nd.Machine.IsReplica() {
		nd.infoReplicaGroup(w)
	} else if l.isLeader || w.client.SeesMaster {
		w.field("role", "master")
	} else {
		w.field("role", "slave")
		w.field("master_host", l.leaderHost)
		w.field("master_port", l.leaderPort)
		w.field("master_link_status", map[bool]string{true: "up", false: "down"}[l.leaderKnown])
		w.field("master_last_io_seconds_ago", seconds(l.sinceLeaderContact))
		w.field("master_sync_in_progress", boolNumber(nd.Machine.Space() == nil))
		w.field("slave_read_repl_offset", nd.Replica.Applied())
		w.field("slave_repl_offset", nd.Replica.Applied())
		if !l.leaderKnown {
			w.field("master_link_down_since_seconds", seconds(nd.Group.Staleness()))
		}
		w.field("slave_priority", nd.Conf.Int("replica-priority"))
		w.field("slave_read_only", 0)
		w.field("replica_announced", boolNumber(nd.Conf.Bool("replica-announced")))
	}
	w.field("connected_slaves", len(l.replicas))
	for i, r := range l.replicas {
		w.field(fmt.Sprintf("slave%d", i), fmt.Sprintf("ip=%s,port=%d,state=online,offset=%d,lag=%d",
			r.host, r.port, r.appliedIndex, seconds(r.sinceLastAnswer)))
	}
	w.field("master_failover_state", "no-failover")
	if f := nd.Machine.ReplicationSource(); f.Phase == sm.ReplicationStreaming {
		w.field("master_replid", f.ReplicationID)
		w.field("master_replid2", strings.Repeat("0", 40))
		w.field("master_repl_offset", f.ReplicationOffset)
	} else {
		w.field("master_replid", nd.replIDFor(w.client))
		w.field("master_replid2", strings.Repeat("0", 40))
		w.field("master_repl_offset", nd.Replica.Applied())
	}
	w.field("second_repl_offset", -1)
	w.field("repl_backlog_active", 0)
	w.field("repl_backlog_size", nd.Conf.Bytes("repl-backlog-size"))
	w.field("repl_backlog_first_byte_offset", 0)
	w.field("repl_backlog_histlen", 0)
	w.field("stale_reads_msec", nd.Group.Staleness().Milliseconds())
	w.field("corrupt_nodes", strings.Join(members.FormatIDs(nd.Group.Corrupted()), ","))
}

// ReplID returns the cluster's id in the form of a replication id of Redis.
func (nd *Node) ReplID() string { return fmt.Sprintf("%040x", nd.Replica.Cluster()) }

// replIDFor is ReplID, except that all shards behind a load balancer have the same.
func (nd *Node) replIDFor(client clients.Peer) string {
	if t := nd.Machine.Slots(); t != nil && client.SeesOneServer {
		return fmt.Sprintf("%040x", t.Cluster)
	}
	return nd.ReplID()
}
