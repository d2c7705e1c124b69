//go:build !unix

package raftwire

import "net"

// nonblockingWriter does not write on this system; dragonboat does.
type nonblockingWriter struct{ conn net.Conn }

func (w *nonblockingWriter) init(conn net.Conn) {
	if w.conn = conn; conn != nil {
		if s, ok := conn.(*tlsConn); ok {
			w.conn = s.underlying.Conn
		}
	}
}

func (w *nonblockingWriter) possible() bool { return false }

func (w *nonblockingWriter) write([]byte) (int, error) { return 0, nil }

func withRawReads(conn net.Conn) net.Conn { return conn }
