package server

import (
	"fmt"
	"net"
	"time"

	"github.com/redoubt-db/redoubt/conf/tlsconf"
	"github.com/redoubt-db/redoubt/internal/proxyheader"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/server/internal/admin"
	"github.com/redoubt-db/redoubt/server/internal/sentinelport"
)

// sentinelLinger is how long sentinel-port stays open after the node has disconnected its clients.
// They ask it for the master next, and some take seconds to give up on a Sentinel.
const sentinelLinger = 500 * time.Millisecond

// openSentinelPort serves the clients of Redis Sentinel, if sentinel-port is set.
func (srv *Server) openSentinelPort() error {
	view := srv.conf.View()
	port := view.Int("sentinel-port")
	if port == 0 {
		return nil
	}
	var listeners []net.Listener
	_, err := members.ListenAt(srv.host.Network, view, port, func(l net.Listener, _ string) {
		if l = proxyheader.Listener(l); view.Bool("tls-cluster") {
			l = srv.certificates.active.Listener(l)
		}
		listeners = append(listeners, l)
	})
	if err != nil {
		for _, l := range listeners {
			l.Close()
		}
		return fmt.Errorf("Could not create the listening socket of sentinel-port: %w", err)
	}
	isShard := func() bool { return srv.machine.Slots() != nil }
	if isShard() { // a group may become a shard while it runs, and must still be able to restart
		srv.log.Warn("sentinel-port refuses all queries, since this group is one of several shards")
	}
	srv.sentinelPort.Store(sentinelport.Serve(sentinelport.Options{
		Conf: srv.conf, RunID: srv.runID, Members: srv.sentinelMembers, Changed: srv.replica.Changed, IsShard: isShard,
		Log: srv.log, Commands: srv.clients.Table(), DownAfter: members.StatusAgeMax, ElectionTimeout: electionTimeout(srv.group),
		Term: func() uint64 { return srv.replica.Leader().Term },
		Admits: func(name, password string, needsPassword bool) bool {
			a := srv.users.FindForPassword(name)
			if a == nil {
				return false
			}
			u := a.User()
			return u != nil && u.Admits([]byte(password)) && !(needsPassword && u.NoPass)
		},
		CertificateUser:  srv.certificateUser,
		OnFailedLogin:    srv.recordFailedLogin,
		DataHasPassword:  func() bool { return !srv.users.Default().NoPass },
		OtherClientCount: func() int64 { return srv.clients.Count().CountedClients + srv.etcdConnections() },
	}, listeners))
	return nil
}

// closeSentinelPort returns after sentinelLinger, or at the deadline.
func (srv *Server) closeSentinelPort(deadline time.Time) {
	if s := srv.sentinelPort.Load(); s != nil {
		if s.Connections() > 0 {
			time.Sleep(min(sentinelLinger, time.Until(deadline)))
		}
		s.Close()
	}
}

// sentinelMembers returns the members whose addresses are known.
func (srv *Server) sentinelMembers() (list []sentinelport.Member) {
	leader, isOutOfService := srv.replica.Leader(), srv.state.OutOfServiceReason() != ""
	for _, m := range srv.group.Members() {
		status, _ := srv.group.LastStatus(m.NodeID)
		member := sentinelport.Member{SentinelPort: status.SentinelPort, RunID: status.RunID, AppliedIndex: status.AppliedIndex,
			Priority: status.ReplicaPriority, IsHidden: status.IsUnannounced, StatusAge: srv.group.Silence(m.NodeID),
			IsUnreachable: !srv.group.Answers(m), IsDown: !srv.group.IsServing(m)}
		if silence, ok := srv.replica.LastContact(m.NodeID); ok {
			member.IsSilent = silence >= electionTimeout(srv.group)
		}
		if m.NodeID == srv.replica.ID() {
			member = sentinelport.Member{IsSelf: true, RunID: srv.runID, AppliedIndex: srv.replica.Applied(),
				IsDown:   srv.stopping.Load() || isOutOfService,
				Priority: srv.conf.Int("replica-priority"), IsHidden: !srv.conf.Bool("replica-announced")}
		}
		member.IsLearner = m.Role != replica.Voter
		member.IsHidden = member.IsHidden || m.Role == replica.Local
		member.IsLeader = leader.Known && leader.ID == m.NodeID && !srv.readiness.isClaimed() && !(member.IsSelf && isOutOfService)
		if member.Host, member.Port = admin.SplitAddress(m.ClientAddress); member.Host != "" {
			list = append(list, member)
		}
	}
	return list
}

func (srv *Server) certificateUser(c net.Conn) string {
	if a := srv.users.FirstEnabled(tlsconf.UserNames(srv.conf.View(), tlsconf.StateOf(c))); a != nil {
		return a.Name
	}
	return ""
}

func electionTimeout(g *members.Group) time.Duration {
	_, ticks := g.JoinPlan.Timing.Ticks()
	return time.Duration(ticks) * members.Tick
}

func (srv *Server) recordFailedLogin(from string) {
	srv.stats.FailedLogins.Record(srv.log, from, srv.mono())
}
