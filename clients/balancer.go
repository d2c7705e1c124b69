package clients

import (
	"fmt"
	"net"

	"github.com/redoubt-db/redoubt/members"
)

// A client behind a load balancer cannot choose its member, and may be unable to reach the others.
// So it is shown one master without replicas. Sentinel clients and monitoring need the true roles
// at the same time, which is why this is a property of the connection and not of the node: it began
// with a PROXY header, or it came to balancer-port, for balancers that cannot send one.

// seesOneServer reports whether INFO and ROLE hide the members from the client. In cluster mode
// they must agree with CLUSTER NODES.
func seesOneServer(s *Session) bool {
	t, ok := s.conn.(interface{ IsBalanced() bool })
	return ok && t.IsBalanced() && s.svc.forwardsToShards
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
		cl.sockets = append(cl.sockets, listeningSocket{Listener: l, kind: kind, isBalanced: true})
		cl.listenAddresses = append(cl.listenAddresses, scheme+address)
	})
	if err != nil {
		return fmt.Errorf("Could not listen on balancer-port at %s: %w", address, err)
	}
	return nil
}

func (c *goroutineConn) IsBalanced() bool { return c.isBalanced.Load() }
