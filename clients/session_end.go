package clients

import (
	"bytes"

	"github.com/redoubt-db/redoubt/clients/internal/registry"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/resp"
)

// Many clients send their commands and leave. So the end of a connection ends only the replies:
//
//	the client       the session
//	half-closes      runs what it has received, sends the replies, and closes
//	closes, resets   runs what it has received; after a reset, it leaves out the reads
//	sends QUIT       parses nothing more, and closes when the kernel has all replies
//
// A command that would block ends the session instead, as in Redis, and so do a blocking pop and a
// reset during CLIENT PAUSE. Only Session.close drops received commands, as for CLIENT KILL, limits
// and outages. So do a drain, admission_drop.go and abandon.go.

// onInputClosed is called when the session has all input. If err is nil, the client may still read,
// as in `printf ... | nc`.
func (s *Session) onInputClosed(err error) {
	s.countIfGaveUp()
	noteDeparture(s)
	if s.departure.isAbandoned.Load() && !s.closed {
		s.input.closed = true
		return
	}
	s.svc.admission.onInputClosed(s)
	if s.input.closed = true; err != nil {
		s.input.isGone = true
		s.setFlag(registry.Gone, true)
		s.waits.Remove(waits.EarlierReplies) // see mayPassOwnReads
		s.waits.Remove(waits.ReadIndex)
		s.waits.Remove(waits.LongRead)
	}
	if s.waits.Has(waits.Admission) {
		s.svc.admission.dropsAtOnce(s)
	}
	if gaveUpOnRead(s) { // the stores after it have no position in the queue, and would overwrite later ones
		replaceAbandonedStores(s)
	}
	hasFailed := s.readConfirmation.parsedOffset < s.input.outageOffset
	if s.closed || s.runningExport != nil || s.input.isGone && (s.waits.Has(waits.Pause) || hasFailed || !hasCommandsToRun(s)) {
		s.close()
		s.finishDrain()
		return
	}
	endForwardedInput(s)
	if s.blockingCommand != nil {
		s.blockingCommand.onHalfClose()
	}
	s.loop.markDirty(s)
}

// onOutage is called when a command has waited in vain for a quorum or a shard. If its client is
// gone, or turns out to be, the session ends. Otherwise each part of the pipeline would wait as
// long, and the last ones would run without the first, long after the client has repeated them.
func onOutage(s *Session) {
	if s.input.outageOffset = s.readConfirmation.receivedOffset; s.input.isGone {
		s.close()
	}
}

func isOutageError(v resp.Value) bool {
	return v.IsError() && (bytes.Equal(v.Text(), commit.NoQuorum.Text()) || bytes.Equal(v.Text(), commit.OutcomeUnknown.Text()))
}

// gaveUpOnRead reports whether a client that has just left had waited for a read before its writes.
func gaveUpOnRead(s *Session) bool {
	return s.waits.Has(waits.EarlierReplies) && !s.admission.hasBegun &&
		s.svc.mono()-s.info.LastUsedNanos.Load() >= int64(s.svc.admission.stayTime())
}

// mayPassOwnReads reports whether a write need not wait for the reads before it, since nobody gets
// their replies. If it waited out a failover, it would overwrite the client's next attempt.
func mayPassOwnReads(s *Session, e *commandEntry) bool {
	return s.input.isGone && s.transaction.missingKeys == nil && e.Flags&command.Blocking == 0 // WATCH is a read too
}

// skipsInVain is called for a command whose client is gone. It leaves out one that would only make
// a reply, and reports whether it did.
func skipsInVain(s *Session, e *commandEntry) bool {
	if s.transaction.queued == nil {
		return onlyReplies(e) && !e.IsBlockingRead // which ends the session
	}
	if e.FullName != "exec" || s.pending.reads > 0 && s.transaction.missingKeys != nil ||
		s.transaction.hasQueued(func(q queuedCommand) bool { return !onlyReplies(q.cmd) }) {
		return false
	}
	s.endMulti()
	return true
}

// onlyReplies reports whether nothing but its reply is the purpose of a command.
func onlyReplies(e *commandEntry) bool {
	return e.Write == nil && (e.Read != nil && e.FullName != "touch" || e.Reads() && e.Permissions.InnerCommandIndex > 0 ||
		awaitsReplicas(e) || e.FullName == "time" || e.FullName == "info")
}

// runsScriptInVain is skipsInVain for a script that provably only reads. It would otherwise run as
// a write, and hold up the writers of its keys.
func runsScriptInVain(s *Session, e *commandEntry, args [][]byte) bool {
	if !s.input.isGone || e.ScriptSource == 0 || e.ReadForm == nil || s.pending.writes > 0 {
		return false
	}
	_, neverWrites := s.svc.machine.Scripting().Predict(e.Spec, args, s.renames())
	return neverWrites
}

// hasCommandsToRun reports whether closing the session now could lose commands. Those that are
// staged or on the pool run without it.
func hasCommandsToRun(s *Session) bool {
	return s.input.unparsedBytes() > 0 && !s.closing && !s.waits.Has(waits.Drain) || s.transaction.running != nil ||
		s.waits.Rules().DelaysClose || s.pending.forwarded > 0
}

// finishClosing closes a session that is closing, or whose input has ended, once the kernel has all
// its replies.
func (s *Session) finishClosing() {
	mayParse := !s.closing && (!s.waits.IsEmpty() || s.needsFlush) // the end of a wait schedules a flush
	if mayParse || s.pending.count() > 0 || s.sharding.relayedBytes > 0 || s.waits.Rules().DelaysClose {
		return
	}
	if s.conn.Flush(); s.conn.Buffered() > 0 {
		s.pollSocketSoon()
		return
	}
	s.close()
}
