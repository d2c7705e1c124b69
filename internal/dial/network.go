package dial

import (
	"context"
	"net"
)

// Network replaces the system's TCP in a simulation: see docs/design/simulation.md. Nil is the
// system's.
type Network interface {
	Listen(address string) (net.Listener, error)
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// Listen is net.Listen on a Network.
func Listen(n Network, family, address string) (net.Listener, error) {
	if n != nil {
		return n.Listen(address)
	}
	return net.Listen(family, address)
}

func (d *Dialer) connect(ctx context.Context, address string) (net.Conn, error) {
	if d.Network != nil {
		return d.Network.Dial(ctx, address)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}
