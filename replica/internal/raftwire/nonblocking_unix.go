//go:build unix

package raftwire

import (
	"net"
	"syscall"
)

// nonblockingWriter writes as much to a connection as fits in the kernel's buffer.
type nonblockingWriter struct {
	rawConn       syscall.RawConn
	toWrite       []byte
	bytesWritten  int
	err           error
	writeCallback func(fd uintptr) bool // allocated once
}

func (w *nonblockingWriter) init(conn *net.TCPConn) (err error) {
	w.writeCallback = func(fd uintptr) bool {
		for {
			if w.bytesWritten, w.err = writeNow(fd, w.toWrite); w.err != syscall.EINTR {
				return true
			}
		}
	}
	w.rawConn, err = conn.SyscallConn()
	return err
}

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
