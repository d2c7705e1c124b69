package clients

import (
	"bytes"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/forward"
	"github.com/redoubt-db/redoubt/clients/internal/interest"
	"github.com/redoubt-db/redoubt/clients/internal/mux"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards"
	"github.com/redoubt-db/redoubt/shards/router"
)

// This file gives package forward what it uses of a loop and of a session.

const (
	// linkPassesMax is how often a loop flushes its links before it serves its sockets again.
	linkPassesMax = 4
	// uncopiedReplyMin is the size from which a reply waits for the next poll of its socket.
	// Shorter ones are written at once, or those of many clients would exceed maxmemory-clients.
	uncopiedReplyMin = max(router.LongReplyMin, 1<<20)
)

func newLinks(l *loop) *forward.Links {
	svc := l.svc
	return forward.NewLinks(forward.Env{
		Cluster: svc.node.Shards, Timeout: svc.writer.Timeout, StayTime: svc.admission.stayTime, Post: l.post,
		Table:  func() *slot.Table { return svc.machine.Slots() },
		Splits: func() bool { return svc.limits.Load().SplitsCommands },
		Now:    func() time.Duration { return time.Duration(l.enteredAtNanos) },
		Accept: func(s *mux.Stream) mux.Handler { return &proxyConn{Stream: s, loop: l} },
	})
}

// flushLinks sends the output of the links, and the replies that result from it.
func (l *loop) flushLinks() {
	for range linkPassesMax {
		l.links.Flush()
		l.flushSockets()
		if l.flush(); !l.links.HasOutput() {
			return
		}
	}
	l.post(func() {})
}

func senderOf(s *Session) *forward.Sender {
	if s.sharding.sender == nil {
		s.sharding.sender = s.loop.links.NewSender(forwardingClient{s})
		s.sharding.sender.SetTracking(s.clientCache != nil)
	}
	return s.sharding.sender
}

// endForwardedInput is called when the client stops sending. It may be gone, so no blocking command
// may take elements for it.
func endForwardedInput(s *Session) {
	if r := s.sharding.sender; r != nil && !r.CancelWait(shards.Withdrawn) {
		r.OnInputClosed(time.Duration(s.info.LastUsedNanos.Load()))
		if s.replyMode != replyOff && !(s.mustWait() && s.input.unparsedBytes() > 0) {
			r.LetShardsDrop(s.svc.writer.Evicts())
		}
	}
}

// onTrackingChanged is called when CLIENT TRACKING has been turned on or off.
func onTrackingChanged(s *Session) {
	if r := s.sharding.sender; r != nil {
		r.SetTracking(s.clientCache != nil)
	}
	broadcastFromAllShards(s)
}

func broadcastFromAllShards(s *Session) {
	if t := s.svc.machine.Slots(); t != nil && s.clientCache != nil && s.clientCache.Broadcast() && s.shouldForward() {
		senderOf(s).Broadcast(t)
	}
}

// awaitBroadcast returns the reply to CLIENT TRACKING, or sends it when all shards have confirmed.
func awaitBroadcast(s *Session, reply resp.Value) resp.Value {
	if reply.IsError() || s.clientCache == nil || !s.clientCache.Broadcast() ||
		!s.sharding.sender.AwaitBroadcast(func() { s.answer(resp.OK()) }) {
		return reply
	}
	s.suspend()
	return resp.None
}

// forwardingClient implements forward.Client.
type forwardingClient struct{ *Session }

func (s forwardingClient) Identity() forward.Identity {
	return forward.Identity{Account: s.user(), UnconfirmedHash: unconfirmedHash(s.Session), Name: s.info.Name.Load(), DB: s.db,
		Proto: s.proto, NoTouch: s.noTouch, SeesOneServer: spansShards(s.Session)}
}

func (s forwardingClient) Caller() shards.ForwardedClientState {
	state := shards.ForwardedClientState{User: []byte(s.user().Name), Name: stringOr(s.info.Name.Load(), ""), DB: s.db, Proto: s.proto,
		Renames: s.svc.commands.ScriptRenames, RenamedCommands: s.svc.commands.RenamedNames, NoTouch: s.noTouch,
		Address: s.info.RemoteAddr, UnconfirmedHash: unconfirmedHash(s.Session), SeesOneServer: spansShards(s.Session)}
	if c := s.clientCache; c != nil {
		state.Tracking = &shards.TrackingState{Broadcast: c.Broadcast(), NoLoop: c.NoLoop()}
		for _, prefix := range c.Prefixes() {
			state.Tracking.Prefixes = append(state.Tracking.Prefixes, []byte(prefix))
		}
	}
	return state
}

func (s forwardingClient) Reply(reply []byte, isOutage bool) {
	if s.pending.forwarded--; reply != nil && !s.input.isGone {
		if reply[0] == '-' {
			s.countForwardedError(nil, bytes.TrimSpace(reply[1:]))
		}
		start, size := s.replies.End(), len(reply)
		if size >= uncopiedReplyMin {
			s.replies.AddPieces([][]byte{reply[:size-1]})
			reply = reply[size-1:]
		}
		s.replies.AddEncoded(reply)
		s.replies.ExemptFrom(start) // the proxy has waited for its own log
		s.Wake()
		if s.recordReply(size); size >= router.LongReplyMin && !s.closed {
			s.checkOutput()
		}
	}
	if isOutage {
		onOutage(s.Session)
	}
}

func (s forwardingClient) EndRound(isWithdrawn bool) {
	if s.pending.forwarded = 0; isWithdrawn {
		s.startDrain(drainReplies)
	}
	s.readConfirmation.expire()
	s.Wake()
}

func (s forwardingClient) Invalidate(keys []string) {
	if s.clientCache != nil {
		s.routeInvalidation(interest.Invalidation[*Session]{To: s.clientCache.ClientCache, Keys: keys})
	}
}

func (s forwardingClient) Backlog() (isFull, nearsLimit bool) {
	limits := s.svc.limits.Load()
	nearsLimit = (limits.LimitsClients || limits.OutputLimit.Hard > 0 || limits.OutputLimit.Soft > 0) &&
		s.replies.BufferedBytes()+s.output.unsentBytes >= outputCheckBytes
	if isFull = s.outputFull(); nearsLimit {
		s.flushSoon()
	} else if isFull {
		s.pollSocketSoon()
	}
	return isFull, nearsLimit
}

func (s forwardingClient) Wake()         { s.loop.markDirty(s.Session) }
func (s forwardingClient) HasLeft() bool { return s.closed || hasClosed(s.Session) }

func (s forwardingClient) IsAbandoned() bool { return s.departure.isAbandoned.Load() }

func (s forwardingClient) AbandonIfGivenUp() {
	if hasGivenUp(s.Session) {
		abandon(s.Session)
	}
}

func (s forwardingClient) IsDraining() bool {
	return s.drain.phase != notDraining && s.drainTime() > pipelineGrace
}

func (s forwardingClient) AbandonInput() bool {
	if !s.closed {
		replaceAbandonedStores(s.Session)
	}
	return s.input.closed
}

func (s forwardingClient) ResumeAfterLink() {
	s.waits.Remove(waits.Link)
	s.resume()
	for reads := 0; reads < quantumReadsMax && !s.mustWait() && s.conn.ReadNow(); {
		reads++
	}
	s.Wake()
}
