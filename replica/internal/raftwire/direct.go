package raftwire

import (
	"sync"
	"time"

	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"
)

const (
	directMax               = readBuffer // bytes of a message's entries; larger messages go to the goroutine that may wait
	detourMax               = time.Second
	keepAliveDetourInterval = 15 * time.Second // dragonboat closes a connection that it has not used for a minute
)

// directConns holds the connections on which messages are sent by the goroutine that produced them.
//
// dragonboat has a goroutine for each peer, which it wakes for each message. Waking it costs more
// than writing. So a message is written here if that does not block and dragonboat has connected to
// the peer; see Transport.Send. dragonboat does the rest: it connects, notices failures, waits for
// slow peers, and sends large messages.
type directConns struct {
	mu             sync.Mutex
	connsByReplica map[uint64]*messageConn // by replica; those that dragonboat used last
}

func (d *directConns) get(replica uint64) *messageConn {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.connsByReplica[replica]
}

func (d *directConns) set(replica uint64, m *messageConn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.connsByReplica == nil {
		d.connsByReplica = map[uint64]*messageConn{}
	}
	d.connsByReplica[replica] = m
}

// forget removes m, or whatever is there if m is nil.
func (d *directConns) forget(replica uint64, m *messageConn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if m == nil || d.connsByReplica[replica] == m {
		delete(d.connsByReplica, replica)
	}
}

// Send writes a message to dragonboat's connection to its receiver, and reports whether it did. It
// never blocks. If it returns false, the caller must pass the message to dragonboat or drop it.
// Messages of one goroutine stay in order.
func (t *Transport) Send(m *pb.Message) bool {
	if m.Type == pb.InstallSnapshot { // dragonboat makes a stream of chunks of it
		return false
	}
	c := t.directConns.get(m.To)
	return c != nil && c.trySend(m)
}

// Reconnect sends messages to a node through dragonboat again, which may make a new connection.
func (t *Transport) Reconnect(replica uint64) { t.directConns.forget(replica, nil) }

// messageConn is a connection on which dragonboat and Transport.Send write messages.
type messageConn struct {
	frameWriter
	directConns   *directConns
	nonblocking   nonblockingWriter
	peerID        uint64          // 0 until dragonboat has used the connection
	batchTemplate pb.MessageBatch // the fields that all batches share

	mu                sync.Mutex // guards the fields below, and those above while dragonboatWriting is false
	dragonboatWriting bool       // dragonboat's goroutine is writing
	unwritten         []byte     // the unwritten rest of the last message; it must be written next
	lastUsed          time.Time  // when dragonboat last used the connection
	detour            orderedFallback
	broken            bool
}

var _ raftio.IConnection = (*messageConn)(nil)

// orderedFallback keeps messages in order: while one goes through dragonboat, later ones must
// follow it there.
type orderedFallback struct {
	lastMessage messageFingerprint
	since       time.Time // zero: none
}

// messageFingerprint identifies a message among its neighbours.
type messageFingerprint struct {
	kind                                                    pb.MessageType
	term, logIndex, commitIndex, hint, hintHigh, entryCount uint64
}

func markOf(m *pb.Message) messageFingerprint {
	return messageFingerprint{m.Type, m.Term, m.LogIndex, m.Commit, m.Hint, m.HintHigh, uint64(len(m.Entries))}
}

// SendMessageBatch returns when the kernel has the batch.
func (m *messageConn) SendMessageBatch(batch pb.MessageBatch) error {
	m.mu.Lock()
	m.dragonboatWriting = true
	m.mu.Unlock()
	err := m.sendBatch(&batch)
	m.mu.Lock()
	m.dragonboatWriting = false
	m.lastUsed = time.Now()
	if n := len(batch.Requests); n > 0 && m.detour.lastMessage == markOf(&batch.Requests[n-1]) {
		m.detour = orderedFallback{}
	}
	m.mu.Unlock()
	if err != nil {
		m.directConns.forget(m.peerID, m)
	} else if m.peerID == 0 && len(batch.Requests) > 0 && m.nonblocking.possible() {
		m.peerID, m.batchTemplate = batch.Requests[0].To, batch
		m.batchTemplate.Requests = make([]pb.Message, 1)
		m.directConns.set(m.peerID, m)
	}
	return err
}

func (m *messageConn) sendBatch(batch *pb.MessageBatch) error {
	if len(m.unwritten) > 0 {
		if err := m.writeRest(); err != nil {
			return err
		}
	}
	err := m.send(methodMessages, batch, batch.SizeUpperLimit())
	if err == nil {
		// With a deadline in the past Send could not write.
		m.writeDeadline = time.Time{}
		err = m.conn.SetWriteDeadline(m.writeDeadline)
	}
	return err
}

// Close closes the connection. TLS writes then, so Close first shuts out a sender that has found
// the connection already.
func (m *messageConn) Close() {
	m.directConns.forget(m.peerID, m)
	m.mu.Lock()
	m.broken = true
	m.mu.Unlock()
	m.close()
}

// trySend writes msg now, or leaves it to dragonboat and notes that.
func (m *messageConn) trySend(msg *pb.Message) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	at := time.Now()
	queued := !m.detour.since.IsZero() && at.Sub(m.detour.since) < detourMax
	if queued || m.dragonboatWriting || m.broken || len(m.unwritten) > 0 || at.Sub(m.lastUsed) > keepAliveDetourInterval ||
		!fitsDirect(msg) {
		m.detour = orderedFallback{markOf(msg), at}
		return false
	}
	m.detour = orderedFallback{}
	m.batchTemplate.Requests[0] = *msg
	frame, err := m.frame(methodMessages, &m.batchTemplate, m.batchTemplate.SizeUpperLimit())
	m.batchTemplate.Requests[0].Entries = nil
	if err == nil {
		frame, err = m.encrypt(frame)
	}
	if err != nil {
		m.broken = true
		return false
	}
	n, err := m.nonblocking.write(frame)
	switch {
	case err != nil:
		m.broken = true // dragonboat will find out
		return false
	case n < len(frame):
		m.unwritten = append(m.unwritten[:0], frame[n:]...)
	}
	return true
}

// fitsDirect reports whether a message can be sent without a goroutine that waits.
func fitsDirect(msg *pb.Message) bool {
	size := 0
	for i := range msg.Entries {
		size += len(msg.Entries[i].Cmd)
	}
	return size <= directMax
}

// encrypt encrypts a frame if the connection is encrypted.
func (m *messageConn) encrypt(frame []byte) ([]byte, error) {
	if s, ok := m.conn.(*tlsConn); ok {
		return s.seal(frame)
	}
	return frame, nil
}

// writeRest waits until the rest of the last message is written.
func (m *messageConn) writeRest() error {
	err := m.nonblocking.conn.SetWriteDeadline(time.Now().Add(writeMax))
	if err == nil {
		_, err = m.nonblocking.conn.Write(m.unwritten)
	}
	m.unwritten = m.unwritten[:0]
	return err
}
