//go:build unix

package raftwire

import (
	"net"
	"syscall"
)

// nonblockingWriter writes as much to a connection as fits in the kernel's buffer.
type nonblockingWriter struct {
	conn          net.Conn
	rawConn       syscall.RawConn
	toWrite       []byte
	bytesWritten  int
	err           error
	writeCallback func(fd uintptr) bool // allocated once
}

// init finds the TCP connection below an encrypted one.
func (w *nonblockingWriter) init(conn net.Conn) {
	if w.conn = conn; conn == nil {
		return
	}
	if s, ok := conn.(*tlsConn); ok {
		w.conn = s.underlying.Conn
	}
	if c, ok := w.conn.(syscall.Conn); ok {
		w.rawConn, _ = c.SyscallConn()
	}
	w.writeCallback = func(fd uintptr) bool {
		for {
			if w.bytesWritten, w.err = writeNow(fd, w.toWrite); w.err != syscall.EINTR {
				return true
			}
		}
	}
}

// possible reports whether the connection can be written to in this way.
func (w *nonblockingWriter) possible() bool { return w.rawConn != nil }

// write returns the number of bytes written, which may be 0.
func (w *nonblockingWriter) write(b []byte) (int, error) {
	w.toWrite = b
	if err := w.rawConn.Write(w.writeCallback); err != nil {
		return 0, err
	}
	w.toWrite = nil
	if w.err == syscall.EAGAIN {
		return 0, nil
	}
	return max(w.bytesWritten, 0), w.err
}
