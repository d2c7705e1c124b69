package forward

import (
	"bytes"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/shards/router"
)

// The proxies of a client track its keys, and send their invalidations on its streams. When a
// stream ends, the client has to flush its cache. With BCAST it has a stream to every shard, and
// also flushes its cache when one of them begins late.

const (
	// broadcastWaitMax is how long CLIENT TRACKING with BCAST waits for the shards.
	broadcastWaitMax = time.Second
	// repeatedKeysMax is the number of keys from which a flush replaces their repetition.
	repeatedKeysMax = 1000
)

// tracking is the state of CLIENT TRACKING at the forwarding node.
type tracking struct {
	isOn        bool
	version     int    // counts the changes of the options
	onConfirmed func() // nil unless CLIENT TRACKING waits for the shards

	// An invalidation must follow a reply with the old value, but that may wait for a dead shard.
	// So it is sent at once, and again after the replies.
	repeatedKeys []string
	repeatsFlush bool
}

func (t *tracking) isRepeating() bool { return t.repeatedKeys != nil || t.repeatsFlush }

// SetTracking is called when CLIENT TRACKING has been turned on or off, or has new options.
func (r *Sender) SetTracking(isOn bool) {
	if r.tracking.isOn, r.tracking.version = isOn, r.tracking.version+1; !isOn {
		r.closeStreams()
	}
}

// Broadcast opens the streams that a client with BCAST lacks.
func (r *Sender) Broadcast(t *slot.Table) {
	for _, shard := range t.Shards {
		if st := r.streamTo(shard.ID); st.part == nil {
			if link := st.chooseLink(t); link != nil {
				st.sendHeader(t, link)
			}
		}
	}
}

// AwaitBroadcast reports whether some shard has yet to confirm the prefixes. If so, it calls done
// later.
func (r *Sender) AwaitBroadcast(done func()) bool {
	if r == nil || !r.hasUnconfirmedStreams() {
		return false
	}
	timer := time.AfterFunc(broadcastWaitMax, func() { r.links.Post(r.endConfirmation) })
	r.tracking.onConfirmed = func() {
		timer.Stop()
		done()
	}
	return true
}

func (r *Sender) hasUnconfirmedStreams() bool {
	return slices.ContainsFunc(r.streams, func(st *stream) bool { return st.mux != nil && !st.isConfirmed && !st.isForPops() })
}

func (r *Sender) confirmBroadcast() {
	if !r.hasUnconfirmedStreams() {
		r.endConfirmation()
	}
}

func (r *Sender) endConfirmation() {
	if done := r.tracking.onConfirmed; done != nil {
		r.tracking.onConfirmed = nil
		done()
	}
}

// Header implements mux.Handler.
func (st *stream) Header([]byte) {
	r, wasConfirmed := st.sender, st.isConfirmed
	if st.isConfirmed, st.isTracking = true, true; !wasConfirmed && r.tracking.onConfirmed == nil {
		r.invalidate(nil)
	}
	r.confirmBroadcast()
}

// HasLocalBroadcast reports whether a proxy reports the changes of this node's shard, which the
// client's session would also get itself.
func (r *Sender) HasLocalBroadcast() bool {
	return r != nil && slices.ContainsFunc(r.streams, func(st *stream) bool { return st.isConfirmed && st.link == r.links.loopback })
}

func (r *Sender) onInvalidation(push []byte) {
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
func (r *Sender) invalidate(keys []string) {
	r.deliver()
	if t := &r.tracking; r.round != nil && r.round.HasWaitingReplies() && !t.repeatsFlush {
		if t.repeatedKeys = append(t.repeatedKeys, keys...); keys == nil || len(t.repeatedKeys) > repeatedKeysMax {
			t.repeatedKeys, t.repeatsFlush = nil, true
		}
	}
	r.client.Invalidate(keys)
}

// repeatInvalidations is called after replies were passed to the client.
func (r *Sender) repeatInvalidations() {
	t := &r.tracking
	if !t.isRepeating() {
		return
	}
	if r.client.Invalidate(t.repeatedKeys); r.round == nil || !r.round.HasWaitingReplies() {
		t.repeatedKeys, t.repeatsFlush = nil, false
	}
}
