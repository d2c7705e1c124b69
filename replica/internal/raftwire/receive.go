package raftwire

import (
	"bufio"
	"errors"
	"hash/crc32"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/internal/buffers"
)

const (
	// readBuffer holds a message with some hundred requests, which is then decoded in place.
	readBuffer   = 128 << 10
	ownBufferMin = 64 << 10 // a payload of this size is read into a buffer that its entry can keep
	largeFirst   = 1 << 20  // initial buffer of a larger payload, before any of it has arrived
	largeGrowth  = 32       // doubling would leave more garbage than the payload is long

	// How long to wait for the next frame, and for more of one. The sender closes a connection
	// after two minutes without messages.
	idleMax       = 3 * time.Minute
	frameMax      = 5 * time.Second
	progressBytes = 16 << 10 // after as many, the time starts again

	deadlineCheckInterval = 2 * time.Second
)

// Errors of incomplete or wrong input.
var (
	errIdle = errors.New("raftwire: nothing was sent for long")
	errSlow = errors.New("raftwire: the rest of a message did not arrive in time")
)

// deadlineReader reads from a connection under a time limit that changes with every frame. Setting
// a deadline is expensive, so it is done only periodically. When one expires, deadlineReader checks
// how much time has really passed.
type deadlineReader struct {
	net.Conn
	timeout          time.Duration
	timeoutStartedAt time.Time // when the time was first read since timeout was set; zero if it was not
	checkInterval    time.Duration
	bytesRead        int // since the time started

	activity atomic.Uint64 // counts the calls of Read and their returns, so it is odd during one
}

// expect starts to wait for bytes that may take up to limit. It notices a delay up to two checks
// later.
func (r *deadlineReader) expect(limit time.Duration) {
	r.timeout, r.timeoutStartedAt, r.bytesRead = limit, time.Time{}, 0
}

func (r *deadlineReader) Read(b []byte) (int, error) {
	r.activity.Add(1)
	defer r.activity.Add(1)
	for {
		n, err := r.Conn.Read(b)
		if r.bytesRead += n; r.bytesRead >= progressBytes {
			r.expect(r.timeout)
		}
		if n > 0 || err == nil || !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		if err := r.checkDeadline(time.Now()); err != nil {
			return 0, err
		}
	}
}

// checkDeadline checks the time when a deadline has passed.
func (r *deadlineReader) checkDeadline(now time.Time) error {
	if r.timeoutStartedAt.IsZero() {
		r.timeoutStartedAt = now
	}
	if now.Sub(r.timeoutStartedAt) >= r.timeout {
		return errSlow
	}
	return r.SetReadDeadline(now.Add(r.checkInterval))
}

// frameReader splits a stream into frames.
type frameReader struct {
	conn           *deadlineReader
	buf            *bufio.Reader
	skipsCRC       bool
	pool           *buffers.Pool
	frame          *buffers.Buffer // holds the last payload, unless buf does
	lastFrameBytes int             // bytes in buf of the last returned frame
}

func newFrameReader(conn net.Conn, skipsCRC bool, pool *buffers.Pool) (*frameReader, error) {
	p := &deadlineReader{Conn: conn, checkInterval: deadlineCheckInterval}
	p.expect(frameMax) // a client that connects is expected to send at once
	f := &frameReader{conn: p, buf: bufio.NewReaderSize(p, readBuffer), skipsCRC: skipsCRC, pool: pool}
	return f, conn.SetReadDeadline(time.Now().Add(p.checkInterval))
}

// read returns the next frame. Its payload is valid until the next call. It returns io.EOF if the
// stream ended between two frames, and errEndOfStream if the sender announced the end.
func (f *frameReader) read() (uint16, []byte, error) {
	f.setFrame(nil)
	if f.lastFrameBytes > 0 {
		if _, err := f.buf.Discard(f.lastFrameBytes); err != nil {
			return 0, nil, err
		}
		f.lastFrameBytes = 0
	}
	start, err := f.buf.Peek(magicSize)
	switch {
	case err != nil && len(start) > 0:
		return 0, nil, unexpectedEOF(err)
	case err == errSlow:
		return 0, nil, errIdle
	case err != nil:
		return 0, nil, err
	}
	if err := parseMagic(start); err != nil {
		return 0, nil, err
	}
	f.conn.expect(frameMax)
	head, err := f.buf.Peek(headerSize)
	if err != nil {
		return 0, nil, unexpectedEOF(err)
	}
	h, err := parseHeader(head)
	if err != nil {
		return 0, nil, err
	}
	payload, err := f.payload(h)
	if err != nil {
		return 0, nil, err
	}
	if !f.skipsCRC && crc32.ChecksumIEEE(payload) != h.payloadCRC {
		return 0, nil, errPayload
	}
	f.conn.expect(idleMax)
	return h.method, payload, nil
}

// payload reads the payload after a header.
func (f *frameReader) payload(h frameHeader) ([]byte, error) {
	if whole := headerSize + int(h.payloadBytes); h.payloadBytes < ownBufferMin {
		frame, err := f.buf.Peek(whole)
		f.lastFrameBytes = whole
		if err != nil {
			return nil, unexpectedEOF(err)
		}
		return frame[headerSize:], nil
	}
	if _, err := f.buf.Discard(headerSize); err != nil {
		return nil, err
	}
	return f.readLarge(int(h.payloadBytes))
}

// readLarge reads a payload into a buffer of its own. Beyond largeFirst, it asks for at most
// largeGrowth times the bytes that have arrived.
func (f *frameReader) readLarge(size int) ([]byte, error) {
	first, err := f.buf.Peek(min(size/largeGrowth+1, readBuffer))
	if err != nil {
		return nil, unexpectedEOF(err)
	}
	var b []byte
	for arrived := len(first); len(b) < size; arrived = len(b) {
		capacity := min(size, max(largeGrowth*arrived, largeFirst))
		next := f.pool.Get(capacity)
		b = append(next.Bytes[:0], b...)
		f.setFrame(next)
		// What the reader has buffered comes first. The rest need not pass through it.
		n, _ := f.buf.Read(b[len(b):min(capacity, len(b)+f.buf.Buffered())])
		if _, err := io.ReadFull(f.conn, b[len(b)+n:capacity]); err != nil {
			return nil, unexpectedEOF(err)
		}
		b = b[:capacity]
	}
	return b, nil
}

// setFrame releases the buffer of the previous payload.
func (f *frameReader) setFrame(next *buffers.Buffer) {
	f.frame.Release()
	f.frame = next
}

// unexpectedEOF returns the error of a stream that ended within a frame.
func unexpectedEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}
