package sockets

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// pipe returns the server's and the client's end of a connection.
func pipe(t *testing.T) (server, client net.Conn) {
	server, client = net.Pipe()
	client.SetDeadline(time.Now().Add(talk.Timeout))
	t.Cleanup(func() { client.Close() })
	return server, client
}

// TestStreamCountsWhatItSends: all bytes that the client has not read count as buffered, and none
// do after it has disconnected.
func TestStreamCountsWhatItSends(t *testing.T) {
	const bytes = 5 * streamWriteBytes
	server, client := pipe(t)
	s := newStreamConn(server, TLS, "")
	s.Write(make([]byte, bytes))
	if n, err := client.Read(make([]byte, streamWriteBytes)); err != nil || n == 0 {
		t.Fatal(n, err)
	}
	if n := s.Buffered(); n < bytes-streamWriteBytes {
		t.Errorf("%d bytes are buffered when the client has taken %d of %d", n, streamWriteBytes, bytes)
	}
	client.Close()
	process.Await(t, "nothing is buffered for who has gone", func() bool { return s.Buffered() == 0 })
	s.Write(make([]byte, bytes))
	if n := s.Buffered(); n != 0 {
		t.Errorf("%d bytes are kept for who has gone", n)
	}
}

// expiredDeadlineConn is a connection whose deadlines expire at once.
type expiredDeadlineConn struct{ net.Conn }

func (c expiredDeadlineConn) SetDeadline(time.Time) error { return c.Conn.SetDeadline(time.Now()) }

// TestRefusedClientWithoutHandshake: a refused client that never starts the TLS handshake keeps no
// connection.
func TestRefusedClientWithoutHandshake(t *testing.T) {
	server, client := pipe(t)
	s := newStreamConn(tls.Server(expiredDeadlineConn{server}, &tls.Config{}), TLS, "")
	s.Write([]byte("-ERR max number of clients reached\r\n"))
	s.Close()
	if _, err := client.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the connection is there still: %v", err)
	}
}

func TestPausedStreamResumesReading(t *testing.T) {
	for _, resume := range []func(*goroutineConn){func(c *goroutineConn) { c.PauseReading(false) }, (*goroutineConn).Close} {
		synctest.Test(t, func(t *testing.T) {
			server, _ := pipe(t)
			c, resumed := newStreamConn(server, TLS, ""), make(chan bool, 1)
			defer c.Close()
			c.PauseReading(true)
			go func() {
				c.awaitResume()
				resumed <- true
			}()
			if synctest.Wait(); len(resumed) > 0 {
				t.Error("the reader does not pause")
			}
			resume(c)
			<-resumed
		})
	}
}

// addresslessConn is a connection for which getsockname has failed.
type addresslessConn struct{ net.Conn }

func (addresslessConn) LocalAddr() net.Addr { return nil }

func TestStreamWithoutAddress(t *testing.T) {
	if got := (&goroutineConn{conn: addresslessConn{}, kind: TLS}).Local(); got != "" {
		t.Errorf("the address is %q", got)
	}
}
