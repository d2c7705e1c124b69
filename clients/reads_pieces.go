package clients

import "github.com/redoubt-db/redoubt/resp"

// readDoneInPieces is readDone for a reply from the pool. Only its last piece is copied. The others
// go to the transport as they are.
func (s *Session) readDoneInPieces(op *readOp, reply [][]byte) {
	last := len(reply) - 1
	switch {
	case last == 0 || s.closed:
		s.readDone(op, resp.Raw(reply[0]))
	case op.onReply != nil || op.discardReply || s.input.isGone:
		parts := make([]resp.Value, len(reply))
		for i, piece := range reply {
			parts[i] = resp.Raw(piece)
		}
		s.readDone(op, resp.Joined(parts...))
	default:
		for _, piece := range reply[:last] {
			op.earlierPiecesBytes += len(piece)
		}
		s.readDone(op, resp.Raw(s.queueLongReply(reply)))
	}
}

// queueLongReply appends the pieces of a reply to the session's output, except the last one, which
// it returns for the caller to append. It may close the session.
func (s *Session) queueLongReply(reply [][]byte) (last []byte) {
	s.replies.AddPieces(reply[:len(reply)-1])
	s.window.RecordReply(s.replies.LongBytes())
	s.checkOutput()
	s.reportMemory()
	return reply[len(reply)-1]
}
