package raftwire

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"
)

const (
	dialMax     = 5 * time.Second
	keepAlive   = 10 * time.Second
	acceptMax   = 512 // concurrent connections: a few for each member, so that unknown hosts cannot use up all descriptors
	acceptPause = 50 * time.Millisecond
)

var errFull = errors.New("raftwire: there are too many connections")

// New returns a node's transport. It is its own factory: dragonboat calls Create, then Start.
func New(log *slog.Logger) *Transport {
	t := &Transport{log: log, acceptedConnsMax: acceptMax, clock: time.Now, acceptedConns: map[net.Conn]struct{}{}}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t
}

// Limit lowers the number of connections that are accepted at once. It must be called before Start;
// 0 changes nothing.
func (t *Transport) Limit(connections int) {
	if connections > 0 {
		t.acceptedConnsMax = min(t.acceptedConnsMax, connections)
	}
}

// Create is called once.
func (t *Transport) Create(c config.NodeHostConfig, deliver raftio.MessageHandler, take raftio.ChunkHandler) raftio.ITransport {
	t.config, t.onMessages, t.onSnapshotChunk = c, deliver, take
	return t
}

// Validate reports whether one can listen on an address, host:port, and connect to it.
func (t *Transport) Validate(address string) bool { return ValidAddress(address) }

// Transport is the transport of one node. Any goroutine may call its methods, except Start and
// Close.
type Transport struct {
	log              *slog.Logger
	config           config.NodeHostConfig
	onMessages       raftio.MessageHandler
	onSnapshotChunk  raftio.ChunkHandler
	acceptedConnsMax int      // of accepted connections
	allowedCertNames []string // see Allow
	clock            func() time.Time

	ctx       context.Context // ends with Close
	cancel    context.CancelFunc
	tls       atomic.Pointer[tls.Config] // for accepted connections; nil: not encrypted
	listeners []net.Listener
	workers   sync.WaitGroup

	mu            sync.Mutex
	acceptedConns map[net.Conn]struct{} // accepted
	closed        bool

	tlsRefusals              tlsRefusalLog
	directConns              directConns
	receivedMessages         atomic.Int64
	receivedBytes, sentBytes atomic.Int64 // bytes of frames
}

var (
	_ raftio.ITransport       = (*Transport)(nil)
	_ config.TransportFactory = (*Transport)(nil)
)

// Name appears in dragonboat's log.
func (t *Transport) Name() string { return "redoubt" }

// Start listens on all addresses of the configured host.
func (t *Transport) Start() error {
	secure, err := t.config.GetServerTLSConfig()
	if err != nil {
		return fmt.Errorf("raftwire: certificates: %w", err)
	}
	t.tls.Store(t.accepting(secure))
	addresses, err := listenOn(t.ctx, t.config.GetListenAddress())
	if err != nil {
		return fmt.Errorf("raftwire: %w", err)
	}
	for _, address := range addresses {
		l, err := net.Listen(family(address), address)
		if err != nil {
			return fmt.Errorf("raftwire: %w", err) // dragonboat calls Close
		}
		t.listeners = append(t.listeners, l)
	}
	for _, l := range t.listeners {
		t.workers.Go(func() { t.accept(l) })
	}
	return nil
}

// fullRecords keeps TLS from beginning with small records.
func fullRecords(c *tls.Config) *tls.Config {
	if c != nil {
		c.DynamicRecordSizingDisabled = true
	}
	return c
}

// Close returns when no more messages are delivered.
func (t *Transport) Close() error {
	t.mu.Lock()
	t.closed = true
	t.cancel()
	for _, l := range t.listeners {
		_ = l.Close()
	}
	for c := range t.acceptedConns {
		_ = c.Close()
	}
	t.mu.Unlock()
	t.workers.Wait()
	return nil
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
	case len(t.acceptedConns) >= t.acceptedConnsMax:
		return errFull
	}
	t.acceptedConns[conn] = struct{}{}
	t.workers.Go(func() {
		defer t.remove(conn)
		from := conn.RemoteAddr().String()
		err := t.serve(conn)
		var refused refusedError
		switch {
		case err == nil || t.ctx.Err() != nil:
		case errors.As(err, &refused):
			t.tlsRefusals.refuse(from, err, t.clock())
		case isNoteworthy(err) && t.tlsRefusals.isNew(from, err, t.clock()):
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
	return !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, io.EOF) && err != errIdle
}

// serve delivers messages until the stream ends or has an error.
func (t *Transport) serve(conn net.Conn) error {
	if err := tune(conn); err != nil {
		return err
	}
	conn = withRawReads(conn)
	secure := t.serverTLS()
	if secure != nil {
		var err error
		if conn, err = serverHandshake(t.ctx, conn, secure); err != nil {
			return handshakeError(err)
		}
		t.tlsRefusals.accept(conn.RemoteAddr().String())
	}
	in, err := newFrameReader(conn, secure != nil)
	if err != nil {
		return err
	}
	filters := heartbeatBacklogFilter{hasNextFrame: in.more}
	for {
		method, payload, err := in.read()
		switch {
		case err == io.EOF:
			return nil
		case err == errEndOfStream:
			return writeEndMarker(conn)
		case err != nil:
			return err
		}
		if more, err := t.receive(method, payload, &filters); err != nil || !more {
			return err
		}
	}
}

// Bytes returns how many bytes of messages and snapshots were received and sent.
func (t *Transport) Bytes() (in, out int64) { return t.receivedBytes.Load(), t.sentBytes.Load() }

// Received returns the number of messages received.
func (t *Transport) Received() int64 { return t.receivedMessages.Load() }

// heartbeatBacklogFilter drops the redundant heartbeats that a paused member reads when it resumes,
// and the redundant responses that it sends, on one connection.
type heartbeatBacklogFilter struct {
	responses    heartbeatResponseFilter
	heartbeats   heartbeatFilter
	hasNextFrame func() bool // reports whether the next frame has arrived
}

// receive delivers one payload, and reports whether to read the next.
func (t *Transport) receive(method uint16, payload []byte, filters *heartbeatBacklogFilter) (more bool, err error) {
	t.receivedBytes.Add(int64(headerSize + len(payload)))
	if method == methodMessages {
		batch, err := decodeMessages(payload)
		if err != nil {
			return false, err
		}
		t.receivedMessages.Add(int64(len(batch.Requests)))
		now := t.clock()
		filters.responses.filter(&batch, now)
		if filters.heartbeats.filter(&batch, now, filters.hasNextFrame); len(batch.Requests) > 0 {
			t.onMessages(batch)
		}
		return true, nil
	}
	var chunk pb.Chunk
	if err := decode(&chunk, payload); err != nil {
		return false, err
	}
	return t.onSnapshotChunk(chunk), nil // dragonboat logs the reason
}

// GetConnection connects to a node for messages. The connection ends with ctx, or when it is
// closed.
func (t *Transport) GetConnection(ctx context.Context, target string) (raftio.IConnection, error) {
	o, err := t.connect(ctx, target)
	if err != nil {
		return nil, err
	}
	m := &messageConn{frameWriter: o, directConns: &t.directConns}
	m.nonblocking.init(o.conn)
	return m, nil
}

// GetSnapshotConnection is GetConnection for one snapshot.
func (t *Transport) GetSnapshotConnection(ctx context.Context, target string) (raftio.ISnapshotConnection, error) {
	o, err := t.connect(ctx, target)
	if err != nil {
		return nil, err
	}
	return &snapshotConn{frameWriter: o}, nil
}

func (t *Transport) connect(ctx context.Context, target string) (frameWriter, error) {
	config, err := t.clientTLS(target)
	if err != nil {
		return frameWriter{}, err
	}
	dialer := net.Dialer{Timeout: dialMax, KeepAlive: keepAlive}
	conn, err := dialer.DialContext(ctx, "tcp", target)
	if err != nil {
		return frameWriter{}, err
	}
	if err := tune(conn); err != nil {
		return frameWriter{}, errors.Join(err, conn.Close())
	}
	o := frameWriter{conn: conn, sentBytes: &t.sentBytes, encrypted: config != nil, stopWatchingCtx: context.AfterFunc(ctx, func() {
		_ = conn.Close()
	})}
	if config != nil {
		if o.conn, err = clientHandshake(ctx, conn, config); err != nil {
			o.close()
			return frameWriter{}, fmt.Errorf("raftwire: handshake with %s: %w", target, err)
		}
	}
	return o, nil
}

// serverTLS reads the files for each connection, as clientTLS does, so that certificates can be
// replaced without a restart. If they cannot be read, the last good ones are used.
func (t *Transport) serverTLS() *tls.Config {
	last := t.tls.Load()
	if last == nil {
		return nil
	}
	secure, err := t.config.GetServerTLSConfig()
	if err != nil {
		t.log.Warn("the certificates for other members cannot be read; those read before stay in use", "err", err)
		return last
	}
	t.tls.Store(t.accepting(secure))
	return secure
}

// clientTLS returns nil if connections are not encrypted. dragonboat refuses IPv6 addresses, so it
// does not get the address.
func (t *Transport) clientTLS(target string) (*tls.Config, error) {
	host, _, err := net.SplitHostPort(target)
	if err != nil {
		return nil, fmt.Errorf("raftwire: %w", err)
	}
	config, err := t.config.GetClientTLSConfig("host:1")
	if err != nil {
		return nil, fmt.Errorf("raftwire: certificates: %w", err)
	}
	if config != nil {
		config.ServerName = host
	}
	return fullRecords(config), nil
}

// tune makes a connection notice a dead peer, send small messages at once, and drop unsent bytes
// when it is closed.
func tune(conn net.Conn) error {
	c, ok := conn.(*net.TCPConn)
	if !ok {
		return nil
	}
	return errors.Join(c.SetLinger(0), c.SetKeepAlive(true), c.SetKeepAlivePeriod(keepAlive), c.SetNoDelay(true))
}
