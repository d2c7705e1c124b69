package shards

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards/router"
)

// DoOnAllKeys is DoInAll for a command on all keys of a database, or of all databases. It misses no
// slot that moves meanwhile: see layout.go.
func (f *Forwarder) DoOnAllKeys(how command.InShards, e *Request) resp.Value {
	if how == command.AllShardsByCursor {
		return f.scan(e)
	}
	w := keysWalk{Forwarder: f, how: how, request: e, pending: slot.Range(0, slot.Count-1), written: map[uint64]bool{}}
	for retry := (retryTimer{cluster: f.cluster}); ; {
		refusal := w.visitPending()
		switch {
		case refusal.IsNone() && w.pending.Empty():
			return resp.Raw(combine(how, w.replies))
		case refusal.IsNone() && retry.wait():
			continue
		case refusal.IsNone():
			refusal = movingReply
		}
		if len(w.written) > 0 {
			return router.PartlyApplied(refusal, fmt.Sprintf("the command was applied on %d of %d shards", len(w.written), w.shardCount))
		}
		return refusal
	}
}

// keysWalk is the progress of DoOnAllKeys.
type keysWalk struct {
	*Forwarder
	how        command.InShards
	request    *Request
	pending    slot.Set // the slots that replies do not cover
	replies    [][]byte
	written    map[uint64]bool // the shards that have applied a write
	shardCount int
}

// visitPending sends the request to the owners of the pending slots. It returns resp.None, or an
// error that ends the walk.
func (w *keysWalk) visitPending() resp.Value {
	l, refusal := w.cluster.currentLayout()
	if !refusal.IsNone() || !l.isComplete() {
		return refusal
	}
	w.shardCount = len(l.table.Shards)
	var ids []uint64
	var replies [][]byte
	for _, s := range l.table.Shards {
		mayHaveWhole := s.ID == l.table.First() && !w.request.ReadOnly && !w.written[s.ID]
		if !mayHaveWhole && l.spans.Of(s.ID).Intersect(w.pending).Empty() {
			continue
		}
		v := w.send(w.request, s.ID)[0]
		if v.IsError() {
			return v
		}
		ids, replies = append(ids, s.ID), append(replies, v.Encode(w.request.Proto))
		if !w.request.ReadOnly {
			w.written[s.ID] = true
		}
	}
	if w.how == command.AllShardsAnyReply && slices.ContainsFunc(replies, hasKey) {
		w.replies, w.pending = replies, slot.Set{}
		return resp.None
	}
	unmoved, refusal := w.cluster.unmovedSlots(&l, w.request.IsStale, ids...)
	if !refusal.IsNone() {
		return refusal
	}
	covered := unmoved.Intersect(w.pending)
	switch isComplete := covered == slot.Range(0, slot.Count-1); {
	case isComplete, !w.request.ReadOnly:
	case replies[0][0] == '*':
		for i, id := range ids {
			replies[i] = keysIn(covered.Intersect(l.spans.Of(id)), replies[i])
		}
	default: // a count cannot be limited to some slots
		return resp.None
	}
	w.replies, w.pending = append(w.replies, replies...), w.pending.Without(covered)
	return resp.None
}

// keysIn returns an array of keys without those of other slots.
func keysIn(slots slot.Set, array []byte) []byte {
	elements := slices.DeleteFunc(router.Elements(array), func(element []byte) bool {
		length, key := router.SplitHeader(element)
		return !slots.HasKey(key[:length])
	})
	return append(resp.AppendHeader(nil, '*', len(elements)), bytes.Join(elements, nil)...)
}
