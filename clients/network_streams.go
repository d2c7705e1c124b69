package clients

import (
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/pieces"
	"github.com/redoubt-db/redoubt/resp"
)

const (
	streamReadBytes  = 32 << 10               // bytes of one read at most
	streamWriteBytes = 64 << 10               // bytes of one write at most. Buffered changes only after a write
	acceptPause      = 100 * time.Millisecond // after a failed accept, since descriptors may become free
	arrivingMax      = 16                     // accepted connections of a listener that are not yet admitted or refused
)

// This file serves the connections that no event loop reads: TLS connections, and all connections on systems without epoll. Each connection has
// one goroutine that reads and one that writes. Its session runs on a loop, like any other session.

// accept accepts the connections of a listener, whose sessions run on l. It returns when the listener is closed.
func (n *network) accept(l *loop, ln net.Listener, kind transportKind) {
	arriving := make(chan struct{}, arrivingMax)
	for {
		c, err := ln.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return
			}
			n.svc.log.Warn("accept a connection", "err", err)
			time.Sleep(acceptPause)
			continue
		}
		arriving <- struct{}{}
		go n.serveStream(l, newStreamConn(c, kind, n.path), func() { <-arriving })
	}
}

// serveStream reads one connection, and feeds the bytes to its session on the loop. It reads on only when the session has taken them, so that a client
// cannot send faster than it is served. It calls arrived when the connection is admitted or refused.
func (n *network) serveStream(l *loop, t *streamConn, arrived func()) {
	opened := make(chan *Session)
	l.post(func() {
		l.enter()
		defer l.leave()
		if refusal := n.svc.admit(t); !refusal.IsNone() {
			t.Write(refusal.Append(nil, resp.RESP2))
			opened <- nil
			return
		}
		opened <- l.newSession(t)
	})
	s := <-opened
	if s == nil && t.kind == overTLS && n.svc.full() {
		t.conn.Close() // without the refusal, as in Redis: it would wait for the TLS handshake, and clients that never begin one could take all descriptors
	}
	arrived()
	if s == nil {
		t.Close()
		return
	}
	buf, fed := make([]byte, streamReadBytes), make(chan struct{})
	for {
		read, err := t.conn.Read(buf)
		if read > 0 {
			l.post(func() {
				n.svc.stats.InputBytes.Add(int64(read))
				s.feed(buf[:read])
				fed <- struct{}{}
			})
			<-fed
			t.awaitTurn()
		}
		if err != nil {
			if errors.Is(err, io.EOF) {
				err = nil
			}
			l.post(func() { s.sideEnded(err) })
			return
		}
	}
}

// streamConn is the transport of such a connection. A goroutine of its own writes, so that the loop never waits for a client.
type streamConn struct {
	conn net.Conn
	kind transportKind
	path string // of a unix socket

	mu     sync.Mutex
	more   *sync.Cond   // signalled when buf has bytes to send, and by Close
	turn   *sync.Cond   // signalled when awaitTurn may have to return
	buf    []byte       // written, and not yet taken by pump
	rest   pieces.Queue // behind buf
	spare  []byte       // an empty buffer that replaces buf when pump takes it; only pump uses it
	inHand int          // bytes that pump has taken from buf and not sent yet
	halted bool         // the reader waits, so that the client has to wait too
	broken bool         // a write has failed, so nothing more can be sent
	closed bool
}

func newStreamConn(c net.Conn, kind transportKind, path string) *streamConn {
	t := &streamConn{conn: c, kind: kind, path: path}
	t.more, t.turn = sync.NewCond(&t.mu), sync.NewCond(&t.mu)
	go t.pump()
	return t
}

// Write buffers all of b, and never fails. After a write error it drops the bytes; the goroutine that reads will find the connection broken.
func (t *streamConn) Write(b []byte) (int, error) {
	t.mu.Lock()
	if t.rest.Len() > 0 {
		t.rest.Write(b)
	} else if !t.broken {
		t.buf = append(t.buf, b...)
	}
	t.mu.Unlock()
	t.more.Signal()
	return len(b), nil
}

// Give is Write without a copy.
func (t *streamConn) Give(piece []byte) {
	t.mu.Lock()
	if !t.broken {
		t.rest.Give(piece)
	}
	t.mu.Unlock()
	t.more.Signal()
}

// pump sends the bytes that Write has buffered. It closes the connection after an error, or after Close when all bytes are sent.
func (t *streamConn) pump() {
	defer t.conn.Close()
	for {
		t.mu.Lock()
		for len(t.buf)+t.rest.Len() == 0 && !t.closed {
			t.more.Wait()
		}
		given := len(t.buf) == 0 && t.rest.Len() > 0
		if given {
			t.buf = t.rest.Take(t.rest.Len())
		}
		if len(t.buf) == 0 {
			t.mu.Unlock()
			return
		}
		out := t.buf
		t.buf, t.inHand = t.spare[:0], len(out)
		t.mu.Unlock()
		if !t.send(out) {
			return
		}
		if t.spare = out[:0]; given { // it may be part of a far larger array
			t.spare = nil
		}
	}
}

// send writes b in pieces, so that Buffered shows the progress. It returns false after an error, when nothing more can be sent.
func (t *streamConn) send(b []byte) bool {
	for len(b) > 0 {
		n, err := t.conn.Write(b[:min(len(b), streamWriteBytes)])
		b = b[n:]
		t.mu.Lock()
		if t.inHand = len(b); err != nil {
			t.broken, t.buf, t.rest, t.inHand = true, nil, pieces.Queue{}, 0
			t.turn.Signal()
		}
		t.mu.Unlock()
		if err != nil {
			return false
		}
	}
	return true
}

// Buffered returns how many bytes are written and not yet taken by the socket.
func (t *streamConn) Buffered() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.buf) + t.rest.Len() + t.inHand
}

// Halt stops the goroutine that reads the connection while on is true.
func (t *streamConn) Halt(on bool) {
	t.mu.Lock()
	t.halted = on
	t.mu.Unlock()
	t.turn.Signal()
}

// awaitTurn waits while the connection is halted.
func (t *streamConn) awaitTurn() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.halted && !t.closed && !t.broken {
		t.turn.Wait()
	}
}

// Close ends the connection after the buffered bytes are sent, for which they have lingerMax. It does not wait for that.
func (t *streamConn) Close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.turn.Signal()
	t.conn.SetDeadline(time.Now().Add(lingerMax)) // pump must end even if the client reads nothing, or never begins its TLS handshake
	t.more.Signal()
}

func (t *streamConn) Kind() transportKind { return t.kind }
func (t *streamConn) Remote() string      { return t.address(t.conn.RemoteAddr()) }
func (t *streamConn) Local() string       { return t.address(t.conn.LocalAddr()) }

func (t *streamConn) address(a net.Addr) string {
	if t.kind == overUnix {
		return t.path + ":0"
	}
	return addressText(a)
}
