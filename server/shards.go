package server

import (
	"context"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/server/internal/admin"
	"github.com/redoubt-db/redoubt/shards"
)

// newShards returns this node's part in a cluster of shards, and gives package shards what it needs
// of the node.
func (srv *Server) newShards() *shards.Cluster {
	return shards.New(shards.Options{
		State: &srv.state,
		Conf:  srv.conf, Log: srv.log, Clock: srv.clock, Writer: srv.writer, GrowthRefusal: srv.writer.GrowthGuard.Refusal,
		DescribeGroup: srv.ownShard, IsLeader: srv.isLeader, AddLogBytes: srv.diskSpace.Spend,
		ReplicateFrom:  srv.admin.SetReplicationSource,
		TransferLeader: srv.admin.MakeLeader, Alarms: srv.groupAlarms, ReplicaLink: srv.replicaLink,
		ClientsPaused:  func() bool { return srv.clients.Paused() },
		IsNewGroup:     func() bool { return srv.group.FormedNewGroup() },
		IsFirstStartup: func() bool { return srv.group.JoinPlan.IsFirstStartup && srv.group.JoinPlan.GroupID == 0 },
		ShardsPassword: func() string { return srv.users.ShardsKey() },
		ServeConsole:   srv.console.ServeShard,
		Connect:        func(ctx context.Context, address string) (net.Conn, error) { return srv.group.Connect(ctx, address) },
		CallRedis: func(ctx context.Context, address string, timeout time.Duration, args ...string) (client.Reply, error) {
			return srv.importer.QuerySource(ctx, address, timeout, args...)
		},
	})
}

// ownShard describes this group: the master first, and unreachable members last. While no leader is
// known, the first reachable voter is shown as the master. So clients find a running master, and
// all nodes name the same one.
func (srv *Server) ownShard() shards.Group {
	leader := srv.replica.Leader()
	var master, voters, learners, unreachable []shards.Node
	for _, m := range srv.group.Members() { // sorted by id
		n := shards.Node{ID: m.NodeID, Self: m.NodeID == srv.replica.ID(), IsVoter: m.Role == replica.Voter, Applied: srv.replica.Applied()}
		n.Host, n.Port = admin.SplitAddress(m.ClientAddress)
		n.PlainPort = srv.clientPort(m.NodeID, n.Port, false)
		_, n.RaftPort = admin.SplitAddress(m.RaftAddress)
		n.CertificateKeys = strings.Join(srv.group.CertificateKeys(m.NodeID), " ")
		leads := leader.Known && leader.ID == m.NodeID
		n.Hostname = srv.conf.String("cluster-announce-hostname")
		n.Up = n.Self || leads
		if !n.Self {
			h, responded := srv.group.LastStatus(m.NodeID)
			n.Hostname = h.Hostname
			n.Up = n.Up || responded && h.Age < members.StatusAgeMax && h.KnowsCluster()
			n.Applied = h.AppliedIndex
			if responded {
				n.LastResponse = srv.clock.WallClock().UnixMilli() - h.Age.Milliseconds()
			}
		}
		switch {
		case leads:
			master = append(master, n)
		case n.Up && n.IsVoter:
			voters = append(voters, n)
		case n.Up:
			learners = append(learners, n)
		default:
			unreachable = append(unreachable, n)
		}
	}
	return shards.Group{ID: srv.replica.Cluster(), Term: leader.Term, HasLeader: leader.Known,
		Nodes: slices.Concat(master, voters, learners, unreachable)}
}
