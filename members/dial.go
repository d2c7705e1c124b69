package members

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/client"
)

// Dial connects to the client port of a member. It gives up when ctx is done.
func (g *Group) Dial(ctx context.Context, address string) (*client.Conn, error) {
	return g.dial(ctx, g.MemberPassword(), address)
}

// dial authenticates with the members' key. If there is none, or the other node does not know it
// yet, it authenticates as masteruser.
func (g *Group) dial(ctx context.Context, key, address string) (*client.Conn, error) {
	view := g.Conf.View()
	conn, err := dialPlain(ctx, view, address)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	c := client.NewConn(conn)
	if key != "" {
		if _, err = c.Do(dialMax, "AUTH", g.MemberUser, key); err == nil {
			return c, nil
		}
	}
	if password := view.String("masterauth"); password != "" && (err == nil || client.Refused(err)) {
		args := []string{"AUTH", password}
		if user := view.String("masteruser"); user != "" {
			args = []string{"AUTH", user, password}
		}
		_, err = c.Do(dialMax, args...)
	} else if client.Refused(err) {
		err = nil // the default user may need no password
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// dialPlain connects without authenticating, over TLS if members use it.
func dialPlain(ctx context.Context, view *conf.View, address string) (net.Conn, error) {
	config, err := tlsTo(view, address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, dialMax) // for the handshake, too
	defer cancel()
	if config == nil {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	return (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", address)
}

// requestHello sends RAFT HELLO to a client address over a new connection. key may be "".
func (g *Group) requestHello(key, address string) (*HelloReply, error) {
	c, err := g.dial(context.Background(), key, address)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	defer c.Close()
	r, err := c.Do(dialMax, "RAFT", "HELLO")
	var h *HelloReply
	if err == nil {
		h, err = parseHello(r)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	return h, nil
}
