package sockets

import (
	"crypto/tls"
	"net"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/sockets/evloop"
)

// Transport is where a session's replies go. Its methods are called on the session's loop.
type Transport interface {
	Write(b []byte) (int, error) // accepts all of b, buffering what the socket does not; does not retain b
	Give(piece []byte)           // is Write without a copy: nobody may change the piece any more
	Buffered() int               // bytes written and not yet accepted by the socket; exact only after Flush
	Flush()                      // offers the socket what is collected for one system call with other connections
	PauseReading(on bool)        // while on is true, nothing more is read from the client
	ReadNow() bool               // reads once, also while paused, and reports whether there was input; it may be unable to
	MemoryBytes() int            // in addition to Buffered
	Close()                      // earlier writes are still sent, if the socket accepts them at once
	CloseWrite()                 // ends the output after all earlier writes; input is still read
	// PeerHasClosed is false if that is unknown: see evloop.Conn.PeerHasClosed.
	PeerHasClosed() (closed bool, silence time.Duration)
	UnreadBytes() int // in the socket; 0 if that is unknown
	Remote() string
	Local() string
	Kind() Kind
}

// Kind says what a connection runs over.
type Kind uint8

// The kinds.
const (
	TCP Kind = iota + 1
	TLS
	Unix
)

// Peer is what the kernel knows of a client.
type Peer = evloop.Peer

// PeerOf returns the zero value if the transport does not know. Any goroutine may call it.
func PeerOf(t Transport) Peer {
	if t, ok := t.(interface{ Peer() Peer }); ok {
		return t.Peer()
	}
	return Peer{}
}

// SetProbing makes the kernel probe a silent TCP connection each second, while on is true. The
// answer shows in Peer.AckAge, or is a reset.
func SetProbing(t Transport, on bool) {
	if t, ok := t.(interface{ setProbing(bool) }); ok {
		t.setProbing(on)
	}
}

// FDOf returns the file descriptor of a transport's socket, for CLIENT LIST. It returns 0 if the
// transport does not know it.
func FDOf(t Transport) int {
	if f, ok := t.(interface{ Fd() int }); ok {
		return f.Fd()
	}
	return 0
}

// TLSStateOf returns the TLS state of a transport that has received input. Without TLS, that is the
// zero value.
func TLSStateOf(t Transport) tls.ConnectionState {
	if secure, ok := t.(interface{ tlsState() tls.ConnectionState }); ok {
		return secure.tlsState()
	}
	return tls.ConnectionState{}
}

// IsLocal reports whether the client is on this machine.
func IsLocal(t Transport) bool {
	if t.Kind() == Unix {
		return true
	}
	host, _, err := net.SplitHostPort(t.Remote())
	return err == nil && net.ParseIP(host).IsLoopback()
}

// ReportsDrained reports whether a transport marks its session dirty whenever the socket has
// accepted bytes.
func ReportsDrained(t Transport) bool {
	_, ok := t.(interface{ Drained() })
	return ok
}
