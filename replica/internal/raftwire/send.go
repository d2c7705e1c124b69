package raftwire

import (
	"encoding/binary"
	"hash/crc32"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"
)

const (
	writeMax              = 5 * time.Second // for a piece
	writeRenew            = time.Second     // the deadline may be this much nearer than writeMax
	writePiece            = 2 << 20
	bufferKeep            = 3 << 20 // a larger buffer is not kept for the next message
	endMarkerWriteTimeout = 2 * time.Second
	endMarkerAckTimeout   = time.Minute // for the answer, while the other side writes gigabytes to its disk
)

// frameWriter writes frames to another node. It is used by one goroutine.
type frameWriter struct {
	conn            net.Conn
	sentBytes       *atomic.Int64 // counts the bytes of frames
	encrypted       bool
	stopWatchingCtx func() bool // stops watching the context that conn was made with
	buf             []byte
	writeDeadline   time.Time // of conn's writes
}

// snapshotConn sends a snapshot for dragonboat.
type snapshotConn struct {
	frameWriter
	ended bool
}

var _ raftio.ISnapshotConnection = (*snapshotConn)(nil)

// SendChunk returns when the kernel has the chunk, or with the last one when the other side has
// them all. Then dragonboat's leader assumes that the member has the snapshot. If the member soon
// says that it does not, the leader sends another one.
func (c *snapshotConn) SendChunk(chunk pb.Chunk) error {
	err := c.send(methodChunk, &chunk, chunk.Size())
	if err == nil && chunk.IsLastChunk() {
		c.finish()
	}
	return err
}

// Close closes the connection.
func (c *snapshotConn) Close() {
	c.finish()
	c.close()
}

// finish returns when the other side has confirmed all chunks, or after a time limit.
func (c *snapshotConn) finish() {
	if c.ended {
		return
	}
	c.ended = true
	if writeEndMarker(c.conn) != nil || c.conn.SetReadDeadline(time.Now().Add(endMarkerAckTimeout)) != nil {
		return
	}
	var answer [magicSize]byte
	_, _ = io.ReadFull(c.conn, answer[:]) // the connection ends in any case
}

func (o *frameWriter) close() {
	o.stopWatchingCtx()
	_ = o.conn.Close()
}

// send writes m and its header at once.
func (o *frameWriter) send(method uint16, m pb.Marshaler, size int) error {
	frame, err := o.frame(method, m, size)
	if err != nil {
		return err
	}
	return o.write(frame)
}

// frame encodes m, which takes at most size bytes, after its header. The result is valid until the
// next call.
func (o *frameWriter) frame(method uint16, m pb.Marshaler, size int) ([]byte, error) {
	if cap(o.buf) < headerSize+size {
		o.buf = make([]byte, headerSize+size)
	}
	frame := o.buf[:cap(o.buf)]
	n, err := m.MarshalTo(frame[headerSize:])
	if err != nil {
		return nil, err
	}
	frame = frame[:headerSize+n]
	h := frameHeader{method: method, payloadBytes: uint64(n)}
	if !o.encrypted {
		h.payloadCRC = crc32.ChecksumIEEE(frame[headerSize:])
	}
	h.put(frame)
	o.sentBytes.Add(int64(len(frame)))
	if cap(o.buf) > bufferKeep {
		o.buf = nil
	}
	return frame, nil
}

// write moves the deadline only when it has come near, since setting it costs as much as a write.
func (o *frameWriter) write(frame []byte) error {
	for len(frame) > 0 {
		if now := time.Now(); o.writeDeadline.Sub(now) < writeMax-writeRenew {
			o.writeDeadline = now.Add(writeMax)
			if err := o.conn.SetWriteDeadline(o.writeDeadline); err != nil {
				return err
			}
		}
		n, err := o.conn.Write(frame[:min(len(frame), writePiece)])
		if err != nil {
			return err
		}
		frame = frame[n:]
	}
	return nil
}

// writeEndMarker ends a stream of chunks, or confirms its end.
func writeEndMarker(conn net.Conn) error {
	if err := conn.SetWriteDeadline(time.Now().Add(endMarkerWriteTimeout)); err != nil {
		return err
	}
	_, err := conn.Write(binary.BigEndian.AppendUint16(nil, endMarker))
	return err
}
