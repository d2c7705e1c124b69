package server

import (
	"bytes"
	"errors"
	"net"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/fromredis"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// REPLICAOF makes the group replicate from a Redis server or another group: see fromredis. This
// file has the commands, replies and INFO fields that clients see.

func (srv *Server) newImporter() *fromredis.Importer {
	return fromredis.New(fromredis.Options{
		Conf: srv.conf, Log: srv.log, Clock: srv.clock, CommandTable: srv.clients.Table(), MemoryLimitBytes: srv.memoryLimitBytes,
		Writer: srv.writer, SubmitCommand: srv.writer.SubmitFor,
		DescribeGroup: func(secure bool) (id uint64, addresses []string) {
			for _, m := range srv.machine.Members() {
				host, text, _ := net.SplitHostPort(m.ClientAddress)
				port, _ := strconv.Atoi(text)
				addresses = append(addresses, net.JoinHostPort(host, strconv.Itoa(srv.clientPort(m.NodeID, port, secure))))
			}
			return srv.replica.Cluster(), addresses
		},
		ProposeRequest: func(size int, appendTo func([]byte) []byte, done commit.ReplyCallback) {
			srv.writer.SubmitEncoded("", size, appendTo, done)
		},
	})
}

// raftPages runs RAFT PAGES.
func (srv *Server) raftPages(s *clients.Session, args [][]byte) resp.Value {
	request, secure := bytes.Clone(args[2]), s.Peer().UsesTLS
	return s.RunOnPool(func() resp.Value { return srv.importer.Pages(request, secure) })
}

// copyStallTimeout is the time after which an initial copy that makes no progress counts as
// stalled.
const copyStallTimeout = 5 * time.Second

// replicaOf runs REPLICAOF. It makes the group replicate from a source, or stops that with NO ONE.
// Sentinel sends NO ONE to the node that it has chosen as the new master, so this node also becomes
// the leader.
func (srv *Server) replicaOf(s *clients.Session, args [][]byte) resp.Value {
	s.MarkSentReplicaOf()
	if argv.Is(args[1], "NO") && argv.Is(args[2], "ONE") {
		return srv.promote(s)
	}
	if srv.machine.Slots() != nil {
		return resp.Error("ERR REPLICAOF not allowed in a cluster of several shards: see RAFT SHARD FOLLOW")
	}
	port, err := strconv.ParseUint(string(args[2]), 10, 16)
	if err != nil {
		return resp.Error("ERR Invalid master port")
	}
	address := net.JoinHostPort(string(args[1]), strconv.FormatUint(port, 10))
	for _, m := range srv.group.Members() {
		if m.ClientAddress == address {
			return resp.Error("ERR " + address + " is a member of this cluster, whose nodes replicate all data through their log")
		}
	}
	if srv.machine.Semantics() < uint64(keyspace.SemanticsOfReplicaGroups) {
		return resp.Error("ERR REPLICAOF is in force when all members of the cluster are of a version that has it")
	}
	if source := srv.machine.ReplicationSource(); source.Active() && source.Address == address &&
		!srv.importer.GaveUp(source.LeaderRunNumber) {
		return resp.Simple("OK Already connected to specified master")
	}
	if s.IsSentinel() && srv.machine.ReplicationSource().Phase == sm.ReplicationEnded {
		// The Sentinels of the old server take this group for a misconfigured replica. Even an
		// empty group has clients by now.
		return resp.Error("ERR this group has stopped following, and no Sentinel turns it back; SENTINEL RESET makes the " +
			"Sentinel forget it")
	}
	remote := s.Peer().RemoteAddr
	return s.RunOnPool(func() resp.Value {
		if err := srv.importer.StartReplication(address); err != nil {
			return proposalErrorReply(err)
		}
		srv.log.Info("This group replicates another server, and refuses writes until REPLICAOF NO ONE", "server", address, "client", remote)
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
func (srv *Server) promote(s *clients.Session) resp.Value {
	source := srv.machine.ReplicationSource()
	switch {
	case !source.Active() && srv.isLeader():
		return resp.OK()
	case !source.Active():
		return s.RunOnPool(func() resp.Value { return membershipReply(srv.makeLeader(srv.replica.ID())) })
	case source.Phase == sm.ReplicationCopying && srv.importer.IdleTime() < copyStallTimeout:
		return resp.Error("LOADING Redoubt is copying the data of " + source.Address +
			", and has only a part of them; see master_sync_in_progress in INFO replication")
	}
	remote := s.Peer().RemoteAddr
	return s.RunOnPool(func() resp.Value {
		if err := srv.importer.StopReplication(); err != nil {
			return proposalErrorReply(err)
		}
		srv.log.Info("This group has stopped replicating, and accepts writes",
			"followed", source.Address, "place", source.ReplicationOffset,
			"client", remote)
		if srv.isLeader() {
			return resp.OK()
		}
		return membershipReply(srv.makeLeader(srv.replica.ID()))
	})
}

// replicaGroupRole returns the reply to ROLE while the group replicates from a source, and None
// otherwise.
func (srv *Server) replicaGroupRole() resp.Value {
	if !srv.machine.IsReplica() {
		return resp.None
	}
	f := srv.importer.State(srv.isLeader())
	offset := f.StreamOffset()
	if f.Phase != sm.ReplicationStreaming {
		offset = -1
	}
	return resp.Array(resp.BulkString("slave"), resp.BulkString(f.SourceHost), resp.Int(int64(f.SourcePort)), resp.BulkString(f.LinkState),
		resp.Int(offset))
}

func (srv *Server) infoReplicaGroup(w *infoWriter) {
	f := srv.importer.State(srv.isLeader())
	w.field("role", "slave")
	w.field("master_host", f.SourceHost)
	w.field("master_port", f.SourcePort)
	w.field("master_link_status", map[bool]string{true: "up", false: "down"}[f.LinkState == "connected"])
	w.field("master_last_io_seconds_ago", seconds(f.LinkIdleTime))
	w.field("master_sync_in_progress", boolNumber(f.Phase == sm.ReplicationCopying))
	w.field("slave_read_repl_offset", f.StreamOffset())
	w.field("slave_repl_offset", f.StreamOffset())
	w.field("master_lag_msec", f.Lag.Milliseconds())
	if f.LinkState == "sync" {
		w.field("master_sync_keys", f.ReplicationOffset)
	}
	if f.LastError != "" {
		w.field("master_link_error", f.LastError)
	}
	w.field("slave_priority", srv.conf.Int("replica-priority"))
	w.field("slave_read_only", 1)
	w.field("replica_announced", boolNumber(srv.conf.Bool("replica-announced")))
}
