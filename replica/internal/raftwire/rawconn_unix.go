//go:build unix

package raftwire

import (
	"io"
	"net"
	"syscall"
)

// rawReadConn reads a connection with readNow. It blocks like other connections, and obeys the same
// deadlines. Only one goroutine reads.
type rawReadConn struct {
	*net.TCPConn
	rawConn      syscall.RawConn
	readBuf      []byte
	bytesRead    int
	err          error
	readCallback func(fd uintptr) bool // allocated once
}

// withRawReads wraps a TCP connection in a rawReadConn, and returns other connections unchanged.
func withRawReads(conn net.Conn) net.Conn {
	c, ok := conn.(*net.TCPConn)
	if !ok {
		return conn
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return conn
	}
	q := &rawReadConn{TCPConn: c, rawConn: raw}
	q.readCallback = func(fd uintptr) bool {
		for {
			q.bytesRead, q.err = readNow(fd, q.readBuf)
			if q.err != syscall.EINTR {
				return q.err != syscall.EAGAIN // if there is nothing to read, the poller waits and calls again
			}
		}
	}
	return q
}

func (c *rawReadConn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	c.readBuf = b
	err := c.rawConn.Read(c.readCallback)
	c.readBuf = nil
	switch {
	case err != nil:
		return 0, err
	case c.err != nil:
		return 0, &net.OpError{Op: "read", Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: c.err}
	case c.bytesRead == 0:
		return 0, io.EOF
	}
	return c.bytesRead, nil
}
