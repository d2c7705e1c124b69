package server

import (
	"cmp"
	"crypto/tls"
	"net"
	"time"

	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/conf/tlsconf"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp/words"
	"github.com/redoubt-db/redoubt/sm"
)

// removedGrace is the time between a node's removal from the cluster and the end of its process. In this time a client that asked for the removal
// gets its reply.
const removedGrace = 300 * time.Millisecond

// newGroup returns the cluster group, and gives package members the functions of the server that it needs.
func (srv *Server) newGroup(dir string) *members.Group {
	return members.New(members.Options{
		Conf: srv.conf, Log: srv.log, Clock: srv.clock, Dir: dir, Run: srv.runID, Semantics: srv.knows, Memory: srv.memory,
		Submit:   func(request [][]byte, done func(reply []byte, failed bool)) { srv.writer.Submit(0, request, done) },
		Await:    func(request ...[]byte) error { return srv.writer.Await(0, request...) },
		Ready:    srv.isReady,
		Loading:  srv.loading.Load,
		User:     accounts.MembersUser,
		Key:      srv.users.MembersKey,
		Listen:   srv.listenForMembers,
		Admits:   srv.users.Admits,
		Faults:   srv.faults,
		Followed: srv.toldHeld,
		Asked: func() {
			srv.writer.Guard.MostFull.Store(!srv.group.QuorumHasRoom())
			srv.leadSentinels()
			srv.reviewUsers()
		},
	})
}

// listenForMembers opens the port for questions of other members. The port is open before the node can serve clients.
func (srv *Server) listenForMembers() (list []net.Listener, err error) {
	view := srv.conf.View()
	var secure *tls.Config
	if view.Bool("tls-cluster") {
		if secure, err = tlsconf.Clients(view); err != nil {
			return nil, err
		}
	}
	_, err = members.ListenAt(view, members.ClientPort(view), func(l net.Listener, _ string) {
		if secure != nil {
			l = tls.NewListener(l, secure)
		}
		list = append(list, l)
	})
	if err != nil {
		for _, l := range list {
			l.Close()
		}
		return nil, err
	}
	return list, nil
}

// placeMembers takes over the addresses of the members from the log. The goroutine that applies calls it.
func (srv *Server) placeMembers(list []sm.Member) {
	srv.group.Place(list)
	srv.group.Look()
}

// leads reports whether this node is the leader, as far as it knows.
func (srv *Server) leads() bool { return srv.group.Leads() }

// clientPort returns the port at which a client can reach a member. With tls-cluster, port is the member's port for TLS. Then a client without TLS
// gets the member's plain port instead, if it has one.
func (srv *Server) clientPort(node uint64, port int, secure bool) int {
	if !srv.conf.Bool("tls-cluster") || secure {
		return port
	}
	plain := srv.group.PlainPort()
	if node != srv.replica.ID() {
		h, _ := srv.group.Last(node)
		plain = h.Plain
	}
	return cmp.Or(plain, port)
}

// leadSentinels tells the Sentinels that watch this node which member is the leader. It tells nothing to a Sentinel that watches an address of no
// member: that address may lead to the leader in a way that this node does not know.
func (srv *Server) leadSentinels() {
	leader := srv.replica.Leader()
	if !leader.Known {
		return
	}
	address, members := "", map[string]bool{}
	for _, m := range srv.group.Members() {
		if m.Node == leader.ID {
			address = m.Client
		}
		members[m.Client] = true
	}
	if address != "" {
		srv.clients.Publish(srv.sentinels.Answers(address, func(a string) bool { return members[a] }, srv.mono()))
	}
}

// endWhenRemoved waits until this node is removed from its cluster, and ends the process then. It returns when the group ends.
func (srv *Server) endWhenRemoved() {
	select {
	case <-srv.replica.Removed():
	case <-srv.group.Life().Done():
		return
	}
	srv.log.Error("This node was removed from its cluster and serves no more")
	time.Sleep(removedGrace)
	srv.fatal(words.OneLine(replica.ErrRemoved.Error()))
}

// reviewUsers hands the users to the group if the start could not: see accounts.Users.Review. It is called once a second.
func (srv *Server) reviewUsers() {
	if !srv.loading.Load() { // the start itself hands the users over
		membership := srv.replica.Membership()
		srv.users.Review(srv.leads() && len(membership.Voters)+len(membership.Learners) > 1, srv.pool.Run)
	}
}
