package server

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards"
	"github.com/redoubt-db/redoubt/sm"
)

// newShards returns this node's part in a cluster of shards, and gives package shards what it needs
// of the node.
func (srv *Server) newShards() *shards.Cluster {
	return shards.New(shards.Options{
		Conf: srv.conf, Log: srv.log, Clock: srv.clock, Writer: srv.writer, GrowthRefusal: srv.writer.GrowthGuard.Refusal,
		DescribeGroup: srv.ownShard, IsLeader: srv.isLeader, AddLogBytes: srv.diskSpace.Spend, ReplicateFrom: srv.setReplicationSource,
		TransferLeader: srv.makeLeader, Alarms: srv.groupAlarms, ReplicaLink: srv.replicaLink,
		ClientsPaused:  func() bool { return srv.clients.Paused() },
		IsNewGroup:     func() bool { return srv.group.FormedNewGroup() },
		ShardsPassword: func() string { return srv.users.ShardsKey() },
		ServeConsole:   srv.console.ServeShard,
		CallRedis: func(ctx context.Context, address string, timeout time.Duration, args ...string) (client.Reply, error) {
			return srv.importer.QuerySource(ctx, address, timeout, args...)
		},
	})
}

// raftShard runs RAFT SHARD.
func (srv *Server) raftShard(s *clients.Session, args [][]byte) resp.Value {
	copied := argv.Clone(args[2:])
	return srv.runOnShardWorker(s, func() resp.Value { return srv.shards.Operate(copied) })
}

// raftShardCall runs RAFT SHARD-CALL.
func (srv *Server) raftShardCall(s *clients.Session, args [][]byte) resp.Value {
	verb, request := string(args[2]), bytes.Clone(args[3])
	return srv.runOnShardWorker(s, func() resp.Value { return srv.shards.HandleCall(verb, request) })
}

// runOnShardWorker is Session.RunOnPool for work that may wait for other shards.
func (srv *Server) runOnShardWorker(s *clients.Session, work func() resp.Value) resp.Value {
	finish := s.Suspend()
	srv.shards.Go(func() {
		v := work()
		finish(func() resp.Value { return v })
	})
	return resp.None
}

// submitDirectives proposes replicated directives. In a cluster of several shards, they go to the
// first shard.
func (srv *Server) submitDirectives(pairs [][2]string, done commit.ReplyCallback) {
	request := members.ConfigRequest(pairs)
	if srv.machine.Slots() == nil {
		srv.writer.SubmitDurable(0, request, done)
		return
	}
	srv.shards.Go(func() {
		reply, err := srv.shards.RunCommon(request)
		if err != nil {
			reply = shards.ErrorReply(err).Encode(resp.RESP2)
		}
		done(reply, err != nil)
	})
}

// makeLeader transfers the leadership to a member, and returns when that is done.
func (srv *Server) makeLeader(node uint64) error {
	ctx, cancel := context.WithTimeout(context.Background(), members.ChangeMax)
	defer cancel()
	return srv.replica.Transfer(ctx, node)
}

// setReplicationSource is REPLICAOF for RAFT SHARD FOLLOW. An empty address stands for NO ONE.
func (srv *Server) setReplicationSource(address string) error {
	switch source := srv.machine.ReplicationSource(); {
	case address == "" && !source.Active(), source.Active() && source.Address == address && !srv.importer.GaveUp(source.LeaderRunNumber):
		return nil
	case address != "":
		return srv.importer.StartReplication(address)
	case source.Phase == sm.ReplicationCopying && srv.importer.IdleTime() < copyStallTimeout:
		return errors.New("a shard has only a part of the data of " + source.Address + " so far; repeat the command when it has all")
	}
	return srv.importer.StopReplication()
}
