package raftwire

import (
	"errors"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/replica/groupkey"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

const (
	directMax     = readBuffer // bytes of messages that their sender may write itself
	batchBytesMax = 1 << 20    // of one frame, unless a single message is larger
	queueBytesMax = 64 << 20   // further messages are dropped
	redialPause   = 20 * time.Millisecond
	peerIdleMax   = time.Minute // an unused connection is closed after one to two of these
)

var errQueueFull = errors.New("raftwire: too many messages are waiting")

// route names one of the two connections to a node.
type route struct {
	nodeID     uint64
	forEntries bool
}

// routeOf keeps an Append without entries in order with the others, or Raft would reject it.
func routeOf(m *raftmsg.Message) route {
	return route{m.To, m.Type == raftmsg.Append || m.Type == raftmsg.Propose || m.Type == raftmsg.Ping && m.Hint == raftmsg.LinkProbe}
}

// peer sends the messages of one route.
//
// Waking a goroutine costs more than writing a message. So the goroutine that produced a message
// writes it, if the connection takes it at once. Everything that may block is left to the peer's
// own goroutine: connecting, large messages, and those behind them.
type peer struct {
	transport *Transport
	route
	address  string
	wake     chan struct{}
	dialedAt time.Time // belongs to the peer's goroutine

	mu sync.Mutex
	// busy says that the peer's goroutine owns conn and unwritten. Messages are then queued, which
	// keeps them in order.
	busy        bool
	conn        *messageConn // nil if there is none
	unwritten   []byte       // the rest of a frame that the connection did not take
	queue       []raftmsg.Message
	queuedBytes int
	hasDropped  bool // messages, since the last call of Options.OnDropped
	used        bool // since the last check for idleness
	retired     bool // it gets no more messages, and its goroutine exits when it has sent the others
}

// Send sends messages to their receivers, or drops them. It never blocks. The messages of one route
// arrive in order, unless its connection is replaced. Send does not keep the slice, but the entries
// and payloads must not change. It takes over their references to buffers.
func (t *Transport) Send(messages []raftmsg.Message) {
	t.peersMu.Lock()
	defer t.peersMu.Unlock()
	for i := range messages {
		to, isFirst := routeOf(&messages[i]), true
		for j := 0; j < i && isFirst; j++ {
			isFirst = routeOf(&messages[j]) != to
		}
		if !isFirst {
			continue
		}
		batch := t.batch[:0]
		for j := i; j < len(messages); j++ {
			if routeOf(&messages[j]) == to {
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

// peer returns nil if the node's address is unknown. The caller holds peersMu.
func (t *Transport) peer(to route) *peer {
	p, address := t.peers[to], t.addresses[to.nodeID]
	if p == nil && address != "" && t.ctx.Err() == nil {
		p = &peer{transport: t, route: to, address: address, wake: make(chan struct{}, 1)}
		t.peers[to] = p
		t.workers.Go(p.run)
	}
	return p
}

// SetAddress sets the address of a node. An empty address forgets the node.
func (t *Transport) SetAddress(node uint64, address string) {
	t.peersMu.Lock()
	defer t.peersMu.Unlock()
	if t.addresses[node] != address {
		if t.addresses[node] = address; address == "" {
			delete(t.addresses, node)
		}
		t.retireBoth(node)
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
	t.retireBoth(node)
}

// retireBoth requires peersMu.
func (t *Transport) retireBoth(node uint64) {
	t.retire(route{node, false})
	t.retire(route{node, true})
}

// retire requires peersMu.
func (t *Transport) retire(to route) {
	if p := t.peers[to]; p != nil {
		delete(t.peers, to)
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
		release(batch)
		return
	}
	if p.queuedBytes < queueBytesMax {
		p.queue, p.queuedBytes = append(p.queue, batch...), p.queuedBytes+size
	} else {
		p.hasDropped = true
	}
	p.handOver()
}

// writeNow writes as much of a batch as the connection takes, and leaves the rest to the peer's
// goroutine. It returns false if the connection is broken.
func (p *peer) writeNow(batch []raftmsg.Message) bool {
	frame, err := p.conn.conn.seal(p.conn.frameMessages(batch))
	n := 0
	if err == nil {
		p.conn.awaitsReceipt.Store(true)
		n, err = p.conn.raw.TryWrite(frame)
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
				p.disconnect()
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
	if !used && t.peers[p.route] == p {
		t.retire(p.route)
	}
}

// drain writes the queue until it is empty, and reports whether the peer is retired.
func (p *peer) drain() (retired bool) {
	for {
		p.mu.Lock()
		queue, hasDropped := p.queue, p.hasDropped
		p.queue, p.queuedBytes, p.hasDropped = nil, 0, false
		if len(queue) == 0 && len(p.unwritten) == 0 {
			defer p.mu.Unlock()
			p.busy = false
			return p.retired
		}
		p.mu.Unlock()
		if hasDropped {
			p.reportDropped(errQueueFull)
		}
		p.write(queue)
	}
}

// write sends the unwritten bytes and then messages, on a new connection if necessary.
func (p *peer) write(messages []raftmsg.Message) {
	unwritten := p.unwritten
	p.unwritten = nil
	// With a deadline in the past, later writes would fail. This also finds a closed connection.
	if p.conn != nil && (writeTo(p.conn.raw, unwritten) != nil || p.conn.clearDeadline() != nil) {
		p.conn.close()
		p.conn = nil
	}
	if p.conn == nil {
		if err := p.connect(); err != nil {
			p.reportDropped(err)
			return
		}
	}
	if p.conn.writeMessages(messages) != nil {
		p.conn.close() // watch reports it
		p.conn = nil
	}
}

func (p *peer) disconnect() {
	if p.conn != nil {
		p.conn.closeGently()
		p.conn = nil
	}
}

func (p *peer) connect() error {
	t := p.transport
	select {
	case <-time.After(time.Until(p.dialedAt.Add(redialPause))):
	case <-t.ctx.Done():
	}
	w, err := t.connect(p.address)
	if p.dialedAt = time.Now(); err != nil {
		return err
	}
	c := &messageConn{frameWriter: w}
	// An empty batch starts the receipts, however long the first message takes.
	if err := c.writeFrame(c.frameMessages(nil)); err != nil {
		c.close()
		return err
	}
	p.conn = c
	t.workers.Go(func() { p.watch(c) })
	return nil
}

// watch closes a connection when the other side does, or when it is dead. Otherwise only the loss
// of a message would reveal that, and between two followers that message is the vote that an
// election needs.
func (p *peer) watch(c *messageConn) {
	err := readReceipts(c.conn, &c.awaitsReceipt)
	// A member that requires the key does not read to the end of a connection without a proof.
	isExpected := c.isClosing.Load() && (c.isProved || p.transport.key.Load().State != groupkey.Required)
	if c.close(); isExpected {
		return
	}
	if err == errNoReceipt {
		p.transport.log.Info("A connection to a member delivers nothing, and is replaced", "address", p.address)
	}
	p.reportDropped(err)
}

func (p *peer) reportDropped(err error) {
	t := p.transport
	t.log.Debug("Messages to a member may have been dropped", "address", p.address, "err", err)
	if p.forEntries && t.o.OnDropped != nil && t.ctx.Err() == nil {
		t.o.OnDropped(p.nodeID)
	}
}
