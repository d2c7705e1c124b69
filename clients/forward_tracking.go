package clients

import (
	"bytes"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/interest"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards"
	"github.com/redoubt-db/redoubt/shards/router"
)

// The proxies of a plain client track its keys, and send their invalidations on its streams. When a
// stream ends, the client has to flush its cache. With BCAST it has a stream to every shard, and
// also flushes its cache when one of them begins late.

const (
	// broadcastWaitMax is how long CLIENT TRACKING with BCAST waits for the shards.
	broadcastWaitMax = time.Second
	// repeatedKeysMax is the number of keys from which a flush replaces their repetition.
	repeatedKeysMax = 1000
)

// forwardedTracking is the state of CLIENT TRACKING at the forwarding node.
type forwardedTracking struct {
	version      int         // counts the changes of the options
	confirmation *time.Timer // nil unless CLIENT TRACKING waits for the shards

	// An invalidation must follow a reply with the old value, but that may wait for a dead shard.
	// So it is sent at once, and again after the replies.
	repeatedKeys []string
	repeatsFlush bool
}

func (t *forwardedTracking) isRepeating() bool { return t.repeatedKeys != nil || t.repeatsFlush }

func trackingStateOf(s *Session) *shards.TrackingState {
	c := s.clientCache
	if c == nil {
		return nil
	}
	state := &shards.TrackingState{Broadcast: c.Broadcast(), NoLoop: c.NoLoop()}
	for _, prefix := range c.Prefixes() {
		state.Prefixes = append(state.Prefixes, []byte(prefix))
	}
	return state
}

// onTrackingChanged is called when CLIENT TRACKING has been turned on or off.
func onTrackingChanged(s *Session) {
	if r := s.sharding.rounds; r != nil {
		if r.tracking.version++; s.clientCache == nil {
			r.closeStreams()
		}
	}
	broadcastFromAllShards(s)
}

// broadcastFromAllShards opens the streams that a client with BCAST lacks.
func broadcastFromAllShards(s *Session) {
	t := s.svc.machine.Slots()
	if t == nil || s.clientCache == nil || !s.clientCache.Broadcast() || !s.shouldForward() {
		return
	}
	for _, shard := range t.Shards {
		if st := roundsOf(s).streamTo(shard.ID); st.part == nil {
			if link := st.chooseLink(t); link != nil {
				st.sendHeader(t, link)
			}
		}
	}
}

// awaitBroadcast returns the reply to CLIENT TRACKING, or sends it when all shards have confirmed.
func awaitBroadcast(s *Session, reply resp.Value) resp.Value {
	r := s.sharding.rounds
	if r == nil || reply.IsError() || s.clientCache == nil || !s.clientCache.Broadcast() || !r.hasUnconfirmedStreams() {
		return reply
	}
	s.suspend()
	r.tracking.confirmation = time.AfterFunc(broadcastWaitMax, func() { s.loop.post(r.endConfirmation) })
	return resp.None
}

func (r *roundSender) hasUnconfirmedStreams() bool {
	return slices.ContainsFunc(r.streams, func(st *shardStream) bool { return st.stream != nil && !st.isConfirmed })
}

func (r *roundSender) confirmBroadcast() {
	if !r.hasUnconfirmedStreams() {
		r.endConfirmation()
	}
}

func (r *roundSender) endConfirmation() {
	if timer := r.tracking.confirmation; timer != nil {
		timer.Stop()
		r.tracking.confirmation = nil
		r.session.answer(resp.OK())
	}
}

// Header implements mux.Handler.
func (st *shardStream) Header([]byte) {
	r, wasConfirmed := st.sender, st.isConfirmed
	if st.isConfirmed, st.isTracking = true, true; !wasConfirmed && r.tracking.confirmation == nil {
		r.invalidate(nil)
	}
	r.confirmBroadcast()
}

// hasLocalBroadcast reports whether a proxy reports the changes of this node's shard, which the
// session would also get itself. r may be nil.
func (r *roundSender) hasLocalBroadcast() bool {
	return r != nil && slices.ContainsFunc(r.streams, func(st *shardStream) bool {
		return st.isConfirmed && st.link == r.session.loop.shardLinks.loopback
	})
}

func (r *roundSender) onInvalidation(push []byte) {
	var keys []string
	if fields := router.Elements(push); len(fields) == 2 {
		for _, bulk := range router.Elements(fields[1]) {
			_, key := router.SplitHeader(bulk)
			keys = append(keys, string(bytes.TrimSuffix(key, []byte("\r\n"))))
		}
	}
	r.invalidate(keys)
}

// invalidate passes an invalidation to the client. nil stands for all keys.
func (r *roundSender) invalidate(keys []string) {
	r.deliver()
	if t := &r.tracking; r.round != nil && r.round.HasWaitingReplies() && !t.repeatsFlush {
		if t.repeatedKeys = append(t.repeatedKeys, keys...); keys == nil || len(t.repeatedKeys) > repeatedKeysMax {
			t.repeatedKeys, t.repeatsFlush = nil, true
		}
	}
	invalidateForwarded(r.session, keys)
}

// repeatInvalidations is called after replies were passed to the client.
func (r *roundSender) repeatInvalidations() {
	t := &r.tracking
	if !t.isRepeating() {
		return
	}
	if invalidateForwarded(r.session, t.repeatedKeys); r.round == nil || !r.round.HasWaitingReplies() {
		t.repeatedKeys, t.repeatsFlush = nil, false
	}
}

func invalidateForwarded(s *Session, keys []string) {
	if s.clientCache != nil {
		s.routeInvalidation(interest.Invalidation[*Session]{To: s.clientCache.ClientCache, Keys: keys})
	}
}

// untrackedKeys returns the keys that the client may cache from a request on a connection of its
// own. No proxy knows of these reads, so their invalidation follows the reply.
func untrackedKeys(s *Session, request *shards.ForwardedRequest) (keys []string) {
	if s.clientCache == nil || s.trackingCache() == nil && !s.clientCache.Broadcast() {
		return nil
	}
	for _, args := range request.Commands {
		if e, _ := s.svc.lookup(s.svc.commands.Find(args[0]), args); e != nil && (e.Read != nil || e.ScriptSource != 0) {
			for _, at := range e.Keys.Positions(nil, args) {
				keys = append(keys, string(args[at]))
			}
		}
	}
	return keys
}
