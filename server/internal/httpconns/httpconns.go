// Package httpconns limits the connections of an HTTP server without keeping new clients out. A
// limit that stops accepting would let idle connections silence a liveness probe.
package httpconns

import (
	"net"
	"net/http"
	"slices"
	"sync"
)

// Limit closes a connection for each new one above its maximum: the one that has been without a
// request for longest, or else the one with the oldest request. Any goroutine may use it.
type Limit struct {
	connsMax int

	mu    sync.Mutex
	conns []connState // in the order of their last change
}

type connState struct {
	conn       net.Conn
	hasRequest bool
}

// NewLimit returns a limit of that many connections.
func NewLimit(connsMax int) *Limit { return &Limit{connsMax: connsMax} }

// OnState is the server's ConnState.
func (l *Limit) OnState(c net.Conn, state http.ConnState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.conns, func(s connState) bool { return s.conn == c })
	switch {
	case i >= 0:
		l.conns = slices.Delete(l.conns, i, i+1)
	case state != http.StateNew: // the limit has closed it
		return
	case len(l.conns) == l.connsMax:
		i = max(0, slices.IndexFunc(l.conns, func(s connState) bool { return !s.hasRequest }))
		l.conns[i].conn.Close()
		l.conns = slices.Delete(l.conns, i, i+1)
	}
	if state != http.StateClosed && state != http.StateHijacked {
		l.conns = append(l.conns, connState{c, state == http.StateActive})
	}
}
