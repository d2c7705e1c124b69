package raftwire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/internal/buffers"
	"github.com/redoubt-db/redoubt/internal/dial"
	"github.com/redoubt-db/redoubt/replica/groupkey"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

const (
	dialMax     = 5 * time.Second
	keepAlive   = 10 * time.Second
	acceptMax   = 512 // concurrent connections: a few for each member, so that unknown hosts cannot use up all descriptors
	acceptPause = 50 * time.Millisecond
)

var errFull = errors.New("raftwire: there are too many connections")

// Options of a transport.
type Options struct {
	NodeID, GroupID uint64
	ListenAddress   string
	Key             groupkey.Key // until SetKey
	TLS             *TLS         // the certificates that members need besides the key; nil: none
	ConnectionsMax  int          // lowers the number of connections that are accepted at once, unless it is 0
	Logger          *slog.Logger
	Network         Network       // TCP by default
	Dialer          *dial.Dialer  // for TCP; a new one by default
	Buffers         *buffers.Pool // for the entries that arrive; a new one by default

	// OnMessages gets the messages for this node, in order for each connection. It may change the
	// slice, but not keep it. The references to buffers are its own.
	OnMessages func([]raftmsg.Message)
	// OnSnapshot gets a snapshot for this node. Unless it fails, it must read the file to its end.
	OnSnapshot func(from uint64, s raftmsg.Snapshot, file io.Reader) error
	// OnDropped reports that entries for a node may have been lost. It may be nil. Send never calls
	// it.
	OnDropped func(to uint64)
	// OnKeyInUse reports that a member has proved a key that is only offered here. So that member
	// requires it already.
	OnKeyInUse func(groupkey.Key)
}

// Transport is the transport of one node. Any goroutine may call its methods.
type Transport struct {
	o   Options
	log *slog.Logger
	tls *TLS // Options.TLS, or anonymousTLS

	key        atomic.Pointer[groupkey.Key]
	requiredAt atomic.Pointer[time.Time] // when SetKey has made the key required; nil if it has not

	ctx         context.Context // ends with Close
	cancel      context.CancelFunc
	unprovedCtx context.Context // ends when the key becomes required
	endUnproved context.CancelFunc
	workers     sync.WaitGroup

	mu            sync.Mutex
	listeners     []net.Listener
	acceptedConns map[net.Conn]uint64 // with the sender of the first message, or 0
	closed        bool

	peersMu   sync.Mutex // is taken before peer.mu
	addresses map[uint64]string
	peers     map[route]*peer
	batch     []raftmsg.Message // Send's buffer

	tlsRefusals              tlsRefusalLog
	receivedMessages         atomic.Int64
	receivedBytes, sentBytes atomic.Int64 // bytes of frames
}

// New returns a transport that can send. It receives from Start on.
func New(o Options) *Transport {
	if o.ConnectionsMax <= 0 || o.ConnectionsMax > acceptMax {
		o.ConnectionsMax = acceptMax
	}
	if o.Network == nil {
		o.Network = tcpNetwork{cmp.Or(o.Dialer, &dial.Dialer{})}
	}
	o.Buffers = cmp.Or(o.Buffers, new(buffers.Pool))
	t := &Transport{
		o: o, log: o.Logger, acceptedConns: map[net.Conn]uint64{}, addresses: map[uint64]string{}, peers: map[route]*peer{},
	}
	t.tls = o.TLS
	if t.tls == nil {
		t.tls = anonymousTLS()
	}
	t.key.Store(&o.Key)
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.unprovedCtx, t.endUnproved = context.WithCancel(t.ctx)
	return t
}

// Start listens on all addresses of the configured host, or on none if it fails. It does nothing
// if the transport listens already, or is closed.
func (t *Transport) Start() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed || len(t.listeners) > 0 {
		return nil
	}
	addresses, err := listenOn(context.Background(), t.o.ListenAddress)
	if err != nil {
		return fmt.Errorf("raftwire: %w", err)
	}
	var listeners []net.Listener
	for _, address := range addresses {
		l, err := t.o.Network.Listen(address)
		if err != nil {
			closeAll(listeners)
			return fmt.Errorf("raftwire: %w", err)
		}
		listeners = append(listeners, l)
	}
	t.listeners = listeners
	for _, l := range listeners {
		t.workers.Go(func() { t.accept(l) })
	}
	return nil
}

func closeAll(listeners []net.Listener) {
	for _, l := range listeners {
		_ = l.Close()
	}
}

// Close returns when no more messages are delivered.
func (t *Transport) Close() {
	t.peersMu.Lock()
	t.cancel()
	t.peersMu.Unlock()
	t.mu.Lock()
	t.closed = true
	closeAll(t.listeners)
	for c := range t.acceptedConns {
		_ = c.Close()
	}
	t.mu.Unlock()
	t.workers.Wait()
}

// accept serves each connection. If the process has too many open files, it waits and goes on.
func (t *Transport) accept(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err == nil {
			err = t.add(conn)
		}
		switch {
		case t.ctx.Err() != nil:
			return
		case err != nil:
			t.log.Warn("A connection to Raft's port was not accepted", "err", err)
			if conn != nil {
				conn.Close()
			}
			select {
			case <-time.After(acceptPause):
			case <-t.ctx.Done():
				return
			}
		}
	}
}

// add counts conn and serves it, or returns the reason for refusing it.
func (t *Transport) add(conn net.Conn) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.closed:
		return conn.Close()
	case len(t.acceptedConns) >= t.o.ConnectionsMax:
		return errFull
	}
	t.acceptedConns[conn] = 0
	t.workers.Go(func() {
		defer t.remove(conn)
		from := conn.RemoteAddr().String()
		err := t.serve(conn)
		var refused refusedError
		switch {
		case err == nil || t.ctx.Err() != nil:
		case errors.As(err, &refused):
			t.tlsRefusals.refuse(from, err, time.Now())
		case isNoteworthy(err) && t.tlsRefusals.isNew(from, err, time.Now()):
			t.log.Warn("A connection to Raft's port was closed", "from", from, "err", err)
		default:
			t.log.Debug("A connection to Raft's port ended", "from", from, "err", err)
		}
	})
	return nil
}

func (t *Transport) remove(conn net.Conn) {
	_ = conn.Close()
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.acceptedConns, conn)
}

// isNoteworthy distinguishes errors that the operator should know about from those that a dying
// node causes.
func isNoteworthy(err error) bool {
	var network *net.OpError
	if errors.As(err, &network) {
		return network.Op == "remote error" // the other side ended the handshake
	}
	return !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, io.EOF) && err != errIdle && err != errNoKey
}

// serve delivers messages until the stream ends or has an error.
func (t *Transport) serve(raw net.Conn) error {
	if err := tune(raw); err != nil {
		return err
	}
	conn, isProved, err := t.admit(withRawReads(raw))
	if err != nil {
		return err
	}
	defer t.watchTrust(conn, raw)()
	if !isProved {
		if err := t.unprovedError(); err != nil {
			return err
		}
		defer context.AfterFunc(t.unprovedCtx, func() { _ = raw.Close() })()
	}
	in, err := newFrameReader(conn, isProved || t.o.TLS != nil, t.o.Buffers)
	if err != nil {
		return err
	}
	ended := make(chan struct{})
	defer close(ended)
	var messages []raftmsg.Message
	noteSender := t.senderRecorder(raw)
	for isFirst := true; ; isFirst = false {
		method, payload, err := in.read()
		switch {
		case err == io.EOF:
			return nil
		case err == errEndOfStream:
			return writeEndMarker(conn)
		case err != nil:
			return err
		case method == methodChunk:
			return t.receiveSnapshot(conn, in, payload)
		}
		if messages, err = t.receiveMessages(messages[:0], payload, in.frame, noteSender); err != nil {
			return err
		}
		if isFirst {
			t.workers.Go(func() { sendReceipts(conn, in.conn, ended) })
		}
	}
}

// receiveMessages delivers a batch, and returns buf for the next one. A message for another node
// ends the connection, so that its sender resolves the address again.
func (t *Transport) receiveMessages(
	buf []raftmsg.Message, payload []byte, frame *buffers.Buffer, noteSender func(uint64),
) ([]raftmsg.Message, error) {
	t.receivedBytes.Add(int64(headerSize + len(payload)))
	messages, groupID, err := raftmsg.Decoder{Pool: t.o.Buffers, Frame: frame}.DecodeBatch(buf, payload)
	if err != nil {
		return nil, errEncoding
	}
	t.receivedMessages.Add(int64(len(messages)))
	if slices.ContainsFunc(messages, func(m raftmsg.Message) bool { return groupID != t.o.GroupID || m.To != t.o.NodeID }) {
		return nil, errOtherNode
	}
	if len(messages) > 0 {
		noteSender(messages[0].From)
		t.o.OnMessages(messages)
	}
	clear(messages)
	return messages, nil
}

// senderRecorder returns a function whose first call records who sends on an accepted connection.
func (t *Transport) senderRecorder(conn net.Conn) func(node uint64) {
	isKnown := false
	return func(node uint64) {
		if isKnown {
			return
		}
		isKnown = true
		t.mu.Lock()
		defer t.mu.Unlock()
		t.acceptedConns[conn] = node
	}
}

// Disconnect closes the connections with some nodes. What was sent to them still leaves, since it
// may tell them of their removal.
func (t *Transport) Disconnect(matches func(node uint64) bool) {
	t.peersMu.Lock()
	for to := range t.peers {
		if matches(to.nodeID) {
			t.retire(to)
		}
	}
	t.peersMu.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	for conn, sender := range t.acceptedConns {
		if sender != 0 && matches(sender) {
			_ = conn.Close()
		}
	}
}

// Bytes returns how many bytes of messages and snapshots were received and sent.
func (t *Transport) Bytes() (in, out int64) { return t.receivedBytes.Load(), t.sentBytes.Load() }

// Received returns the number of messages received.
func (t *Transport) Received() int64 { return t.receivedMessages.Load() }

// tune makes a connection notice a dead peer, send small messages at once, and drop unsent bytes
// when it is closed.
func tune(conn net.Conn) error {
	c, ok := conn.(*net.TCPConn)
	if !ok {
		return nil
	}
	return errors.Join(c.SetLinger(0), c.SetKeepAlive(true), c.SetKeepAlivePeriod(keepAlive), c.SetNoDelay(true))
}
