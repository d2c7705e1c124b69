// Package proxyheader skips the header of the PROXY protocol, version 2, which a load balancer may
// send before the first byte of its client.
//
// Only the presence of a header matters. Its addresses are ignored, so a client that forges one
// gains no rights, and no list of trusted balancers is needed.
package proxyheader

import (
	"net"
	"sync/atomic"
)

// A header is the signature, two bytes of version and address family, two of length, and that many
// further bytes. Neither RESP nor TLS begins with the signature.
const (
	signature    = "\r\n\r\n\x00\r\nQUIT\n"
	lengthOffset = len(signature) + 2
	fixedBytes   = lengthOffset + 2
)

// Skipper removes the header from the input of one connection. The zero value is ready for use.
type Skipper struct {
	offset    int // in the header, up to fixedBytes
	bytesLeft int // after the fixed part
	isAbsent  bool
}

// Skip takes the next input, and returns the client's part of it, which may alias b. The beginning
// of a signature is withheld until it is complete, or turns out to be something else.
func (s *Skipper) Skip(b []byte) []byte {
	for ; !s.isAbsent && s.offset < fixedBytes && len(b) > 0; s.offset, b = s.offset+1, b[1:] {
		if s.offset >= lengthOffset {
			s.bytesLeft = s.bytesLeft<<8 | int(b[0])
		} else if s.offset < len(signature) && b[0] != signature[s.offset] {
			if s.isAbsent = true; s.offset == 0 {
				return b
			}
			return append([]byte(signature[:s.offset]), b...)
		}
	}
	n := min(s.bytesLeft, len(b))
	s.bytesLeft -= n
	return b[n:]
}

// Found reports whether the input began with a header. It is final once Skip has returned a byte.
func (s *Skipper) Found() bool { return s.offset == fixedBytes }

// Conn is a connection whose Read skips the header.
type Conn struct {
	*net.TCPConn
	Found *atomic.Bool // Read sets it before it returns a byte that follows a header

	skipper Skipper
	unread  []byte
}

func (c *Conn) Read(b []byte) (int, error) {
	input := c.unread
	for len(input) == 0 && len(b) > 0 {
		n, err := c.TCPConn.Read(b)
		if err != nil {
			return 0, err
		}
		if input = c.skipper.Skip(b[:n]); c.skipper.Found() {
			c.Found.Store(true)
		}
	}
	n := copy(b, input)
	c.unread = input[n:]
	return n, nil
}
