package raftwire

import (
	"context"
	"net"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/internal/dial"
	"github.com/redoubt-db/redoubt/replica/groupkey"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// Network makes connections: TCP, or those of a simulation.
type Network interface {
	Listen(address string) (net.Listener, error)
	Dial(ctx context.Context, address string) (Conn, error)
}

// Conn is an outgoing connection. Close never blocks, and drops the bytes that were not sent.
type Conn interface {
	net.Conn
	// TryWrite writes as many bytes as it can without blocking, perhaps none.
	TryWrite(b []byte) (int, error)
	// Shutdown ends the stream after the bytes that were written, even if Close follows.
	Shutdown() error
}

type tcpNetwork struct{ dialer *dial.Dialer }

func (tcpNetwork) Listen(address string) (net.Listener, error) {
	return net.Listen(family(address), address)
}

func (n tcpNetwork) Dial(ctx context.Context, address string) (Conn, error) {
	conn, err := n.dialer.TCP(ctx, address, 0)
	if err != nil {
		return nil, err
	}
	c := &tcpConn{TCPConn: conn.(*net.TCPConn)}
	if err = tune(conn); err == nil {
		err = c.nonblocking.init(c.TCPConn)
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return c, nil
}

type tcpConn struct {
	*net.TCPConn
	nonblocking nonblockingWriter
}

func (c *tcpConn) TryWrite(b []byte) (int, error) { return c.nonblocking.write(b) }

func (c *tcpConn) Shutdown() error {
	if err := c.SetLinger(-1); err != nil {
		return err
	}
	return c.CloseWrite()
}

// connect opens a connection, which is closed at the latest when the transport is.
func (t *Transport) connect(address string) (frameWriter, error) {
	key := *t.key.Load()
	if key.State == groupkey.Awaited {
		return frameWriter{}, errNoKey
	}
	ctx, cancel := context.WithTimeout(t.ctx, dialMax)
	defer cancel()
	conn, err := t.o.Network.Dial(ctx, address)
	if err != nil {
		return frameWriter{}, err
	}
	w := frameWriter{raw: conn, groupID: t.o.GroupID, sentBytes: &t.sentBytes, isProved: key.State == groupkey.Required}
	w.stopWatchingCtx = context.AfterFunc(t.ctx, func() { _ = conn.Close() })
	if w.conn, err = clientHandshake(t.ctx, conn, t.tls.Dial(hostOf(address)), key); err != nil {
		w.close()
		return frameWriter{}, err
	}
	w.stopWatchingTLS = t.watchTrust(w.conn, conn)
	return w, nil
}

// messageConn is a connection for messages.
type messageConn struct {
	frameWriter

	// Shared with readReceipts.
	awaitsReceipt atomic.Bool // a frame was written since the last receipt
	isClosing     atomic.Bool // see closeGently
}

// writeMessages returns when the kernel has the messages.
func (c *messageConn) writeMessages(messages []raftmsg.Message) error {
	for len(messages) > 0 {
		n, size := 1, messages[0].SizeMax()
		for ; n < len(messages); n++ {
			// The receiver can leave only one or two long entries in the buffer of a frame.
			next := messages[n].SizeMax()
			if size+next > batchBytesMax || min(size, next) >= ownBufferMin {
				break
			}
			size += next
		}
		c.awaitsReceipt.Store(true)
		if err := c.writeBatch(messages[:n]); err != nil {
			return err
		}
		release(messages[:n])
		messages = messages[n:]
	}
	return c.clearDeadline()
}

// release is called for messages that were encrypted. Those that are dropped keep their references.
func release(messages []raftmsg.Message) {
	for i := range messages {
		messages[i].Release()
	}
}

// closeGently makes the receiver close the connection when it has read everything.
func (c *messageConn) closeGently() {
	c.isClosing.Store(true)
	_ = c.raw.Shutdown() // it fails if the connection is closed already
}
