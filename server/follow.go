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

// REPLICAOF makes the group follow a Redis server or another group: see fromredis. This file has the commands, replies and INFO fields that clients see.

func (srv *Server) newIntake() *fromredis.Intake {
	return fromredis.New(fromredis.Options{
		Conf: srv.conf, Log: srv.log, Clock: srv.clock, Table: srv.clients.Table(), Memory: srv.memory,
		Writer: srv.writer, Submit: srv.writer.SubmitFor,
		Group: func(secure bool) (id uint64, addresses []string) {
			for _, m := range srv.machine.Members() {
				host, text, _ := net.SplitHostPort(m.Client)
				port, _ := strconv.Atoi(text)
				addresses = append(addresses, net.JoinHostPort(host, strconv.Itoa(srv.clientPort(m.Node, port, secure))))
			}
			return srv.replica.Cluster(), addresses
		},
		Propose: func(size int, appendTo func([]byte) []byte, done commit.Decided) {
			srv.writer.SubmitEncoded("", size, appendTo, done)
		},
	})
}

// raftPages runs RAFT PAGES.
func (srv *Server) raftPages(s *clients.Session, args [][]byte) resp.Value {
	question, secure := bytes.Clone(args[2]), s.Peer().TLS
	return s.Later(func() resp.Value { return srv.intake.Pages(question, secure) })
}

// followFresh is the time after which a copy that has not grown counts as stopped.
const followFresh = 5 * time.Second

// replicaOf is REPLICAOF. It makes the group follow a Redis server, or ends that with NO ONE. Sentinel sends NO ONE to the node that it has chosen as
// the new master, so this node also becomes the leader.
func (srv *Server) replicaOf(s *clients.Session, args [][]byte) resp.Value {
	s.Reconfigures()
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
		if m.Client == address {
			return resp.Error("ERR " + address + " is a member of this cluster, whose nodes replicate all data through their log")
		}
	}
	if srv.machine.Semantics() < uint64(keyspace.SemanticsOfFollowing) {
		return resp.Error("ERR REPLICAOF is in force when all members of the cluster are of a version that has it")
	}
	if now := srv.machine.Followed(); now.Active() && now.Source == address && !srv.intake.GaveUp(now.Run) {
		return resp.Simple("OK Already connected to specified master")
	}
	if s.IsSentinel() && srv.machine.Followed().Phase == sm.FollowEnded {
		// The Sentinels of the old server take this group for a replica that has lost its way. Even an empty group has clients by now.
		return resp.Error("ERR this group has stopped following, and no Sentinel turns it back; SENTINEL RESET makes the Sentinel forget it")
	}
	remote := s.Peer().Remote
	return s.Later(func() resp.Value {
		if err := srv.intake.Begin(address); err != nil {
			return internalReply(err)
		}
		srv.log.Info("This group follows another server, and takes no writes until REPLICAOF NO ONE", "server", address, "client", remote)
		return resp.OK()
	})
}

// internalReply returns the error reply to a client's command for which the server proposed a request of its own, and that request failed.
func internalReply(err error) resp.Value {
	if errors.Is(err, commit.ErrUndecided) {
		return commit.OutcomeUnknown
	}
	return resp.Error(err.Error())
}

// promote ends following, and makes this node the leader.
func (srv *Server) promote(s *clients.Session) resp.Value {
	now := srv.machine.Followed()
	switch {
	case !now.Active() && srv.leads():
		return resp.OK()
	case !now.Active():
		return s.Later(func() resp.Value { return changed(srv.makeLeader(srv.replica.ID())) })
	case now.Phase == sm.FollowCopying && srv.intake.Quiet() < followFresh:
		return resp.Error("LOADING Redoubt is copying the data of " + now.Source + ", and has only a part of them; see master_sync_in_progress in INFO replication")
	}
	remote := s.Peer().Remote
	return s.Later(func() resp.Value {
		if err := srv.intake.End(); err != nil {
			return internalReply(err)
		}
		srv.log.Info("This group follows no other server any more, and takes writes", "followed", now.Source, "place", now.Offset, "client", remote)
		if srv.leads() {
			return resp.OK()
		}
		return changed(srv.makeLeader(srv.replica.ID()))
	})
}

// followerRole returns the reply to ROLE while the group follows a server, and None otherwise.
func (srv *Server) followerRole() resp.Value {
	if !srv.machine.Follows() {
		return resp.None
	}
	f := srv.intake.State(srv.leads())
	offset := f.Place()
	if f.Phase != sm.FollowStream {
		offset = -1
	}
	return resp.Array(resp.BulkString("slave"), resp.BulkString(f.Host), resp.Int(int64(f.Port)), resp.BulkString(f.Link), resp.Int(offset))
}

func (srv *Server) infoFollower(w *infoWriter) {
	f := srv.intake.State(srv.leads())
	w.field("role", "slave")
	w.field("master_host", f.Host)
	w.field("master_port", f.Port)
	w.field("master_link_status", map[bool]string{true: "up", false: "down"}[f.Link == "connected"])
	w.field("master_last_io_seconds_ago", seconds(f.Silent))
	w.field("master_sync_in_progress", boolNumber(f.Phase == sm.FollowCopying))
	w.field("slave_read_repl_offset", f.Place())
	w.field("slave_repl_offset", f.Place())
	if f.Link == "sync" {
		w.field("master_sync_keys", f.Offset)
	}
	if f.Fault != "" {
		w.field("master_link_error", f.Fault)
	}
	w.field("slave_priority", srv.conf.Int("replica-priority"))
	w.field("slave_read_only", 1)
	w.field("replica_announced", boolNumber(srv.conf.Bool("replica-announced")))
}
