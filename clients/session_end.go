package clients

import "github.com/redoubt-db/redoubt/clients/internal/waits"

// Many clients send their commands and leave. So the end of a connection ends only the replies:
//
//	the client       the session
//	half-closes      runs what it has received, sends the replies, and closes
//	closes, resets   runs what it has received; the transport drops the replies
//	sends QUIT       parses nothing more, and closes when the kernel has all replies
//
// A command that would block ends the session instead, as in Redis. Only Session.close drops
// received commands, as for CLIENT KILL and limits. So does a drain, and
// admission_drop.go.

// onInputClosed is called when the session has all input. If err is nil, the client may still read,
// as in `printf ... | nc`.
func (s *Session) onInputClosed(err error) {
	s.countIfGaveUp()
	s.svc.admission.onInputClosed(s)
	if s.input.closed = true; err != nil {
		s.input.isGone = true
		s.setFlag(flagGone, true)
	}
	if s.waits.Has(waits.Admission) {
		s.svc.admission.dropsAtOnce(s)
	}
	if s.closed || s.runningExport != nil || s.input.isGone && !hasCommandsToRun(s) {
		s.close()
		s.finishDrain()
		return
	}
	s.sharding.onHalfClose()
	if s.blockingCommand != nil {
		s.blockingCommand.onHalfClose()
	}
	s.loop.markDirty(s)
}

// hasCommandsToRun reports whether closing the session now could lose commands. Those that are
// staged or on the pool run without it.
func hasCommandsToRun(s *Session) bool {
	return s.input.unparsedBytes() > 0 && !s.closing && !s.waits.Has(waits.Drain) || s.transaction.running != nil ||
		s.waits.Rules().DelaysClose
}

// popsInVain reports whether the current command, a blocking one, would take elements for nobody.
// If more commands follow, it runs as in Redis, since they may rely on it.
func popsInVain(s *Session) bool {
	return (s.input.isGone || s.admission.hasStayed && hasClosed(s)) && !s.largeWrites.writeChain.hasMoreInput
}

// finishClosing closes a session that is closing, or whose input has ended, once the kernel has all
// its replies.
func (s *Session) finishClosing() {
	mayParse := !s.closing && (!s.waits.IsEmpty() || s.needsFlush) // the end of a wait schedules a flush
	if mayParse || s.pending.count() > 0 || s.waits.Rules().DelaysClose {
		return
	}
	if s.conn.Flush(); s.conn.Buffered() > 0 {
		s.pollSocketSoon()
		return
	}
	s.close()
}
