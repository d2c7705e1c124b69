package keyspace

import (
	"slices"

	"github.com/redoubt-db/redoubt/mvcc"
)

// FLUSHDB binds a database to a new keyspace, and SWAPDB to that of another database. Neither writes a key. But a client that follows the
// history of a key has to see the change, or it would take deleted data for current:
//
//	SET k 1         1-0 set 1
//	FLUSHDB         2-0 del          k existed
//	SET k 2         3-0 set 2
//	SWAPDB 0 1      4-0 set 9        what k is in the keyspace that was database 1; del if there is none

// era is the time during which a database was bound to one keyspace. Its changes are those between from and end, which is zero while the era
// lasts.
type era struct {
	ks        mvcc.Keyspace
	from, end mvcc.Revision
}

// eras returns the eras that a range touches, oldest first, preceded by the one before the range.
func (v *View) eras(r *HistoryRange) ([]era, error) {
	compacted := v.mv.Compacted()
	before := max(r.From, 1) - 1
	list := v.mv.Bindings(v.db, max(before, compacted))
	if r.From != 0 && before < compacted && list[0].From.Main == r.From {
		return nil, mvcc.ErrCompacted // the database's binding at that time may be forgotten
	}
	eras := make([]era, 0, len(list))
	for i, b := range list {
		if i > 0 {
			eras[i-1].end = b.From
		}
		eras = append(eras, era{ks: b.Keyspace, from: b.From})
	}
	eras[0].from = mvcc.Revision{} // r.From is after it, or asks for everything that is kept
	return eras, nil
}

// acrossEras returns the history of a key of any type if the database was bound to more than one keyspace.
func (v *View) acrossEras(key []byte, r HistoryRange, eras []era) (list []ElementChange, err error) {
	for n := range eras {
		i := n
		if r.NewestFirst {
			i = len(eras) - 1 - n
		}
		part, err := v.inEra(key, r, &eras[i])
		if err != nil {
			return nil, err
		}
		if i > 0 && eras[i].from.Main >= r.From && eras[i].from.Main <= r.To {
			if row, ok := v.rebound(key, &eras[i-1], &eras[i]); ok && r.NewestFirst {
				part = append(part, row)
			} else if ok {
				part = slices.Insert(part, 0, row)
			}
		}
		if v.mv.Err() != nil {
			return nil, mvcc.ErrCompacted // compaction passed the view meanwhile
		}
		if list = append(list, part...); r.Count > 0 && len(list) >= r.Count {
			return list[:r.Count], nil
		}
	}
	return list, nil
}

// inEra returns the changes of a key during an era.
func (v *View) inEra(key []byte, r HistoryRange, e *era) ([]ElementChange, error) {
	if r.From = max(r.From, e.from.Main); r.From < v.mv.Compacted() {
		r.From = 0
	}
	if !e.end.IsZero() {
		r.To = min(r.To, e.end.Main)
	}
	in := *v
	in.ks = e.ks
	list, err := in.changes(key, r)
	v.need |= in.need
	all := len(list)
	list = slices.DeleteFunc(list, func(c ElementChange) bool {
		return c.Rev.Compare(e.from) < 0 || !e.end.IsZero() && c.Rev.Compare(e.end) > 0
	})
	if r.Count > 0 && len(list) < all { // changes of other eras took up the count
		r.Count = 0
		return v.inEra(key, r, e)
	}
	return list, err
}

// changes returns the history of a key of any type in the view's keyspace.
func (v *View) changes(key []byte, r HistoryRange) ([]ElementChange, error) {
	list, ok, err := v.elementHistory(key, r)
	if ok || err != nil {
		return list, err
	}
	err = v.History(key, r, func(row mvcc.Version, value []byte) { list = append(list, v.ownChange(&row, value)) })
	return list, err
}

// rebound returns what happened to a key when the database was bound to another keyspace; false if the key existed neither before nor after.
func (v *View) rebound(key []byte, old, next *era) (c ElementChange, ok bool) {
	if row, live := v.lastBefore(next.ks, key, next.from); live {
		c = v.ownChange(&row, v.pastValue(&row))
		if c.Rev, c.Created = next.from, false; row.Type.HasElements() {
			c.Version += v.mv.ChangesBefore(row.Item, next.from)
		}
		return c, true
	}
	_, live := v.lastBefore(old.ks, key, next.from)
	return ElementChange{Rev: next.from, Tombstone: true}, live
}

// lastBefore returns the newest version of a key before a revision; false if the key did not exist.
func (v *View) lastBefore(ks mvcc.Keyspace, key []byte, rev mvcc.Revision) (row mvcc.Version, live bool) {
	v.mv.Versions(ks, key, mvcc.Revision{}, rev, true, func(version mvcc.Version) bool {
		row, live = version, !version.Tombstone
		return false
	})
	return row, live
}
