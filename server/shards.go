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

// newShards returns this node's part in a cluster of shards, and gives package shards what it needs of the node.
func (srv *Server) newShards() *shards.Cluster {
	return shards.New(shards.Options{
		Conf: srv.conf, Log: srv.log, Clock: srv.clock, Writer: srv.writer,
		Group: srv.ownShard, Leads: srv.leads, Spend: srv.disk.Spend, Follow: srv.followMaster, Lead: srv.makeLeader,
		Paused: func() bool { return srv.clients.Paused() },
		Founds: func() bool { return srv.group.Founds() },
		Key:    func() string { return srv.users.ShardsKey() },
		AskRedis: func(ctx context.Context, address string, within time.Duration, args ...string) (client.Reply, error) {
			return srv.intake.Ask(ctx, address, within, args...)
		},
	})
}

// raftShard runs RAFT SHARD.
func (srv *Server) raftShard(s *clients.Session, args [][]byte) resp.Value {
	own := argv.Clone(args[2:])
	return srv.withShards(s, func() resp.Value { return srv.shards.Operate(own) })
}

// raftShardCall runs RAFT SHARD-CALL.
func (srv *Server) raftShardCall(s *clients.Session, args [][]byte) resp.Value {
	verb, question := string(args[2]), bytes.Clone(args[3])
	return srv.withShards(s, func() resp.Value { return srv.shards.Answer(verb, question) })
}

// withShards is Session.Later for work that may wait for other shards.
func (srv *Server) withShards(s *clients.Session, work func() resp.Value) resp.Value {
	finish := s.Wait()
	srv.shards.Go(func() {
		v := work()
		finish(func() resp.Value { return v })
	})
	return resp.None
}

// submitDirectives proposes directives of all nodes: in the first shard, if there are several.
func (srv *Server) submitDirectives(pairs [][2]string, done commit.Decided) {
	request := members.ConfigRequest(pairs)
	if srv.machine.Slots() == nil {
		srv.writer.Submit(0, request, done)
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

// makeLeader returns when a member leads the group.
func (srv *Server) makeLeader(node uint64) error {
	ctx, cancel := context.WithTimeout(context.Background(), members.ChangeMax)
	defer cancel()
	return srv.replica.Transfer(ctx, node)
}

// followMaster is REPLICAOF for RAFT SHARD FOLLOW. An empty address stands for NO ONE.
func (srv *Server) followMaster(address string) error {
	switch now := srv.machine.Followed(); {
	case address == "" && !now.Active(), now.Active() && now.Source == address && !srv.intake.GaveUp(now.Run):
		return nil
	case address != "":
		return srv.intake.Begin(address)
	case now.Phase == sm.FollowCopying && srv.intake.Quiet() < followFresh:
		return errors.New("a shard has only a part of the data of " + now.Source + " so far; repeat the command when it has all")
	}
	return srv.intake.End()
}
