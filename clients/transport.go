package clients

import "net"

// transport is where a session's replies go. Its methods are called on the session's loop.
type transport interface {
	Write(b []byte) (int, error) // takes all of b, buffering what the socket does not; does not keep b
	Give(piece []byte)           // is Write without a copy: the piece belongs to the transport
	Buffered() int               // bytes written and not yet taken by the socket
	Halt(on bool)                // while it is on, nothing more is read of what the client sends
	Close()                      // what was written before is still sent, if the socket takes it at once
	Remote() string
	Local() string
	Kind() transportKind
}

type transportKind uint8

const (
	overTCP transportKind = iota + 1
	overTLS
	overUnix
)

// fdOf returns the file descriptor of a transport's socket, for CLIENT LIST. It returns 0 if the transport does not know it.
func fdOf(t transport) int {
	if f, ok := t.(interface{ Fd() int }); ok {
		return f.Fd()
	}
	return 0
}

func isLocal(t transport) bool {
	if t.Kind() == overUnix {
		return true
	}
	host, _, err := net.SplitHostPort(t.Remote())
	return err == nil && net.ParseIP(host).IsLoopback()
}

// tellsTaken reports whether a transport touches its session whenever the socket has taken bytes.
func tellsTaken(t transport) bool {
	_, tells := t.(interface{ Taken() })
	return tells
}
