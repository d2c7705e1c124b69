//go:build unix

package raftwire

import (
	"net"
	"syscall"
)

// nonblockingWriter writes as much to a connection as fits in the kernel's buffer.
type nonblockingWriter struct {
	conn net.Conn
	raw  syscall.RawConn
	out  []byte
	n    int
	err  error
	call func(fd uintptr) bool // allocated once
}

// init finds the TCP connection below an encrypted one.
func (w *nonblockingWriter) init(conn net.Conn) {
	if w.conn = conn; conn == nil {
		return
	}
	if s, ok := conn.(*tlsConn); ok {
		w.conn = s.below.Conn
	}
	if c, ok := w.conn.(syscall.Conn); ok {
		w.raw, _ = c.SyscallConn()
	}
	w.call = func(fd uintptr) bool {
		for {
			if w.n, w.err = writeNow(fd, w.out); w.err != syscall.EINTR {
				return true
			}
		}
	}
}

// possible reports whether the connection can be written to in this way.
func (w *nonblockingWriter) possible() bool { return w.raw != nil }

// write returns the number of bytes written, which may be 0.
func (w *nonblockingWriter) write(b []byte) (int, error) {
	w.out = b
	if err := w.raw.Write(w.call); err != nil {
		return 0, err
	}
	w.out = nil
	if w.err == syscall.EAGAIN {
		return 0, nil
	}
	return max(w.n, 0), w.err
}
