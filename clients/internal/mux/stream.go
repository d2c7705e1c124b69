package mux

import (
	"encoding/binary"

	"github.com/redoubt-db/redoubt/clients/internal/pieces"
)

// Handler gets the events of a stream, from Link.Feed and Link.Close. It must not keep the slices.
type Handler interface {
	Header(b []byte)
	Received(b []byte)
	Drained()         // Buffered may have become smaller
	InputEnded()      // the other end has called CloseWrite
	GaveUp()          // it has called ReportGivingUp
	Closed(why error) // not called after Stream.Close
}

// Stream is one end of a stream. After it is closed, its methods do nothing.
type Stream struct {
	link    *Link
	id      uint64
	handler Handler

	queued      pieces.Queue // Invariant: it is empty while there is credit
	creditBytes int          // that this end may still send
	owedBytes   int          // received since this end last gave credit
	isPaused    bool
	isEndDue    bool
	isClosed    bool
}

// Handler returns the stream's handler.
func (s *Stream) Handler() Handler { return s.handler }

// WriteHeader sends a message, which overtakes what is buffered.
func (s *Stream) WriteHeader(b []byte) {
	if !s.isClosed {
		s.link.writeFrame(frameHeader, s.id, b)
	}
}

// Write accepts all of b, and does not keep it.
func (s *Stream) Write(b []byte) {
	if rest := s.send(b); len(rest) > 0 {
		s.queued.Write(rest)
	}
}

// Give is Write for bytes that nobody changes any more.
func (s *Stream) Give(piece []byte) { s.queued.Give(s.send(piece)) }

func (s *Stream) send(b []byte) (rest []byte) {
	if s.isClosed || s.link.isClosed {
		return nil
	}
	n := min(len(b), s.creditBytes)
	if n > 0 {
		s.link.writeData(s, b[:n])
	}
	return b[n:]
}

func (s *Stream) sendQueued() {
	for s.creditBytes > 0 && s.queued.Len() > 0 {
		s.send(s.queued.Take(s.creditBytes))
	}
	if s.isEndDue && s.queued.Len() == 0 {
		s.isEndDue = false
		s.link.writeFrame(frameEnd, s.id, nil)
	}
}

// Buffered returns how many bytes wait for credit.
func (s *Stream) Buffered() int { return s.queued.Len() }

func (s *Stream) receive(b []byte) {
	if s.owedBytes += len(b); len(b) > 0 {
		s.handler.Received(b)
		s.Pause(s.isPaused)
	}
}

// Pause gives the other end no more credit while on is true.
func (s *Stream) Pause(on bool) {
	if s.isPaused = on; !on && !s.isClosed && s.owedBytes >= windowBytes/4 {
		s.link.writeFrame(frameCredit, s.id, binary.LittleEndian.AppendUint32(nil, uint32(s.owedBytes)))
		s.owedBytes = 0
	}
}

// CloseWrite ends the output after the buffered bytes.
func (s *Stream) CloseWrite() {
	s.isEndDue = !s.isClosed
	s.sendQueued()
}

// ReportGivingUp says that nobody waits for the stream's replies any more. It travels as a credit
// of no bytes, which releases before 0.15.0 ignore.
func (s *Stream) ReportGivingUp() {
	if !s.isClosed {
		s.link.writeFrame(frameCredit, s.id, make([]byte, 4))
	}
}

// Close drops the buffered bytes, and closes both directions.
func (s *Stream) Close() {
	if !s.isClosed {
		s.remove()
		s.link.writeFrame(frameClose, s.id, nil)
	}
}

func (s *Stream) remove() {
	s.isClosed, s.queued = true, pieces.Queue{}
	delete(s.link.streams, s.id)
}
