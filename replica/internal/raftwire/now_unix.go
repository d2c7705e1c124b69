//go:build unix

package raftwire

import (
	"net"
	"syscall"
)

// now writes as much to a connection as the kernel's buffer has room for.
type now struct {
	conn net.Conn
	raw  syscall.RawConn
	out  []byte
	n    int
	err  error
	call func(fd uintptr) bool // made once
}

// init finds the TCP connection below an encrypted one.
func (w *now) init(conn net.Conn) {
	if w.conn = conn; conn == nil {
		return
	}
	if s, ok := conn.(*secured); ok {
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
func (w *now) possible() bool { return w.raw != nil }

// write returns the number of bytes written, which may be 0.
func (w *now) write(b []byte) (int, error) {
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
