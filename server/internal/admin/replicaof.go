package admin

import (
	"errors"
	"net"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// REPLICAOF makes the group replicate from a Redis server or another group: see fromredis. This
// file has the commands, replies and INFO fields that clients see.

// copyStallTimeout is the time after which an initial copy that makes no progress counts as
// stalled.
const copyStallTimeout = 5 * time.Second

// replicaOf runs REPLICAOF. It makes the group replicate from a source, or stops that with NO ONE.
// Sentinel sends NO ONE to the node that it has chosen as the new master, so this node also becomes
// the leader.
func (nd *Node) replicaOf(s *clients.Session, args [][]byte) resp.Value {
	s.MarkSentReplicaOf()
	if argv.Is(args[1], "NO") && argv.Is(args[2], "ONE") {
		return nd.promote(s)
	}
	if nd.Machine.Slots() != nil {
		return resp.Error("ERR REPLICAOF not allowed in a cluster of several shards: see RAFT SHARD FOLLOW")
	}
	port, err := strconv.ParseUint(string(args[2]), 10, 16)
	if err != nil {
		return resp.Error("ERR Invalid master port")
	}
	address := net.JoinHostPort(string(args[1]), strconv.FormatUint(port, 10))
	for _, m := range nd.Group.AllMembers() {
		if m.ClientAddress == address {
			return resp.Error("ERR " + address + " is a member of this cluster, whose nodes replicate all data through their log")
		}
	}
	if nd.Machine.Semantics() < uint64(keyspace.SemanticsOfReplicaGroups) {
		return resp.Error("ERR REPLICAOF is in force when all members of the cluster are of a version that has it")
	}
	if source := nd.Machine.ReplicationSource(); source.Active() && source.Address == address &&
		!nd.Importer.GaveUp(source.LeaderRunNumber) {
		return resp.Simple("OK Already connected to specified master")
	}
	if s.Peer().IsSentinel && nd.Machine.ReplicationSource().Phase == sm.ReplicationEnded {
		// The Sentinels of the old server take this group for a misconfigured replica. Even an
		// empty group has clients by now.
		return resp.Error("ERR this group has stopped following, and no Sentinel turns it back; SENTINEL RESET makes the " +
			"Sentinel forget it")
	}
	remote := s.Peer().RemoteAddr
	return s.RunOnPool(func() resp.Value {
		if err := nd.Importer.StartReplication(address); err != nil {
			return proposalErrorReply(err)
		}
		nd.Log.Info("This group replicates another server, and refuses writes until REPLICAOF NO ONE", "server", address, "client", remote)
		return resp.OK()
	})
}

// proposalErrorReply returns the reply to a command for which the server proposed an internal
// request that failed.
func proposalErrorReply(err error) resp.Value {
	if errors.Is(err, commit.ErrUndecided) {
		return commit.OutcomeUnknown
	}
	return resp.Error(err.Error())
}

// promote stops replicating from the source, and makes this node the leader.
func (nd *Node) promote(s *clients.Session) resp.Value {
	if nd.Group.IsLeader() && !nd.Importer.IsReplica() {
		return resp.OK()
	}
	remote := s.Peer().RemoteAddr
	return s.RunOnPool(func() resp.Value {
		reply := nd.stopReplicating(remote)
		if reply.IsError() || nd.Group.IsLeader() {
			return reply
		}
		if err := nd.MakeLeader(nd.Replica.ID()); err != nil {
			return membershipReply(err)
		}
		return nd.stopReplicating(remote) // as a follower, it may not have applied the last REPLICAOF
	})
}

// stopReplicating also stops a new group whose replicaof directive has not taken effect yet.
func (nd *Node) stopReplicating(client string) resp.Value {
	if !nd.Importer.IsReplica() {
		return resp.OK()
	}
	source := nd.Machine.ReplicationSource()
	if source.Phase == sm.ReplicationCopying && nd.Importer.IdleTime() < copyStallTimeout {
		return resp.Error("LOADING Redoubt is copying the data of " + source.Address +
			", and has only a part of them; see master_sync_in_progress in INFO replication")
	}
	if err := nd.Importer.StopReplication(); err != nil {
		return proposalErrorReply(err)
	}
	nd.Log.Info("This group has stopped replicating, and accepts writes",
		"followed", source.Address, "place", source.ReplicationOffset, "client", client)
	return resp.OK()
}

// replicaGroupRole returns the reply to ROLE while the group replicates from a source, and None
// otherwise.
func (nd *Node) replicaGroupRole() resp.Value {
	if !nd.Machine.IsReplica() {
		return resp.None
	}
	f := nd.Importer.State(nd.Group.IsLeader())
	offset := f.StreamOffset()
	if f.Phase != sm.ReplicationStreaming {
		offset = -1
	}
	return resp.Array(resp.BulkString("slave"), resp.BulkString(f.SourceHost), resp.Int(int64(f.SourcePort)), resp.BulkString(f.LinkState),
		resp.Int(offset))
}

func (nd *Node) infoReplicaGroup(w *infoWriter) {
	f := nd.Importer.State(nd.Group.IsLeader())
	w.field("role", "slave")
	w.field("master_host", f.SourceHost)
	w.field("master_port", f.SourcePort)
	w.field("master_link_status", map[bool]string{true: "up", false: "down"}[f.LinkState == "connected"])
	w.field("master_last_io_seconds_ago", seconds(f.LinkIdleTime))
	w.field("master_sync_in_progress", boolNumber(f.Phase == sm.ReplicationCopying))
	w.field("slave_read_repl_offset", f.StreamOffset())
	w.field("slave_repl_offset", f.StreamOffset())
	if f.LinkState != "connected" {
		w.field("master_link_down_since_seconds", seconds(f.SinceStreaming))
	}
	w.field("master_lag_msec", f.Lag.Milliseconds())
	if f.LinkState == "sync" {
		w.field("master_sync_keys", f.ReplicationOffset)
	}
	if f.LastError != "" {
		w.field("master_link_error", f.LastError)
	}
	w.field("slave_priority", nd.Conf.Int("replica-priority"))
	w.field("slave_read_only", 1)
	w.field("replica_announced", boolNumber(nd.Conf.Bool("replica-announced")))
}

// SetReplicationSource is REPLICAOF for RAFT SHARD FOLLOW. An empty address stands for NO ONE.
func (nd *Node) SetReplicationSource(address string) error {
	switch source := nd.Machine.ReplicationSource(); {
	case address == "" && !source.Active(), source.Active() && source.Address == address && !nd.Importer.GaveUp(source.LeaderRunNumber):
		return nil
	case address != "":
		return nd.Importer.StartReplication(address)
	case source.Phase == sm.ReplicationCopying && nd.Importer.IdleTime() < copyStallTimeout:
		return errors.New("a shard has only a part of the data of " + source.Address + " so far; repeat the command when it has all")
	}
	return nd.Importer.StopReplication()
}
