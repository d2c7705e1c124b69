//go:build !unix

package raftwire

import "net"

// now does not write on this system; dragonboat does.
type now struct{ conn net.Conn }

func (w *now) init(conn net.Conn) {
	if w.conn = conn; conn != nil {
		if s, ok := conn.(*tlsConn); ok {
			w.conn = s.below.Conn
		}
	}
}

func (w *now) possible() bool { return false }

func (w *now) write([]byte) (int, error) { return 0, nil }

func withRawReads(conn net.Conn) net.Conn { return conn }
