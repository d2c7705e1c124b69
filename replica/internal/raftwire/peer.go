package raftwire

import (
	"context"
	"io"
	"net"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

const (
	directMax     = readBuffer // bytes of messages that their sender may write itself
	batchBytesMax = 1 << 20    // of one frame, unless a single message is larger
	queueBytesMax = 64 << 20   // further messages are dropped
	redialPause   = 20 * time.Millisecond
	peerIdleMax   = time.Minute // an unused connection is closed after one to two of these
)

// peer is the way to one address.
//
// Waking a goroutine costs more than writing a message. So the goroutine that produced a message
// writes it, if the connection takes it at once. Everything that may block is left to the peer's
// own goroutine: connecting, large messages, and those behind them.
type peer struct {
	transport *Transport
	nodeID    uint64
	address   string
	wake      chan struct{}

	mu sync.Mutex
	// busy says that the peer's goroutine owns conn and unwritten. Messages are then queued, which
	// keeps them in order.
	busy        bool
	conn        *messageConn // nil if there is none
	unwritten   []byte       // the rest of a frame that the connection did not take
	queue       []raftmsg.Message
	queuedBytes int
	used        bool // since the last check for idleness
	retired     bool // it gets no more messages, and its goroutine exits when it has sent the others
}

// messageConn is a connection for messages.
type messageConn struct {
	frameWriter
	nonblocking nonblockingWriter
}

// Send sends messages to their receivers, or drops them. It never blocks. The messages of calls
// that do not overlap arrive in order, if they arrive. Send does not keep the slice, but the
// entries and payloads must not change.
func (t *Transport) Send(messages []raftmsg.Message) {
	t.peersMu.Lock()
	defer t.peersMu.Unlock()
	for i := range messages {
		to, isFirst := messages[i].To, true
		for j := 0; j < i && isFirst; j++ {
			isFirst = messages[j].To != to
		}
		if !isFirst {
			continue
		}
		batch := t.batch[:0]
		for j := i; j < len(messages); j++ {
			if messages[j].To == to {
				batch = append(batch, messages[j])
			}
		}
		if p := t.peer(to); p != nil {
			p.send(batch)
		}
		clear(batch)
		t.batch = batch
	}
}

// peer returns the way to a node, or nil if its address is unknown. The caller holds peersMu.
func (t *Transport) peer(node uint64) *peer {
	p, address := t.peers[node], t.addresses[node]
	if p == nil && address != "" && t.ctx.Err() == nil {
		p = &peer{transport: t, nodeID: node, address: address, wake: make(chan struct{}, 1)}
		t.peers[node] = p
		t.workers.Go(p.run)
	}
	return p
}

// SetAddress sets the address of a node.
func (t *Transport) SetAddress(node uint64, address string) {
	t.peersMu.Lock()
	defer t.peersMu.Unlock()
	if t.addresses[node] != address {
		t.addresses[node] = address
		t.retire(node)
	}
}

// Address returns the address of a node, or "" if it is not known.
func (t *Transport) Address(node uint64) string {
	t.peersMu.Lock()
	defer t.peersMu.Unlock()
	return t.addresses[node]
}

// Reconnect makes later messages to a node use a new connection.
func (t *Transport) Reconnect(node uint64) {
	t.peersMu.Lock()
	defer t.peersMu.Unlock()
	t.retire(node)
}

// retire requires peersMu.
func (t *Transport) retire(node uint64) {
	if p := t.peers[node]; p != nil {
		delete(t.peers, node)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.retired = true
		p.handOver()
	}
}

func (p *peer) send(batch []raftmsg.Message) {
	size := 0
	for i := range batch {
		size += batch[i].SizeMax()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.used = true
	if !p.busy && p.conn != nil && size <= directMax && p.writeNow(batch) {
		return
	}
	if p.queuedBytes < queueBytesMax {
		p.queue, p.queuedBytes = append(p.queue, batch...), p.queuedBytes+size
	}
	p.handOver()
}

// writeNow writes as much of a batch as the connection takes, and leaves the rest to the peer's
// goroutine. It returns false if the connection is broken.
func (p *peer) writeNow(batch []raftmsg.Message) bool {
	frame, err := p.conn.encrypt(p.conn.frameMessages(batch))
	n := 0
	if err == nil {
		n, err = p.conn.nonblocking.write(frame)
	}
	if err != nil {
		p.conn.close()
		p.conn = nil
		return false
	}
	if n < len(frame) {
		p.unwritten = append(p.unwritten, frame[n:]...)
		p.handOver()
	}
	return true
}

// handOver wakes the peer's goroutine. The caller holds mu.
func (p *peer) handOver() {
	p.busy = true
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

func (p *peer) run() {
	t, idle := p.transport, time.NewTicker(peerIdleMax)
	defer idle.Stop()
	for {
		select {
		case <-p.wake:
			if retired := p.drain(); retired {
				p.closeGently()
				return
			}
		case <-idle.C:
			p.retireIfIdle()
		case <-t.ctx.Done():
			return // that closes the connection
		}
	}
}

func (p *peer) retireIfIdle() {
	t := p.transport
	t.peersMu.Lock()
	defer t.peersMu.Unlock()
	p.mu.Lock()
	used := p.used
	p.used = false
	p.mu.Unlock()
	if !used && t.peers[p.nodeID] == p {
		t.retire(p.nodeID)
	}
}

// drain writes the queue until it is empty, and reports whether the peer is retired.
func (p *peer) drain() (retired bool) {
	for {
		p.mu.Lock()
		queue := p.queue
		p.queue, p.queuedBytes = nil, 0
		if len(queue) == 0 && len(p.unwritten) == 0 {
			defer p.mu.Unlock()
			p.busy = false
			return p.retired
		}
		p.mu.Unlock()
		if err := p.write(queue); err != nil {
			p.transport.log.Debug("Messages to a member were dropped", "address", p.address, "err", err)
			select {
			case <-time.After(redialPause):
			case <-p.transport.ctx.Done():
			}
		}
	}
}

// write sends the unwritten bytes and then messages, on a new connection if necessary.
func (p *peer) write(messages []raftmsg.Message) error {
	unwritten := p.unwritten
	p.unwritten = nil
	// With a deadline in the past, later writes would fail. This also finds a closed connection.
	if p.conn != nil && (writeTo(p.conn.tcp, unwritten) != nil || p.conn.clearDeadline() != nil) {
		p.conn.close()
		p.conn = nil
	}
	if p.conn == nil {
		conn, err := p.transport.connectForMessages(p.address)
		if err != nil {
			return err
		}
		p.conn = conn
	}
	err := p.conn.writeMessages(messages)
	if err != nil {
		p.conn.close()
		p.conn = nil
	}
	return err
}

// closeGently closes the connection after the kernel has sent its bytes.
func (p *peer) closeGently() {
	if p.conn != nil {
		_ = p.conn.tcp.SetLinger(-1) // it fails if the connection is closed already
		p.conn.close()
	}
}

// connectForMessages returns a connection that closes itself when the other side does. Otherwise
// only the loss of a message would reveal that a node has restarted, and between two followers that
// message is the vote that an election needs.
func (t *Transport) connectForMessages(address string) (*messageConn, error) {
	w, err := t.connect(t.ctx, address)
	if err != nil {
		return nil, err
	}
	c := &messageConn{frameWriter: w}
	if err := c.nonblocking.init(w.tcp); err != nil {
		c.close()
		return nil, err
	}
	t.workers.Go(func() {
		_, _ = io.Copy(io.Discard, struct{ net.Conn }{w.tcp}) // the wrapper hides WriteTo, which would allocate more
		_ = w.tcp.Close()
	})
	return c, nil
}

// writeMessages returns when the kernel has the messages.
func (c *messageConn) writeMessages(messages []raftmsg.Message) error {
	for len(messages) > 0 {
		n, size := 1, messages[0].SizeMax()
		for ; n < len(messages) && size+messages[n].SizeMax() <= batchBytesMax; n++ {
			size += messages[n].SizeMax()
		}
		if err := writeTo(c.conn, c.frameMessages(messages[:n])); err != nil {
			return err
		}
		messages = messages[n:]
	}
	return c.clearDeadline()
}

// encrypt encrypts a frame if the connection is encrypted.
func (c *messageConn) encrypt(frame []byte) ([]byte, error) {
	if s, ok := c.conn.(*tlsConn); ok {
		return s.seal(frame)
	}
	return frame, nil
}

// connect opens a connection, which is closed when ctx is done.
func (t *Transport) connect(ctx context.Context, address string) (frameWriter, error) {
	config, err := t.clientTLS(address)
	if err != nil {
		return frameWriter{}, err
	}
	dialer := net.Dialer{Timeout: dialMax, KeepAlive: keepAlive}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return frameWriter{}, err
	}
	w := frameWriter{conn: conn, tcp: conn.(*net.TCPConn), groupID: t.o.GroupID, sentBytes: &t.sentBytes, encrypted: config != nil}
	w.stopWatchingCtx = context.AfterFunc(ctx, func() { _ = conn.Close() })
	if err = tune(conn); err == nil && config != nil {
		w.conn, err = clientHandshake(ctx, conn, config)
	}
	if err != nil {
		w.close()
		return frameWriter{}, err
	}
	return w, nil
}
