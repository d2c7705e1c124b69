package keyspace

import (
	"math"

	"github.com/redoubt-db/redoubt/mvcc"
)

// HistoryRange says which versions of a key to show.
type HistoryRange struct {
	From, To    uint64 // main revisions, both included; From 0 means the oldest kept, To 0 the newest
	NewestFirst bool
	Count       int // 0 means all
}

// historyPage is how many versions History reads from the disk between pauses.
const historyPage = 100

// History calls fn with the versions of a key in the database's present keyspace, tombstones included, and with their values, which belong to
// fn. It returns mvcc.ErrCompacted if versions at From may be gone. It reads the disk, so it must not run on the event loop.
func (v *View) History(key []byte, r HistoryRange, fn func(version mvcc.Version, value []byte)) error {
	if r.From != 0 && r.From < v.space.Store.Compacted() {
		return mvcc.ErrCompacted
	}
	if r.To == 0 {
		r.To = math.MaxUint64
	}
	if r.Count == 0 {
		r.Count = math.MaxInt
	}
	p := *v
	if v.Pauses {
		if pinned, ok := v.pin(); ok {
			p = pinned
		}
	}
	for last, more := (mvcc.Revision{}), true; more; v.pause() {
		if p.mv.Err() != nil {
			return mvcc.ErrCompacted // compaction passed the view meanwhile
		}
		last, more = p.historyPage(key, &r, last, fn)
	}
	v.need |= p.need
	return nil
}

// historyPage shows the versions after last. It returns the last one shown, and whether there may be more.
func (v *View) historyPage(key []byte, r *HistoryRange, last mvcc.Revision, fn func(mvcc.Version, []byte)) (mvcc.Revision, bool) {
	from, to := mvcc.Revision{Main: r.From}, mvcc.EndOf(r.To)
	switch {
	case last.IsZero():
	case r.NewestFirst:
		to = last.Previous()
	default:
		from = last.Next()
	}
	n := 0
	v.mv.Versions(v.ks, key, from, to, r.NewestFirst, func(version mvcc.Version) bool {
		value := v.pastValue(&version)
		fn(version, value)
		last = version.Mod
		n++
		return n < min(historyPage, r.Count)
	})
	r.Count -= n
	return last, n == historyPage && r.Count > 0
}

// historyBytes is the memory of one change while the reply to HISTORY is made, without its name and value.
const historyBytes = 256

// stepsOfRecord is what reading a change from the disk counts for.
const stepsOfRecord = 200

// showPast counts a change whose name and value have that many bytes.
func (v *View) showPast(bytes int) {
	if v.reader {
		v.allowance.Take(historyBytes + bytes)
		v.work.more(stepsOfRecord)
	}
}

// pastValue returns a copy of a version's value, or nil for a tombstone.
func (v *View) pastValue(version *mvcc.Version) []byte {
	if v.showPast(version.Len); version.Tombstone {
		return nil
	}
	return append([]byte{}, v.Value(version.Item)...)
}

// Compact makes views below main revision rev invalid and releases what only they could see. It returns mvcc.ErrCompacted if rev is compacted
// already, and mvcc.ErrFuture if rev has not happened.
func (tx *Tx) Compact(rev uint64) error { return tx.mv.Compact(rev) }

// CompactStep frees at most max items that compaction released. It must be the only step of its request.
func (tx *Tx) CompactStep(max int) { tx.mv.CompactStep(max) }
