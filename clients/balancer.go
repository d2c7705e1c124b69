package clients

import (
	"fmt"
	"net"

	"github.com/redoubt-db/redoubt/internal/proxyheader"
	"github.com/redoubt-db/redoubt/members"
)

// A client behind a load balancer cannot choose its member, and may be unable to reach the others.
// So it is shown one master without replicas. Sentinel clients and monitoring need the true roles
// at the same time, which is why this is a property of the connection and not of the node: it began
// with a PROXY header, or it came to balancer-port, for balancers that cannot send one.

// seesOneServer reports whether INFO and ROLE hide the members from the client. In cluster mode
// they must agree with CLUSTER NODES.
//
// A health check that expects role:master must fail at a member without a leader. It passes at the
// followers that have one: they accept writes, and a real client may send the same header. Relayed
// clients see a master even during an election, because some ask only once.
func seesOneServer(s *Session) bool {
	t, ok := s.conn.(interface{ Origin() proxyheader.Origin })
	if !ok || t.Origin() == proxyheader.Direct || !s.svc.forwardsToShards {
		return false
	}
	return t.Origin() == proxyheader.Relayed || s.svc.replica.Leader().Known
}

// listenForBalancer opens balancer-port, if it is set.
func (cl *clientListeners) listenForBalancer() error {
	view := cl.svc.conf.View()
	port, kind, scheme := view.Int("balancer-port"), overTCP, "tcp://"
	if port == 0 {
		return nil
	}
	if view.Int("tls-port") != 0 {
		kind, scheme = overTLS, "tls://"
	}
	address, err := members.ListenAt(view, port, func(l net.Listener, address string) {
		cl.sockets = append(cl.sockets, listeningSocket{Listener: l, kind: kind, origin: proxyheader.Relayed})
		cl.listenAddresses = append(cl.listenAddresses, scheme+address)
	})
	if err != nil {
		return fmt.Errorf("Could not listen on balancer-port at %s: %w", address, err)
	}
	return nil
}

func (c *goroutineConn) Origin() proxyheader.Origin {
	if c.afterHeader == nil {
		return c.origin
	}
	return max(c.origin, c.afterHeader.Origin())
}
