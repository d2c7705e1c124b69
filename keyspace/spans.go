package keyspace

import (
	"bytes"
	"errors"

	"github.com/redoubt-db/redoubt/mvcc"
)

// KeySpan is the keys that are at least From and below To. An empty To is no limit. With One it is the key From alone.
type KeySpan struct {
	From, To []byte
	One      bool
}

// Has reports whether a key is in the span.
func (s KeySpan) Has(key []byte) bool {
	if s.One {
		return bytes.Equal(key, s.From)
	}
	return bytes.Compare(key, s.From) >= 0 && (len(s.To) == 0 || bytes.Compare(key, s.To) < 0)
}

// ErrSpanInShard means that a range of keys was named in one of several shards.
var ErrSpanInShard = errors.New("keyspace: range of keys in a shard")

// entryBytes is the memory of one key in a reply, beside its name and value.
const entryBytes = 200

// Strings calls fn with the first strings that are at least from and below to, in order. Key and Value stay valid as long as the view. It returns
// the key of the first string beyond the limit, or nil. A view that pauses is pinned, and the error is mvcc.ErrCompacted if compaction passes it.
func (v *View) Strings(from, to []byte, limit int64, fn func(*mvcc.Item)) (beyond []byte, err error) {
	if v.space.Slots() != nil {
		return nil, ErrSpanInShard
	}
	pauses := v.Pauses && v.Pin()
	for {
		from = v.mv.Strings(v.ks, from, to, pauseEvery, func(it *mvcc.Item) bool {
			if !v.live(it) {
				return true
			}
			if limit--; limit < 0 {
				beyond = bytes.Clone(it.Key)
				return false
			}
			v.allowance.Take(entryBytes)
			it.Key, it.Value = v.stay(it.Key), v.stay(v.Peek(*it))
			fn(it)
			return !it.Cold // a pause follows each read of the disk
		})
		if from == nil || beyond != nil {
			return beyond, v.mv.Err()
		}
		if pauses {
			v.pause()
		}
	}
}

// Strings calls fn with the strings of a span in order, until it returns false. fn must not write. Keys that the walk finds past their deadlines
// are deleted.
func (tx *Tx) Strings(s KeySpan, fn func(*mvcc.Item) bool) {
	if s.One {
		if it, ok := tx.Lookup(s.From); ok && it.Type == mvcc.String {
			fn(&it)
		}
		return
	}
	var ended [][]byte
	tx.mv.View().Between(tx.ks, s.From, s.To, func(it *mvcc.Item) bool {
		if tx.work.walk(1); tx.space.ended(it.Attr, tx.passed) {
			ended = append(ended, bytes.Clone(it.Key))
			return true
		}
		return it.Type != mvcc.String || fn(it)
	})
	for _, key := range ended {
		tx.end(tx.ks, key)
	}
}

// CountEntry counts a key of the reply, with n bytes of name and value, for the request's allowance and budget.
func (tx *Tx) CountEntry(n int) {
	tx.take(entryBytes + n)
	tx.Copies(entryBytes + n)
}

// Reached returns the newest main revision, which is that of this request if it has changed something.
func (tx *Tx) Reached() uint64 {
	if next := tx.mv.Revision(); next.Sub > 0 {
		return next.Main
	}
	return tx.mv.View().Revision()
}
