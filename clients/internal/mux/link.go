// Package mux carries many streams of bytes on one connection, the link. It has no sockets, clocks
// or goroutines: an event loop feeds a Link its input, and sends its output once for each pass.
// Libraries such as yamux need a goroutine for each stream, and a system call for each write.
//
// A link is always read. A stream whose receiver is slow runs out of credit instead, so it delays
// no other stream. Each frame has a kind (1 byte), a stream (8) and the length of its payload (4).
package mux

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
)

const (
	frameHeaderBytes = 1 + 8 + 4
	// windowBytes is how much a stream may send before the receiver gives it more credit.
	windowBytes = 256 << 10
	// pingEveryBytes is how much data an opening end sends between two pings: see Backlog.
	pingEveryBytes = 128 << 10
	// bufferKeepMax is the largest output buffer that is used again.
	bufferKeepMax = 1 << 20
)

// frameKind is sent between nodes, so its numbers never change.
type frameKind uint8

const (
	frameHeader  frameKind = iota + 1 // a message outside of the stream's bytes; the first one opens the stream
	frameData                         // bytes of the stream
	frameCredit                       // the number of further bytes that the stream may send
	frameEnd                          // the stream sends no more bytes
	frameClose                        // nor does it receive any
	framePing                         // asks for framePong
	framePong                         // shows that the other end is running
	frameGoodbye                      // the last frame: the streams that are still open were never accepted
)

// Reasons for the end of a stream.
var (
	ErrClosed      = errors.New("the member has closed the connection")
	ErrNotAccepted = errors.New("the member has not accepted the connection") // so it has used none of the bytes
)

// Link is one end of a link. Only one end opens streams, and the other sets Accept.
type Link struct {
	// Accept returns the handler of a new stream.
	Accept func(*Stream) Handler
	// OnOutput is called when Flush has something to send again.
	OnOutput func()

	streams      map[uint64]*Stream
	lastStreamID uint64
	isClosed     bool

	output, spare  []byte
	lastDataStream *Stream // if the last frame of output has data, which can be extended
	lastDataOffset int

	backlogBytes  int
	unpingedBytes int   // the part of them after the last ping
	bytesByPing   []int // the parts before each unanswered ping
	answeredPings int

	header      []byte // of the frame that is being received
	payload     []byte // what has arrived of it, unless it is data
	payloadLeft int
}

// Open opens a stream, and sends its first header.
func (l *Link) Open(h Handler, header []byte) *Stream {
	s := l.add(l.lastStreamID + 1)
	s.handler = h
	s.WriteHeader(header)
	return s
}

func (l *Link) add(id uint64) *Stream {
	if l.streams == nil {
		l.streams = map[uint64]*Stream{}
	}
	s := &Stream{link: l, id: id, creditBytes: windowBytes}
	l.streams[id], l.lastStreamID = s, id
	return s
}

// Streams returns the open streams, oldest first.
func (l *Link) Streams() (list []*Stream) {
	for _, id := range slices.Sorted(maps.Keys(l.streams)) {
		list = append(list, l.streams[id])
	}
	return list
}

// Ping makes the other end send something.
func (l *Link) Ping() {
	l.writeFrame(framePing, 0, nil)
	l.bytesByPing, l.unpingedBytes = append(l.bytesByPing, l.unpingedBytes), 0
}

// Mark sends a ping, and returns its number for HasPassed.
func (l *Link) Mark() int {
	l.Ping()
	return l.answeredPings + len(l.bytesByPing)
}

// HasPassed reports whether the other end has read all frames before a mark, or the link is closed.
func (l *Link) HasPassed(mark int) bool { return l.isClosed || l.answeredPings >= mark }

// Backlog returns how much data of an opening end the other end is not known to have read.
func (l *Link) Backlog() int { return l.backlogBytes }

// Flush passes the output to send, which must not keep it.
func (l *Link) Flush(send func([]byte)) {
	output := l.output
	if len(output) == 0 {
		return
	}
	l.output, l.spare, l.lastDataStream = l.spare[:0], nil, nil
	if send(output); cap(output) <= bufferKeepMax {
		l.spare = output
	}
}

func (l *Link) writeFrame(kind frameKind, id uint64, payload []byte) {
	if l.isClosed {
		return
	}
	if len(l.output) == 0 {
		l.OnOutput()
	}
	l.output = binary.LittleEndian.AppendUint64(append(l.output, byte(kind)), id)
	l.output = append(binary.LittleEndian.AppendUint32(l.output, uint32(len(payload))), payload...)
	l.lastDataStream = nil
}

func (l *Link) writeData(s *Stream, b []byte) {
	if s.creditBytes -= len(b); l.lastDataStream != s {
		l.writeFrame(frameData, s.id, nil)
		l.lastDataStream, l.lastDataOffset = s, len(l.output)
	}
	l.output = append(l.output, b...)
	binary.LittleEndian.PutUint32(l.output[l.lastDataOffset-4:], uint32(len(l.output)-l.lastDataOffset))
	l.backlogBytes += len(b)
	if l.unpingedBytes += len(b); l.unpingedBytes >= pingEveryBytes && l.Accept == nil {
		l.Ping()
	}
}

// Feed takes input, and calls the handlers. After an error the caller passes that to Close.
func (l *Link) Feed(b []byte) error {
	for len(b) > 0 && !l.isClosed {
		if n := min(frameHeaderBytes-len(l.header), len(b)); n > 0 {
			if l.header, b = append(l.header, b[:n]...), b[n:]; len(l.header) < frameHeaderBytes {
				break
			}
			l.payloadLeft = int(binary.LittleEndian.Uint32(l.header[1+8:]))
		}
		kind, id := frameKind(l.header[0]), binary.LittleEndian.Uint64(l.header[1:])
		payload := b[:min(l.payloadLeft, len(b))]
		if b, l.payloadLeft = b[len(payload):], l.payloadLeft-len(payload); l.payloadLeft == 0 {
			l.header = l.header[:0]
		}
		if kind != frameData && (l.payloadLeft > 0 || l.payload != nil) {
			if l.payload = append(l.payload, payload...); l.payloadLeft > 0 {
				break
			}
			payload, l.payload = l.payload, nil
		}
		if err := l.handle(kind, id, payload); err != nil {
			return err
		}
	}
	return nil
}

func (l *Link) handle(kind frameKind, id uint64, payload []byte) error {
	if kind == frameHeader && id > l.lastStreamID && l.Accept != nil {
		s := l.add(id)
		s.handler = l.Accept(s)
	}
	switch s := l.streams[id]; {
	case kind < frameHeader || kind > frameGoodbye || kind == frameCredit && len(payload) != 4:
		return fmt.Errorf("the link has an invalid frame of kind %d", kind)
	case kind == framePing:
		l.writeFrame(framePong, 0, nil)
	case kind == framePong && len(l.bytesByPing) > 0:
		l.backlogBytes, l.bytesByPing = l.backlogBytes-l.bytesByPing[0], l.bytesByPing[1:]
		l.answeredPings++
	case kind == frameGoodbye:
		return ErrNotAccepted
	case s == nil: // this end has closed it
	case kind == frameData:
		s.receive(payload)
	case kind == frameHeader:
		s.handler.Header(payload)
	case kind == frameCredit && binary.LittleEndian.Uint32(payload) == 0:
		s.handler.GaveUp()
	case kind == frameCredit:
		s.creditBytes += int(binary.LittleEndian.Uint32(payload))
		s.sendQueued()
		s.handler.Drained()
	case kind == frameEnd:
		s.handler.InputEnded()
	case kind == frameClose:
		s.remove()
		s.handler.Closed(ErrClosed)
	}
	return nil
}

// SayGoodbye is Close for an accepting end that still calls Flush. The other end gets all that was
// written, and learns which of its streams came too late.
func (l *Link) SayGoodbye() {
	for _, s := range l.Streams() {
		s.creditBytes = s.queued.Len()
		s.sendQueued()
		l.writeFrame(frameClose, s.id, nil)
	}
	l.writeFrame(frameGoodbye, 0, nil)
	l.Close(ErrClosed)
}

// Close ends all streams. None may be opened afterward.
func (l *Link) Close(why error) {
	l.isClosed = true
	for _, s := range l.Streams() {
		if !s.isClosed { // by an earlier handler
			s.remove()
			s.handler.Closed(why)
		}
	}
}
