package clients

import (
	"bytes"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/sockets"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards"
)

// Draining closes a connection so that a command has a reply if it was executed. The client can
// then send the unanswered ones to another member. A plain close does not achieve that: if more
// input arrives, the kernel resets the connection, and the client drops replies that it has not
// read yet.
//
// A node drains connections when it stops (stop.go), and when the leader changes or is lost
// (failover.go). A planned change of the leader drains them without closing them (hand_over.go).

const (
	// pipelineGrace is how long a draining session may continue with a pipeline or transaction that
	// it has begun. Many clients repeat a whole pipeline if one of its replies is missing.
	pipelineGrace = 250 * time.Millisecond
	// pipelineGap is the silence that ends a pipeline. It exceeds TCP's delayed acknowledgement,
	// for which a client with Nagle's algorithm waits.
	pipelineGap = 60 * time.Millisecond
	// halfClosedMax is how long a client gets to close its end, once all replies are sent.
	halfClosedMax = 500 * time.Millisecond
)

type drainPhase uint8

const (
	notDraining     drainPhase = iota
	drainPipeline              // runs the rest of the current pipeline or transaction
	drainReplies               // discards input, and waits for the replies of started commands
	drainHalfClosed            // the session is closed, and its socket waits for the client's close
	drainDone
)

type drainState struct {
	phase       drainPhase
	startNanos  int64 // monotonic nanoseconds
	isTemporary bool  // the session keeps its input, and continues later
}

// startDrain moves the session to a phase, unless it is there or beyond already.
func (s *Session) startDrain(phase drainPhase) {
	if s.drain.phase == notDraining {
		s.drain.startNanos = s.svc.mono()
	}
	if s.drain.phase < phase || s.drain.isTemporary {
		s.drain.isTemporary = false
		enterPhase(s, max(phase, s.drain.phase))
	}
}

func enterPhase(s *Session, phase drainPhase) {
	if s.onDrain != nil {
		s.onDrain()
	}
	switch s.drain.phase = phase; {
	case phase < drainReplies:
	case s.drain.isTemporary:
		s.waits.Begin(waits.HandOver)
	default:
		s.waits.Remove(waits.HandOver)
		s.waits.Begin(waits.Drain)
	}
	s.loop.markDirty(s)
}

func (s *Session) drainTime() time.Duration { return time.Duration(s.svc.mono() - s.drain.startNanos) }

// finishesPipeline reports whether a draining session still accepts input. Once it has returned
// false, the session parses nothing more.
func (s *Session) finishesPipeline() bool {
	if s.drain.phase == drainPipeline && (isBetweenCommands(s) && !awaitsSilence(s) || s.drainTime() > pipelineGrace) {
		enterPhase(s, drainReplies)
	}
	return s.drain.phase == drainPipeline
}

func isBetweenCommands(s *Session) bool {
	return s.input.unparsedBytes() == 0 && s.transaction.queued == nil
}

// awaitsSilence reports whether only time can show that a draining session's pipeline has ended.
// Its replies wait meanwhile, or the client would begin the next one. A client that never falls
// silent has the end of pipelineGrace to get between two commands.
func awaitsSilence(s *Session) bool {
	return s.drain.phase == drainPipeline && isBetweenCommands(s) && !s.closing && !s.input.closed && !s.isFromNode() &&
		s.svc.mono()-s.info.LastUsedNanos.Load() < int64(pipelineGap) && s.drainTime() < pipelineGrace-pipelineGap/2
}

// continueDrain is called whenever a draining session has written its replies.
func (s *Session) continueDrain() {
	if s.drain.isTemporary {
		if s.finishesPipeline() {
			s.flushSoon()
		} else if s.input.closed { // the client sends its unanswered commands elsewhere
			s.startDrain(drainReplies)
		}
		return
	}
	if s.blockingCommand != nil {
		s.blockingCommand.cancel(shards.Withdrawn.Encode(s.proto), nil)
	}
	s.sharding.sender.CancelWait(shards.Withdrawn)
	switch {
	case s.runningExport != nil:
		s.close()
	case !s.isDrained():
		s.flushSoon()
	case !s.loop.holdsConnections || s.sharding.servesForwarded:
		s.halfClose()
	}
}

// isWithdrawn reports whether the result of a suspended command says that it was not executed.
func isWithdrawn(v resp.Value) bool {
	return v.IsError() && bytes.Equal(v.Text(), shards.Withdrawn.Text())
}

// isDrained reports whether a draining session has passed its last reply to the transport.
func (s *Session) isDrained() bool {
	return s.awaitsExit() || !s.finishesPipeline() && !s.waits.Rules().DelaysDrain && s.pending.count() == 0 && s.replies.IsEmpty() &&
		s.sharding.relayedBytes == 0
}

// awaitsExit reports whether the client has sent SHUTDOWN. Its connection is closed last, since
// scripts take that as the end of the process.
func (s *Session) awaitsExit() bool {
	return s.deferredCmd.cmd != nil && s.deferredCmd.cmd.FullName == "shutdown"
}

// halfClose closes the session and the sending half of its socket. Input is discarded from then on.
func (s *Session) halfClose() {
	if s.closed || s.awaitsExit() {
		return
	}
	if s.sharding.wantsCloseNotice && s.isDrained() {
		s.replies.AddEncoded([]byte(shards.CloseNotice))
		s.send(s.replies.End())
	}
	if s.sharding.link != nil {
		s.sharding.link.drain()
	} else if s.isFromNode() && !s.sharding.servesForwarded { // it would notice only at its next request
		s.close()
		return
	}
	s.tearDown()
	s.drain = drainState{phase: drainHalfClosed, startNanos: s.svc.mono()}
	s.svc.halfClosedConns.Add(1)
	s.conn.PauseReading(false)
	s.conn.CloseWrite()
	s.expireHalfClosed()
}

func (s *Session) expireHalfClosed() {
	time.AfterFunc(halfClosedMax, func() {
		s.loop.post(func() {
			if s.conn.Flush(); s.conn.Buffered() > 0 && s.drainTime() < sockets.LingerMax {
				s.expireHalfClosed()
			} else {
				s.finishDrain()
			}
		})
	})
}

// finishDrain closes the socket if it is half-closed.
func (s *Session) finishDrain() {
	if s.drain.phase == drainHalfClosed {
		s.drain.phase = drainDone
		s.conn.Close()
		s.svc.halfClosedConns.Add(-1)
	}
}

// isFromNode reports whether the client is another member, or a node of this cluster of shards.
func (s *Session) isFromNode() bool {
	return s.sharding.servesForwarded || s.user() == s.svc.users.ShardsAccount || isMemberConn(s)
}
