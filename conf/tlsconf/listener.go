package tlsconf

import (
	"crypto/tls"
	"net"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/conf"
)

// Current holds the TLS configuration for new client connections. Each configuration has its own
// session ticket keys. So a client cannot resume a session from an earlier configuration if its
// certificate is no longer accepted.
type Current struct {
	active   atomic.Pointer[tls.Config]
	prepared *tls.Config
}

// Prepare builds a configuration from the directives and the files that they name. Use puts it in
// force. Only one goroutine at a time may call Prepare and Use.
func (c *Current) Prepare(view *conf.View) (err error) {
	c.prepared, err = Clients(view)
	return err
}

// Use puts the configuration that Prepare has built in force for new connections.
func (c *Current) Use() { c.active.Store(c.prepared) }

// Config returns the configuration that is in force. The caller must not change it.
func (c *Current) Config() *tls.Config { return c.active.Load() }

// Listener returns a TLS listener on top of plain. Each connection keeps the configuration that was
// in force when it was accepted.
func (c *Current) Listener(plain net.Listener) net.Listener { return &listener{plain, c} }

type listener struct {
	net.Listener
	current *Current
}

// Accept returns the next connection without waiting for its TLS handshake.
func (l *listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return tls.Server(c, l.current.active.Load()), nil
}
