package raftwire

import (
	"bufio"
	"encoding/binary"
	"net"
)

const (
	recordHeader  = 5        // kind, version, length
	recordMin     = 64       // a shorter record has no frame: dragonboat's own transport writes the beginning of a frame separately
	recordFull    = 16 << 10 // a frame in a longer record continues in the next one
	recordsBuffer = 64 << 10
)

// tlsRecordReader reads ahead of TLS, and passes on at most one record at a time. So if the next
// record has arrived, it begins where buf does. TLS itself does not say whether more has arrived.
type tlsRecordReader struct {
	net.Conn
	buf             *bufio.Reader
	recordBytesLeft int // bytes of the present record that are not passed on yet
}

func newTLSRecordReader(conn net.Conn) *tlsRecordReader {
	return &tlsRecordReader{Conn: conn, buf: bufio.NewReaderSize(conn, recordsBuffer)}
}

func (r *tlsRecordReader) Read(b []byte) (int, error) {
	if r.recordBytesLeft == 0 {
		head, err := r.buf.Peek(recordHeader)
		if err != nil {
			return 0, err
		}
		r.recordBytesLeft = recordSize(head)
	}
	n, err := r.buf.Read(b[:min(len(b), r.recordBytesLeft)])
	r.recordBytesLeft -= n
	return n, err
}

// more reports whether another frame that fits into one record has arrived.
func (r *tlsRecordReader) more() bool {
	if r.recordBytesLeft > 0 || r.buf.Buffered() < recordHeader {
		return false
	}
	head, err := r.buf.Peek(recordHeader)
	if err != nil {
		return false
	}
	size := recordSize(head)
	return size >= recordMin && size < recordFull && size <= r.buf.Buffered()
}

func recordSize(head []byte) int { return recordHeader + int(binary.BigEndian.Uint16(head[3:])) }
