package raftwire

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"iter"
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
	writePiece            = 256 << 10 // is encrypted at once, and stays in the CPU's cache until it is written
	bufferKeep            = 3 << 20   // a larger buffer is not kept for the next message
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
func (w *frameWriter) seal(method uint16, frame []byte, gaps ...raftmsg.Gap) []byte {
	h := frameHeader{method: method}
	for part := range partsOf(frame, headerSize, gaps) {
		if h.payloadBytes += uint64(len(part)); !w.isProved {
			h.payloadCRC = crc32.Update(h.payloadCRC, crc32.IEEETable, part)
		}
	}
	h.put(frame)
	w.sentBytes.Add(headerSize + int64(h.payloadBytes))
	w.buf = frame
	if cap(frame) > bufferKeep {
		w.buf = nil
	}
	return frame
}

// partsOf returns a frame from an offset on, with the bodies that belong into its gaps.
func partsOf(frame []byte, offset int, gaps []raftmsg.Gap) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for _, gap := range gaps {
			if !yield(frame[offset:gap.Offset]) || !yield(gap.Body) {
				return
			}
			offset = gap.Offset
		}
		yield(frame[offset:])
	}
}

// writeBatch writes the frame of a batch. It encrypts long entries straight from their memory.
func (w *frameWriter) writeBatch(messages []raftmsg.Message) error {
	var gaps []raftmsg.Gap
	frame := raftmsg.AppendBatchAround(w.emptyFrame(), w.groupID, messages, &gaps)
	return w.writeFrame(w.seal(methodMessages, frame, gaps...), gaps...)
}

func (w *frameWriter) writeFrame(frame []byte, gaps ...raftmsg.Gap) error {
	records := w.conn.underlying
	records.startBuffering()
	for part := range partsOf(frame, 0, gaps) {
		for piece := range slices.Chunk(part, writePiece) {
			if full := records.buffered(); len(full) >= writePiece {
				if err := writeTo(w.raw, full); err != nil {
					return err
				}
				records.startBuffering()
			}
			if _, err := w.conn.Conn.Write(piece); err != nil {
				return err
			}
		}
	}
	return writeTo(w.raw, records.buffered())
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
