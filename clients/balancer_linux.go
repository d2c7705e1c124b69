package clients

import (
	"github.com/redoubt-db/redoubt/clients/internal/evloop"
	"github.com/redoubt-db/redoubt/clients/internal/proxyheader"
)

// proxyHeaderReader owns a new socket until the first byte of the client itself arrives.
type proxyHeaderReader struct {
	evloop.ConnOwner // the owner from then on
	socket           *evloop.Conn
	conn             *eventLoopConn
	skipper          proxyheader.Skipper
}

func (r *proxyHeaderReader) Received(b []byte) {
	if b = r.skipper.Skip(b); len(b) == 0 {
		return
	}
	r.conn.isBalanced = r.conn.isBalanced || r.skipper.Found()
	r.socket.Owner = r.ConnOwner
	r.ConnOwner.Received(b)
}

func (c *eventLoopConn) IsBalanced() bool { return c.isBalanced }
