package clients

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards"
	"github.com/redoubt-db/redoubt/shards/router"
)

// A plain client's commands on keys are forwarded in rounds: see package router. The session adds
// them while it parses, also to a round in flight. One that does not fit waits for its end.
//
//	session -- part -- stream ==== shared link ==== stream -- proxy session   in another shard
//	        \- part -- stream ====   loopback  ==== stream -- proxy session   on the same loop
//
// forward_streams.go has this end of a stream, and forward_proxy.go the other.

const (
	retryDelayMax = 50 * time.Millisecond
	// roundMemoryUnit keeps short rounds from changing the session's memory, which takes a lock.
	roundMemoryUnit = 16 << 10
	// uncopiedReplyMin is the size from which a reply waits for the next poll of its socket.
	// Shorter ones are written at once, or those of many clients would exceed maxmemory-clients.
	uncopiedReplyMin = max(router.LongReplyMin, 1<<20)
	// socketWaitMax is for how long the loopback waits for a client's socket.
	socketWaitMax = time.Second
)

// roundSender sends the rounds of one session. Only its loop uses it.
type roundSender struct {
	session *Session
	streams []*shardStream
	roundState
	tracking     forwardedTracking
	linkWait     linkWaitState
	hasSeenClose bool
	hasGivenUp   bool // the client has waited for a round or a link, and then left
}

// roundState is the zero value between rounds.
type roundState struct {
	round             *router.Round
	isCached          bool          // the client caches the replies
	owners            shards.Owners // of the current attempt
	partsInFlight     int
	startNanos        int64 // monotonic nanoseconds; 0 before the first attempt
	lastReplyNanos    int64 // 0 before the first reply
	firstRefusalNanos int64 // 0 before the first retry
	backlogSinceNanos int64 // 0 while the socket keeps up with the replies
	isWholePipeline   bool  // the round has one part, and no earlier round of its pipeline has written
	hasStayed         bool  // the client had waited for a link before
	hasReplacedStores bool
	usesForwarder     bool // it sends one piece at a time
	nextPieceWaits    bool // sendFirstPiece is due when the client has read more
}

func roundsOf(s *Session) *roundSender {
	if s.sharding.rounds == nil {
		s.sharding.rounds = &roundSender{session: s}
	}
	return s.sharding.rounds
}

// admit is router.Round.Admit, and opens a round if there is none.
func (r *roundSender) admit(n int, isOrdered bool) bool {
	isCached := r.session.trackingCache() != nil
	if r.round == nil {
		r.round, r.isCached = r.session.loop.shardLinks.newRound(), isCached
	}
	return isCached == r.isCached && !r.usesForwarder && !r.tracking.isRepeating() && r.round.Admit(n, isOrdered)
}

// start is called when the session stops parsing.
func (r *roundSender) start() {
	r.hasStayed = r.hasStayed || r.linkWait.hasStayed
	if s := r.session; r.startNanos == 0 {
		r.startNanos, r.isWholePipeline = max(1, s.loop.enteredAtNanos), !s.admission.hasBegun
		s.sharding.forwardedMayBlock = false
		r.replaceOverdueStores()
		r.send()
	} else if r.round.HasNewPieces() {
		r.sendParts(r.round.Extend(r.owner))
	}
}

func (r *roundSender) owner(n int) uint64 {
	id, _ := r.owners.Of(n)
	return id
}

// send makes an attempt for the pieces that have no reply.
func (r *roundSender) send() {
	s := r.session
	t := s.svc.machine.Slots()
	if refusal := shards.ForwardingRefusal(t); !refusal.IsNone() {
		r.round.GiveUp(refusal.Encode(s.proto))
		r.deliver()
		return
	}
	r.owners = s.svc.node.Shards.Owners(t)
	parts := r.round.Assign(r.owner)
	if r.usesForwarder = r.needsOwnConnections(t, parts); r.usesForwarder {
		r.sendFirstPiece()
	} else {
		r.sendParts(parts)
	}
}

func (r *roundSender) sendParts(parts []*router.Part) {
	r.isWholePipeline = r.isWholePipeline && len(parts) == 1 && r.firstRefusalNanos == 0
	for _, part := range parts {
		if admission := &r.session.admission; !part.IsDone() {
			admission.hasBegun = admission.hasBegun || part.MayWrite()
			r.streamTo(part.Shard).send(r.owners.Table, part)
		}
	}
	r.advance()
}

// needsOwnConnections reports whether the round goes through the session's Forwarder. Only that
// works with earlier releases, keeps stale reads from going back in time, and keeps the connection
// of a WATCH from being closed as idle.
func (r *roundSender) needsOwnConnections(t *slot.Table, parts []*router.Part) bool {
	s := r.session
	return (s.allowsStaleReads || len(s.transaction.watchedKeys) > 0) && s.clientCache == nil ||
		slices.ContainsFunc(parts, func(p *router.Part) bool { return s.loop.shardLinks.isUnsupported(t, p.Shard) })
}

func (r *roundSender) sendFirstPiece() {
	s := r.session
	if s.clientCache != nil {
		r.round.GiveUp(errForwardedCache.Encode(s.proto))
	}
	if r.deliver(); r.round == nil {
		return
	}
	if r.nextPieceWaits = s.outputFull(); r.nextPieceWaits {
		return
	}
	f, p := s.forwarder(), r.round.FirstPiece()
	request := &shards.ForwardedRequest{Caller: callerOf(s), Slot: p.Slot, Commands: p.Commands, IsTransaction: p.IsTransaction,
		ReadOnly: p.IsRead, HasWatchedKeys: !p.IsTransaction && len(s.transaction.watchedKeys) > 0}
	s.svc.node.Shards.Go(func() {
		v := f.Do(request)
		reply := v.Encode(request.Caller.Proto)
		s.loop.post(func() {
			switch {
			case s.closed:
			case isWithdrawn(v):
				r.withdraw()
			default:
				r.round.CompleteFirst(reply)
				r.sendFirstPiece()
			}
		})
	})
}

// advance is called when a part has made progress. The last part of an attempt schedules the next.
func (r *roundSender) advance() {
	s := r.session
	if r.deliver(); r.round == nil {
		return
	}
	if r.partsInFlight > 0 {
		if r.adjustFlow(); r.memoryBytes() > 0 {
			s.loop.markDirty(s) // it is measured after this pass, which completes and sends most replies
		}
		return
	}
	now := s.svc.mono()
	r.firstRefusalNanos = cmp.Or(r.firstRefusalNanos, now)
	switch waited := time.Duration(now - r.firstRefusalNanos); {
	case s.drain.phase != notDraining && s.drainTime() > pipelineGrace:
		r.withdraw()
	case waited > s.svc.writer.Timeout():
		r.round.GiveUp([]byte(router.Moving))
		r.deliver()
	default:
		time.AfterFunc(min(time.Millisecond+waited/4, retryDelayMax), func() {
			s.loop.post(func() {
				if !s.closed {
					r.replaceOverdueStores()
					r.send()
				}
			})
		})
	}
}

// withdraw ends the round of a draining session. If none of its remaining commands has run, they
// get no reply, so that the client sends them to another node.
func (r *roundSender) withdraw() {
	r.session.startDrain(drainReplies)
	if !r.round.HasWaitingReplies() {
		r.finish()
		return
	}
	r.round.GiveUp([]byte(router.Moving))
	r.deliver()
}

// deliver passes the complete replies to the session, and ends the round after the last.
func (r *roundSender) deliver() {
	s, before := r.session, r.session.pending.forwarded
	for r.round != nil {
		if r.round.IsDone() {
			r.finish()
		} else if reply, ok := r.round.NextReply(); ok {
			isTimeout := len(reply) > 0 && reply[0] == '-' && time.Duration(s.svc.mono()-r.startNanos) >= s.svc.writer.Timeout()
			r.lastReplyNanos = s.loop.enteredAtNanos
			if passForwardedReply(s, reply); isTimeout {
				onOutage(s)
			}
		} else {
			break
		}
	}
	if s.pending.forwarded < before {
		r.repeatInvalidations()
	}
}

func passForwardedReply(s *Session, reply []byte) {
	if s.pending.forwarded--; reply == nil || s.input.isGone {
		return
	}
	if reply[0] == '-' {
		s.countError(nil, bytes.TrimSpace(reply[1:]))
	}
	start, size := s.replies.End(), len(reply)
	if size >= uncopiedReplyMin {
		s.replies.AddPieces([][]byte{reply[:size-1]})
		reply = reply[size-1:]
	}
	s.replies.AddEncoded(reply)
	s.replies.ExemptFrom(start) // the proxy has waited for its own log
	s.loop.markDirty(s)
	if s.recordReply(size); size >= router.LongReplyMin && !s.closed {
		s.checkOutput()
	}
}

func (r *roundSender) finish() {
	s := r.session
	s.loop.shardLinks.recycle(r.round)
	r.roundState, s.pending.forwarded = roundState{}, 0
	s.readConfirmation.expire()
	s.loop.markDirty(s)
}

// adjustFlow stops the shards from sending replies for which the client is not ready.
func (r *roundSender) adjustFlow() {
	isFull := r.session.outputFull()
	if isFull {
		r.session.pollSocketSoon()
	} else if r.nextPieceWaits {
		r.sendFirstPiece()
	}
	for _, st := range r.streams {
		if st.part != nil {
			st.stream.Pause(isFull || !st.part.WantsReplies() || st.link == r.session.loop.shardLinks.loopback && r.waitsForSocket())
		}
	}
}

// waitsForSocket reports whether the loopback has to wait. It is faster than any socket, and would
// push a client that reads at full speed over its limits. They still end one that does not read.
func (r *roundSender) waitsForSocket() bool {
	s := r.session
	limits := s.svc.limits.Load()
	hasLimit := limits.LimitsClients || limits.OutputLimit.Hard > 0 || limits.OutputLimit.Soft > 0
	if !hasLimit || s.replies.BufferedBytes()+s.output.unsentBytes < outputCheckBytes {
		r.backlogSinceNanos = 0
		return false
	}
	now := s.svc.mono()
	if r.backlogSinceNanos = cmp.Or(r.backlogSinceNanos, now); time.Duration(now-r.backlogSinceNanos) >= socketWaitMax {
		return false
	}
	s.flushSoon()
	return true
}

// onInputClosed lets the shards see that the client has left, so that they may drop their parts. A
// cache evicts the keys instead, but a store has to drop all of a pipeline or nothing.
func (r *roundSender) onInputClosed() {
	s := r.session
	if r.round != nil && !r.hasSeenClose {
		// A round may be old only because its client keeps sending, and keeps getting replies.
		waitingSince := max(r.startNanos, min(r.lastReplyNanos, s.info.LastUsedNanos.Load()))
		r.hasGivenUp = r.hasGivenUp || r.hasStayed || time.Duration(s.svc.mono()-waitingSince) >= s.svc.admission.stayTime()
	}
	r.hasSeenClose = true
	if s.mustWait() && s.input.unparsedBytes() > 0 || s.replyMode == replyOff || !r.isWholePipeline && !s.svc.writer.Evicts() {
		return
	}
	for _, st := range r.streams {
		if st.part != nil && !st.hasEnded {
			st.hasEnded = true
			st.stream.CloseWrite()
		}
	}
}

// close is called when the session ends. r may be nil.
func (r *roundSender) close() {
	if r != nil {
		r.closeStreams()
		r.roundState, r.session.pending.forwarded = roundState{}, 0
	}
}

func (r *roundSender) closeStreams() {
	for _, st := range r.streams {
		st.close()
	}
}

// memoryBytes returns the memory of the round. r may be nil.
func (r *roundSender) memoryBytes() int {
	if r == nil || r.round == nil {
		return 0
	}
	n := r.round.MemoryBytes()
	for _, st := range r.streams {
		n += st.scanner.MemoryBytes()
	}
	return n - n%roundMemoryUnit
}

// addReply adds a reply of this node, which follows those of the forwarded commands.
func (r *roundSender) addReply(v resp.Value) {
	r.round.AddReply(v.Append(nil, r.session.proto))
	r.session.pending.forwarded++
}
