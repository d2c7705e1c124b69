// Package proxyheader skips the header of the PROXY protocol, version 1 or 2, which a load balancer
// may send before the first byte of its client.
//
// No port requires a header, and its addresses never stand for the client's. So a client that
// forges one gains no rights, and no list of trusted balancers is needed.
package proxyheader

import (
	"bytes"
	"errors"
	"net/netip"
	"strings"
)

// A header of version 2 is the signature, a byte of version and command, one of address family, two
// of length, and that many further bytes. One of version 1 is a line, such as
// "PROXY TCP4 192.0.2.1 192.0.2.2 49152 6379\r\n". No RESP, HTTP or TLS request begins like them.
const (
	signature    = "\r\n\r\n\x00\r\nQUIT\n"
	fixedBytes   = len(signature) + 4
	commandMask  = 0x0f
	commandLocal = 0
	lineBytesMax = 107 // the specification's limit, with CRLF
)

// ErrMalformed means that the connection must be closed. An answer would shift later replies.
var ErrMalformed = errors.New("the PROXY line does not end with CRLF within 107 bytes")

// Origin is the kind of client that a header reveals. A larger value is more specific.
type Origin int32

const (
	// Direct connections have no header.
	Direct Origin = iota
	// Relayed connections belong to a client of the balancer.
	Relayed
	// Local connections have a header that names no client. They are the balancer's health checks,
	// or those of its clients that have no IP address, as on a Unix socket.
	Local
)

// Skipper removes the header from the input of one connection. The zero value is ready for use.
type Skipper struct {
	header    []byte // so far; of version 2, only the fixed part
	bytesLeft int    // after the fixed part of version 2
	isDecided bool   // header is complete, or empty because there is none
}

// Skip takes the next input, and returns the client's part of it, which may alias b. The beginning
// of a header is withheld until it is complete, or turns out to be something else.
func (s *Skipper) Skip(b []byte) ([]byte, error) {
	for ; !s.isDecided && len(b) > 0; b = b[1:] {
		if len(s.header) == 0 && b[0] != signature[0] && b[0] != 'P' { // saves most connections an allocation
			s.isDecided = true
			break
		}
		s.header = append(s.header, b[0])
		switch h := s.header; {
		case agrees(h, signature):
			if s.isDecided = len(h) == fixedBytes; s.isDecided {
				s.bytesLeft = int(h[fixedBytes-2])<<8 | int(h[fixedBytes-1])
			}
		case agrees(h, "PROXY TCP4 "), agrees(h, "PROXY TCP6 "), agrees(h, "PROXY UNKNOWN"):
			s.isDecided = len(h) <= lineBytesMax && bytes.HasSuffix(h, []byte("\r\n"))
			if !s.isDecided && (b[0] == '\n' || len(h) >= lineBytesMax) {
				return nil, ErrMalformed
			}
		default:
			s.header, s.isDecided = nil, true
			return append(h, b[1:]...), nil
		}
	}
	n := min(s.bytesLeft, len(b))
	s.bytesLeft -= n
	return b[n:], nil
}

// agrees reports whether one of the two begins with the other.
func agrees(input []byte, prefix string) bool {
	n := min(len(input), len(prefix))
	return string(input[:n]) == prefix[:n]
}

// Origin may be called once Skip has returned a byte. peer is the remote address of the socket:
// version 1 has no command LOCAL, so a health check names the balancer itself as its client.
func (s *Skipper) Origin(peer string) Origin {
	switch {
	case len(s.header) == 0:
		return Direct
	case s.header[0] == signature[0]:
		if s.header[len(signature)]&commandMask == commandLocal {
			return Local
		}
		return Relayed
	}
	fields := strings.Fields(string(s.header)) // PROXY, protocol, source, destination, and their ports
	if len(fields) < 6 || fields[1] == "UNKNOWN" || isAddress(peer, fields[2], fields[4]) {
		return Local
	}
	return Relayed
}

func isAddress(address, host, port string) bool {
	a, err := netip.ParseAddrPort(address)
	b, otherErr := netip.ParseAddr(host)
	return err == nil && otherErr == nil && a.Addr().Unmap() == b.Unmap() && strings.HasSuffix(address, ":"+port)
}
