package raftwire

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// The wait for the receiver grows with the file, since it may have gigabytes to sync.
const (
	confirmationTimeoutMin = 5 * time.Second
	confirmationTimeoutMax = time.Minute
	confirmationBytes      = 32 << 10 // a second is added for each of these
)

// ErrConfirmationOverdue says that a snapshot was sent completely, and that its receiver may still
// be syncing it.
var ErrConfirmationOverdue = errors.New("raftwire: the receiver did not confirm the snapshot in time")

var (
	errNoAddress = errors.New("raftwire: the address of that node is not known")
	errChunk     = errors.New("raftwire: a chunk does not continue its snapshot")
)

// SendSnapshot sends the file of a snapshot on a connection of its own. Each call of the writer
// becomes a chunk. It returns when the receiver has confirmed the whole file.
func (t *Transport) SendSnapshot(to uint64, s raftmsg.Snapshot, writeFile func(io.Writer) error) error {
	address := t.Address(to)
	if address == "" {
		return errNoAddress
	}
	conn, err := t.connect(address)
	if err != nil {
		return err
	}
	defer conn.close()
	w := &chunkWriter{frameWriter: conn, chunk: raftmsg.Chunk{To: to, From: t.o.NodeID, Snapshot: s}}
	if err := writeFile(w); err != nil {
		return err
	}
	w.chunk.IsLast = true
	if _, err := w.Write(nil); err != nil {
		return err
	}
	timeout := min(confirmationTimeoutMin+time.Duration(w.fileBytes/confirmationBytes)*time.Second, confirmationTimeoutMax)
	if err := errors.Join(writeEndMarker(w.conn), w.conn.SetReadDeadline(time.Now().Add(timeout))); err != nil {
		return err
	}
	_, err = io.ReadFull(w.conn, make([]byte, magicSize))
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return ErrConfirmationOverdue
	}
	if err != nil {
		return fmt.Errorf("raftwire: the receiver did not confirm the snapshot: %w", err)
	}
	return nil
}

type chunkWriter struct {
	frameWriter
	chunk     raftmsg.Chunk // the next one
	fileBytes int64
}

func (w *chunkWriter) Write(b []byte) (int, error) {
	w.chunk.Data = b
	frame := w.seal(methodChunk, raftmsg.AppendChunk(w.emptyFrame(), w.groupID, &w.chunk))
	w.chunk.Number++
	w.fileBytes += int64(len(b))
	if err := w.writeFrame(frame); err != nil {
		return 0, err
	}
	return len(b), nil
}

// receiveSnapshot serves a connection whose first frame is a chunk.
func (t *Transport) receiveSnapshot(conn net.Conn, in *frameReader, payload []byte) error {
	first, err := t.decodeChunk(payload)
	if err != nil {
		return err
	}
	if first.Number != 0 {
		return errChunk
	}
	if err := t.o.OnSnapshot(first.From, first.Snapshot, &chunkReader{transport: t, in: in, chunk: first}); err != nil {
		return err
	}
	if _, _, err := in.read(); err != errEndOfStream {
		return errors.Join(err, errChunk)
	}
	return writeEndMarker(conn)
}

func (t *Transport) decodeChunk(payload []byte) (raftmsg.Chunk, error) {
	t.receivedBytes.Add(int64(headerSize + len(payload)))
	c, groupID, err := raftmsg.DecodeChunk(payload)
	switch {
	case err != nil:
		return c, errEncoding
	case groupID != t.o.GroupID || c.To != t.o.NodeID:
		return c, errOtherNode
	}
	return c, nil
}

// chunkReader reads the data of a snapshot's chunks.
type chunkReader struct {
	transport *Transport
	in        *frameReader
	chunk     raftmsg.Chunk // the current one, with its unread data
}

func (r *chunkReader) Read(b []byte) (int, error) {
	for len(r.chunk.Data) == 0 {
		if r.chunk.IsLast {
			return 0, io.EOF
		}
		if err := r.next(); err != nil {
			return 0, fmt.Errorf("chunk %d: %w", r.chunk.Number+1, unexpectedEOF(err))
		}
	}
	n := copy(b, r.chunk.Data)
	r.chunk.Data = r.chunk.Data[n:]
	return n, nil
}

func (r *chunkReader) next() error {
	method, payload, err := r.in.read()
	if err != nil {
		return err
	}
	c, err := r.transport.decodeChunk(payload)
	if err != nil {
		return err
	}
	if method != methodChunk || c.Number != r.chunk.Number+1 || c.From != r.chunk.From || c.Snapshot.Index != r.chunk.Snapshot.Index {
		return errChunk
	}
	r.chunk = c
	return nil
}
