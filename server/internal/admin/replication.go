package admin

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// replicationCommands describe the group in the terms of Redis' replication. They do not set up
// replication among the nodes: REPLICAOF makes the whole group replicate from a Redis server.
func (nd *Node) replicationCommands() []sessionCommand {
	replicaOf := declare.Group("REPLICAOF", "<host port | NO ONE>",
		"Has an empty group follow a server of Redis, or take writes of its own again.", "5.0.0", command.Exactly(3),
		declare.Operator|command.Stale, 0, nd.replicaOf)
	slaveOf := replicaOf
	slaveOf.Name, slaveOf.SinceVersion = "SLAVEOF", "1.0.0"
	wait := declare.WithGroup("generic", declare.WithScope(command.ConnectionScope,
		declare.Node("WAIT", "numreplicas timeout",
			"Returns how many other nodes hold the writes of the connection.", "3.0.0", command.Exactly(3),
			0, acl.Connection, nd.waitReplicas)))
	waitAOF := declare.WithGroup("generic", declare.WithScope(command.ConnectionScope,
		declare.Node("WAITAOF", "numlocal numreplicas timeout",
			"Returns whether this node, and how many others, hold the writes of the connection on disk.", "7.2.0",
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

// waitReplicas runs WAIT. It replies at once: a write is replied to only when a quorum has it, so
// there is nothing to wait for.
func (nd *Node) waitReplicas(s *clients.Session, args [][]byte) resp.Value {
	if _, ok := keyspace.ParseInt(args[1]); !ok {
		return argv.ErrNotInteger
	}
	if errReply := checkWaitTimeout(args[2]); !errReply.IsNone() {
		return errReply
	}
	return resp.Int(int64(nd.replicasWith(s.Peer().LastWriteRev)))
}

// waitAOF runs WAITAOF. By default a node reports only writes that are on its disk, so it replies
// at once, with the same nodes as WAIT.
func (nd *Node) waitAOF(s *clients.Session, args [][]byte) resp.Value {
	local, ok := keyspace.ParseInt(args[1])
	switch {
	case !ok:
		return argv.ErrNotInteger
	case local != 0 && local != 1:
		return resp.Error("ERR value is out of range, value must between 0 and 1")
	}
	if n, ok := keyspace.ParseInt(args[2]); !ok || n < 0 {
		return resp.Error("ERR value is out of range, must be positive")
	}
	if errReply := checkWaitTimeout(args[3]); !errReply.IsNone() {
		return errReply
	}
	if MayDeferSyncs(nd.Conf) {
		timeout, _ := keyspace.ParseInt(args[3])
		return nd.awaitQuorumSync(s, timeout)
	}
	return resp.Array(resp.Int(1), resp.Int(int64(nd.replicasWith(s.Peer().LastWriteRev))))
}

// checkWaitTimeout returns the error for an invalid timeout in milliseconds, or None if the timeout
// is valid.
func checkWaitTimeout(timeout []byte) resp.Value {
	n, ok := keyspace.ParseInt(timeout)
	switch {
	case !ok:
		return resp.Error("ERR timeout is not an integer or out of range")
	case n < 0:
		return resp.Error("ERR timeout is negative")
	}
	return resp.None
}

// replicasWith returns how many other nodes are known to have all writes up to rev. This node has
// acknowledged these writes, so a quorum has them. The result is the rest of that quorum, or more
// if more nodes have reported the revision.
func (nd *Node) replicasWith(rev uint64) int {
	m := nd.Replica.Membership()
	confirmed := 0
	for _, node := range slices.Concat(m.Voters, m.Learners) {
		if h, ok := nd.Group.LastStatus(node); ok && node != nd.Replica.ID() && h.Revision >= rev {
			confirmed++
		}
	}
	return max(nd.restOfQuorum(), confirmed)
}

// restOfQuorum returns how many other nodes are at least part of any quorum.
func (nd *Node) restOfQuorum() int {
	voters := nd.Replica.Membership().Voters
	if slices.Contains(voters, nd.Replica.ID()) {
		return len(voters) / 2
	}
	return len(voters)/2 + 1
}

// replicationView describes the group as this node sees it, in Redis' terms: the leader is the
// primary, and the other nodes are its replicas, although each of them accepts writes.
type replicationView struct {
	isLeader           bool
	leaderKnown        bool
	leaderHost         string
	leaderPort         int
	sinceLeaderContact time.Duration   // since the leader last answered on its client port; negative: it never has
	replicas           []replicaStatus // empty unless this node is the leader
}

type replicaStatus struct {
	host            string
	port            int
	online          bool
	appliedIndex    uint64
	sinceLastAnswer time.Duration
}

// replicationView returns the state of the group, with the ports that a client can reach. secure is
// true if the client uses TLS.
func (nd *Node) replicationView(secure bool) (l replicationView) {
	leader := nd.Replica.Leader()
	l.isLeader = leader.Known && leader.IsSelf
	l.leaderKnown = leader.Known
	l.sinceLeaderContact = -1
	for _, m := range nd.Group.Members() {
		if m.NodeID == nd.Replica.ID() {
			continue
		}
		leaderHost, leaderPort := SplitAddress(m.ClientAddress)
		leaderPort = nd.ClientPort(m.NodeID, leaderPort, secure)
		h, known := nd.Group.LastStatus(m.NodeID)
		switch {
		case l.isLeader:
			l.replicas = append(l.replicas, replicaStatus{
				leaderHost, leaderPort, known && h.Age < members.StatusAgeMax, h.AppliedIndex, h.Age,
			})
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
	l := nd.replicationView(s.Peer().UsesTLS)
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
	l := nd.replicationView(w.clientUsesTLS)
	if nd.Machine.IsReplica() {
		nd.infoReplicaGroup(w)
	} else if l.isLeader || w.clientSeesMaster {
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
		w.field("slave_priority", nd.Conf.Int("replica-priority"))
		w.field("slave_read_only", 0)
		w.field("replica_announced", boolNumber(nd.Conf.Bool("replica-announced")))
	}
	w.field("connected_slaves", len(l.replicas))
	for i, r := range l.replicas {
		state := "online"
		if !r.online {
			state = "offline"
		}
		w.field(fmt.Sprintf("slave%d", i), fmt.Sprintf("ip=%s,port=%d,state=%s,offset=%d,lag=%d",
			r.host, r.port, state, r.appliedIndex, seconds(r.sinceLastAnswer)))
	}
	w.field("master_failover_state", "no-failover")
	if f := nd.Machine.ReplicationSource(); f.Phase == sm.ReplicationStreaming {
		w.field("master_replid", f.ReplicationID)
		w.field("master_replid2", strings.Repeat("0", 40))
		w.field("master_repl_offset", f.ReplicationOffset)
	} else {
		w.field("master_replid", nd.ReplID())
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
