package server

import (
	"cmp"
	"time"

	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/conf/tlsconf"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp/words"
	"github.com/redoubt-db/redoubt/sm"
)

// removedGrace is the minimum time between a node's removal from the group and the exit of its
// process. It lets the node's last messages and replies arrive.
const removedGrace = 300 * time.Millisecond

// newGroup returns this node's members.Group, with the server functions that it needs.
func (srv *Server) newGroup(dir string) *members.Group {
	return members.New(members.Options{
		Conf: srv.conf, Log: srv.log, Clock: srv.clock, DataDir: dir, RunID: srv.runID, NewestSemantics: srv.newestSemantics,
		ParentContext:        srv.host.Context,
		Network:              srv.host.Network,
		TLS:                  srv.certificates.active,
		MemoryLimitBytes:     srv.memoryLimitBytes,
		SoftMemoryLimitBytes: srv.softMemoryLimitBytes,
		Submit:               func(request [][]byte, done func(reply []byte, failed bool)) { srv.writer.Submit(0, request, done) },
		SubmitAndWait:        func(request ...[]byte) error { return srv.writer.Await(0, request...) },
		IsLogReplayed:        srv.logReplayed,
		State:                &srv.state,
		IsStopping:           srv.stopping.Load,
		MemberUser:           accounts.MembersUser,
		MemberPassword:       srv.users.MembersKey,
		OpenEarlyPort:        srv.openEarlyPort,
		Authenticate:         func(auth [][]byte) bool { return !srv.users.MayRevoke(auth) && srv.users.Admits(auth) },
		DefaultLacksHello:    func() bool { return srv.lacksRaftPermission(srv.users.DefaultAccount().Rights(), "raft|hello") },
		CheckEmptyGroup:      func() error { return srv.importer.CheckEmptyGroup(dir) },
		FreeDiskBytes:        func() int64 { return cmp.Or(srv.cacheDisk.FreeBytes(), srv.diskSpace.LastFree()) },
		LocalAlarms:          srv.localAlarms,
		FeedCompactionLimit:  srv.advertisedCompactionLimit,
		BackupPolicy:         func() string { return srv.continuousBackup.ownSettings().Policy() },
		OnHelloRound: func() {
			srv.writer.GrowthGuard.QuorumDiskFull.Store(!srv.group.QuorumHasDiskSpace())
			srv.notifySentinels()
			srv.sentinelPort.Load().Refresh()
			srv.reviewUsers()
		},
	})
}

// tlsPeers returns the other members or shards that verify this node's certificates, if any.
func (srv *Server) tlsPeers() tlsconf.Peers {
	if !srv.group.Running() || len(srv.group.AllMembers()) < 2 && srv.machine.Slots() == nil {
		return tlsconf.Peers{}
	}
	return tlsconf.Peers{Hosts: srv.group.OwnAddresses.Hosts(), AreOnlyShards: len(srv.group.AllMembers()) < 2}
}

// onMembers adopts the members' addresses from the log. The apply goroutine calls it.
func (srv *Server) onMembers(list []sm.Member) {
	srv.group.SetAddresses(list)
	srv.group.RequestRound()
}

// isLeader reports whether this node is the leader, as far as it knows.
func (srv *Server) isLeader() bool { return srv.group.IsLeader() }

// clientPort returns the port at which a client can reach a member. With tls-cluster, port is the
// member's port for TLS. Then a client without TLS gets the member's plain port instead, if it has
// one.
func (srv *Server) clientPort(node uint64, port int, secure bool) int {
	if !srv.conf.Bool("tls-cluster") || secure {
		return port
	}
	plain := srv.group.PlainPort()
	if node != srv.replica.ID() {
		h, _ := srv.group.LastStatus(node)
		plain = h.PlainPort
	}
	return cmp.Or(plain, port)
}

// notifySentinels tells the Sentinels that watch this node which member is the leader. It skips a
// Sentinel that watches an address of no member: that address may reach the leader in a way that
// this node does not know.
func (srv *Server) notifySentinels() {
	leader := srv.replica.Leader()
	if !leader.Known {
		return
	}
	address, members := "", map[string]bool{}
	for _, m := range srv.group.Members() {
		if m.NodeID == leader.ID {
			address = m.ClientAddress
		}
		members[m.ClientAddress] = true
	}
	if address != "" {
		srv.clients.Publish(srv.sentinels.Corrections(address, func(a string) bool { return members[a] }, srv.mono()))
	}
}

// exitWhenRemoved exits the process when this node is removed from its group. It returns if the
// group stops first.
func (srv *Server) exitWhenRemoved() {
	select {
	case <-srv.replica.Removed():
	case <-srv.group.Context().Done():
		return
	}
	if srv.group.Lifecycle.MayRejoin() {
		if srv.stopping.Load() {
			srv.skipsShutdownDelay.Store(true) // it can serve no longer
		} else {
			lifecycleSteps{srv}.restart("its group has replaced it while it was lost")
		}
		return
	}
	srv.log.Error("This node was removed from its cluster and serves no more")
	if srv.state.IsStarting() {
		time.Sleep(removedGrace)
	} else {
		srv.skipsShutdownDelay.Store(true)
		_ = srv.Close() // drains the clients; the store is not needed again
	}
	srv.onFatal(words.OneLine(replica.ErrRemoved.Error()))
}

// reviewUsers replicates this node's users if that was not possible at startup: see
// accounts.Users.Review. It is called once a second.
func (srv *Server) reviewUsers() {
	if !srv.state.IsStarting() { // startup replicates the users itself
		membership := srv.replica.Membership()
		srv.users.Review(srv.isLeader() && len(membership.Voters)+len(membership.Learners)+len(membership.Locals) > 1, srv.workerPool.Run)
	}
}
