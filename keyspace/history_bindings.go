package keyspace

import (
	"slices"

	"github.com/redoubt-db/redoubt/mvcc"
)

// FLUSHDB binds a database to a new keyspace, and SWAPDB binds it to that of another database.
// Neither writes a key. But a client that reads the history of a key has to see the change, or it
// would mistake deleted data for current data:
//
//	SET k 1         1-0 set 1
//	FLUSHDB         2-0 del          k existed
//	SET k 2         3-0 set 2
//	SWAPDB 0 1      4-0 set 9        the value of k in the former database 1; del if there is none

// bindingSpan is the range of revisions during which a database was bound to one keyspace. endRev
// is zero for the current binding.
type bindingSpan struct {
	keyspace         mvcc.KeyspaceID
	startRev, endRev mvcc.Revision
}

// bindingSpans returns the spans that overlap a range, oldest first, preceded by the one in effect
// before the range.
func (v *View) bindingSpans(r *HistoryRange) ([]bindingSpan, error) {
	compacted := v.storeView.Compacted()
	before := max(r.FromRev, 1) - 1
	list := v.storeView.Bindings(v.db, max(before, compacted))
	if r.FromRev != 0 && before < compacted && list[0].SinceRev.Main == r.FromRev {
		return nil, mvcc.ErrCompacted // the database's binding at that time may have been compacted
	}
	spans := make([]bindingSpan, 0, len(list))
	for i, b := range list {
		if i > 0 {
			spans[i-1].endRev = b.SinceRev
		}
		spans = append(spans, bindingSpan{keyspace: b.Keyspace, startRev: b.SinceRev})
	}
	spans[0].startRev = mvcc.Revision{} // r.From is later, or asks for all retained history
	return spans, nil
}

// historyAcrossBindings returns the history of a key of any type if the database was bound to more
// than one keyspace.
func (v *View) historyAcrossBindings(key []byte, r HistoryRange, spans []bindingSpan) (list []ElementChange, err error) {
	for n := range spans {
		i := n
		if r.NewestFirst {
			i = len(spans) - 1 - n
		}
		part, err := v.historyInBinding(key, r, &spans[i])
		if err != nil {
			return nil, err
		}
		if i > 0 && spans[i].startRev.Main >= r.FromRev && spans[i].startRev.Main <= r.ToRev {
			if row, ok := v.rebindChange(key, &spans[i-1], &spans[i]); ok && r.NewestFirst {
				part = append(part, row)
			} else if ok {
				part = slices.Insert(part, 0, row)
			}
		}
		if v.storeView.Err() != nil {
			return nil, mvcc.ErrCompacted // the view's revision was compacted during a pause
		}
		if list = append(list, part...); r.VersionsMax > 0 && len(list) >= r.VersionsMax {
			return list[:r.VersionsMax], nil
		}
	}
	return list, nil
}

// historyInBinding returns the changes of a key during one binding span.
func (v *View) historyInBinding(key []byte, r HistoryRange, e *bindingSpan) ([]ElementChange, error) {
	r.FromRev = max(r.FromRev, e.startRev.Main)
	if r.FromRev < v.storeView.Compacted() {
		r.FromRev = 0
	}
	if !e.endRev.IsZero() {
		r.ToRev = min(r.ToRev, e.endRev.Main)
	}
	in := *v
	in.keyspace = e.keyspace
	list, err := in.changes(key, r)
	v.unmetNeed |= in.unmetNeed
	all := len(list)
	list = slices.DeleteFunc(list, func(c ElementChange) bool {
		return c.Rev.Compare(e.startRev) < 0 || !e.endRev.IsZero() && c.Rev.Compare(e.endRev) > 0
	})
	if r.VersionsMax > 0 && len(list) < all { // changes from other spans used up the count
		r.VersionsMax = 0
		return v.historyInBinding(key, r, e)
	}
	return list, err
}

// changes returns the history of a key of any type in the view's keyspace.
func (v *View) changes(key []byte, r HistoryRange) ([]ElementChange, error) {
	list, ok, err := v.elementHistory(key, r)
	if ok || err != nil {
		return list, err
	}
	err = v.History(key, r, func(row mvcc.KeyVersion, value []byte) { list = append(list, v.keyChange(&row, value)) })
	return list, err
}

// rebindChange returns what happened to a key when the database was bound to another keyspace;
// false if the key existed neither before nor after.
func (v *View) rebindChange(key []byte, old, next *bindingSpan) (c ElementChange, ok bool) {
	if row, live := v.lastBefore(next.keyspace, key, next.startRev); live {
		c = v.keyChange(&row, v.versionValue(&row))
		c.Rev, c.KeyCreated = next.startRev, false
		if row.Type.HasElements() {
			c.KeyVersion += v.storeView.ChangesBefore(row.Item, next.startRev)
		}
		return c, true
	}
	_, live := v.lastBefore(old.keyspace, key, next.startRev)
	return ElementChange{Rev: next.startRev, KeyDeleted: true}, live
}

// lastBefore returns the newest version of a key before a revision; false if the key did not exist.
func (v *View) lastBefore(ks mvcc.KeyspaceID, key []byte, rev mvcc.Revision) (row mvcc.KeyVersion, live bool) {
	v.storeView.Versions(ks, key, mvcc.Revision{}, rev, true, func(version mvcc.KeyVersion) bool {
		row, live = version, !version.IsTombstone
		return false
	})
	return row, live
}
