package sockets

import (
	"github.com/redoubt-db/redoubt/clients/internal/sockets/evloop"
	"github.com/redoubt-db/redoubt/internal/proxyheader"
)

// proxyHeaderReader owns a new socket until the first byte of the client itself arrives.
type proxyHeaderReader struct {
	evloop.ConnOwner // the owner from then on
	socket           *evloop.Conn
	conn             *eventLoopConn
	skipper          proxyheader.Skipper
}

func (r *proxyHeaderReader) Received(b []byte) {
	b, err := r.skipper.Skip(b)
	if err != nil {
		r.socket.CloseRead()
		r.ConnOwner.Ended(err)
	}
	if len(b) == 0 {
		return
	}
	r.conn.origin = max(r.conn.origin, r.skipper.Origin(r.conn.remoteAddr))
	r.socket.Owner = r.ConnOwner
	r.ConnOwner.Received(b)
}

func (c *eventLoopConn) Origin() proxyheader.Origin { return c.origin }
