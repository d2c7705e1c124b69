package raftwire

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

const (
	writeMax              = 5 * time.Second // without any progress
	writeCheckInterval    = time.Second
	writePiece            = 2 << 20 // is encrypted at once
	bufferKeep            = 3 << 20 // a larger buffer is not kept for the next message
	endMarkerWriteTimeout = 2 * time.Second
)

// frameWriter writes frames to another node. It is used by one goroutine at a time.
type frameWriter struct {
	conn            *tlsConn // on top of raw
	raw             Conn
	groupID         uint64
	sentBytes       *atomic.Int64 // counts the bytes of frames
	isProved        bool          // both sides have proved the group's key
	stopWatchingCtx func() bool   // stops watching the context that conn was made with
	stopWatchingTLS func()        // see TLS.Watch; may be nil
	buf             []byte
}

func (w *frameWriter) close() {
	w.stopWatchingCtx()
	if w.stopWatchingTLS != nil {
		w.stopWatchingTLS()
	}
	_ = w.raw.Close()
}

// frameMessages returns the frame of a batch. It is valid until the next frame is made.
func (w *frameWriter) frameMessages(messages []raftmsg.Message) []byte {
	return w.seal(methodMessages, raftmsg.AppendBatch(w.emptyFrame(), w.groupID, messages))
}

func (w *frameWriter) emptyFrame() []byte { return append(w.buf[:0], make([]byte, headerSize)...) }

// seal fills in the header of a frame.
func (w *frameWriter) seal(method uint16, frame []byte) []byte {
	h := frameHeader{method: method, payloadBytes: uint64(len(frame) - headerSize)}
	if !w.isProved {
		h.payloadCRC = crc32.ChecksumIEEE(frame[headerSize:])
	}
	h.put(frame)
	w.sentBytes.Add(int64(len(frame)))
	w.buf = frame
	if cap(frame) > bufferKeep {
		w.buf = nil
	}
	return frame
}

func (w *frameWriter) writeFrame(frame []byte) error {
	for piece := range slices.Chunk(frame, writePiece) {
		piece, err := w.conn.seal(piece)
		if err == nil {
			err = writeTo(w.raw, piece)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// writeTo writes b, for as long as the receiver keeps reading.
func writeTo(conn net.Conn, b []byte) error {
	for waited := time.Duration(0); len(b) > 0; {
		if err := conn.SetWriteDeadline(time.Now().Add(writeCheckInterval)); err != nil {
			return err
		}
		n, err := conn.Write(b)
		if waited += writeCheckInterval; n > 0 {
			b, waited = b[n:], 0
		}
		if err != nil && (waited >= writeMax || !errors.Is(err, os.ErrDeadlineExceeded)) {
			return err
		}
	}
	return nil
}

func (w *frameWriter) clearDeadline() error { return w.raw.SetWriteDeadline(time.Time{}) }

// writeEndMarker ends a stream of chunks, or confirms its end.
func writeEndMarker(conn net.Conn) error {
	if err := conn.SetWriteDeadline(time.Now().Add(endMarkerWriteTimeout)); err != nil {
		return err
	}
	_, err := conn.Write(binary.BigEndian.AppendUint16(nil, endMarker))
	return err
}
