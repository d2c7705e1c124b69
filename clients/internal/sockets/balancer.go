package sockets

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

// listenForBalancer opens balancer-port, if it is set.
func (srv *Server) listenForBalancer() error {
	view := srv.Conf.View()
	port, kind, scheme := view.Int("balancer-port"), TCP, "tcp://"
	if port == 0 {
		return nil
	}
	if view.Int("tls-port") != 0 {
		kind, scheme = TLS, "tls://"
	}
	address, err := members.ListenAt(srv.Network, view, port, func(l net.Listener, address string) {
		srv.sockets = append(srv.sockets, listeningSocket{Listener: l, kind: kind, origin: proxyheader.Relayed})
		srv.listenAddresses = append(srv.listenAddresses, scheme+address)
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

// OriginOf tells how the client of a transport has come.
func OriginOf(t Transport) proxyheader.Origin {
	if t, ok := t.(interface{ Origin() proxyheader.Origin }); ok {
		return t.Origin()
	}
	return proxyheader.Direct
}
