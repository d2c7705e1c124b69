package keyspace

import (
	"math"

	"github.com/redoubt-db/redoubt/lease"
	"github.com/redoubt-db/redoubt/mvcc"
)

// ExpireIf says for which keys Expire changes the deadline. Flags can be combined; the zero value
// means every key.
type ExpireIf uint8

const (
	IfNoDeadline ExpireIf = 1 << iota // NX: only if the key has no deadline
	IfDeadline                        // XX: only if the key has a deadline
	IfLater                           // GT: only if the new deadline is later; no deadline counts as endless
	IfEarlier                         // LT: only if the new deadline is earlier
)

// Expire gives a key a private deadline in milliseconds of log time, and detaches it from a shared
// lease. A deadline that is not in the future deletes the key. It reports whether the key existed
// and met the condition.
func (tx *Tx) Expire(key []byte, deadline int64, when ExpireIf) bool {
	it, ok := tx.Lookup(key)
	if !ok || !when.allows(tx.space.deadline(it.KeyAttrs), deadline) {
		return false
	}
	if deadline <= tx.expiredUpToMillis {
		tx.Notify(ClassGeneric, "del", key)
		return tx.storeTx.Delete(tx.keyspace, key)
	}
	a := it.KeyAttrs
	a.DeadlineMillis, a.LeaseID = deadline, 0
	tx.storeTx.SetAttr(tx.keyspace, key, a)
	tx.Notify(ClassGeneric, "expire", key)
	return true
}

func (i ExpireIf) allows(old, deadline int64) bool {
	return (i&IfNoDeadline == 0 || old == 0) && (i&IfDeadline == 0 || old != 0) &&
		(i&IfLater == 0 || old != 0 && deadline > old) && (i&IfEarlier == 0 || old == 0 || deadline < old)
}

// Persist removes a key's deadline, or detaches the key from its shared lease; false if it has
// neither.
func (tx *Tx) Persist(key []byte) bool {
	it, ok := tx.Lookup(key)
	if !ok || it.DeadlineMillis == 0 && it.LeaseID == 0 {
		return false
	}
	a := it.KeyAttrs
	a.DeadlineMillis, a.LeaseID = 0, 0
	tx.storeTx.SetAttr(tx.keyspace, key, a)
	tx.Notify(ClassGeneric, "persist", key)
	return true
}

// ExpiredKeys are keys of one database whose own deadlines have passed.
type ExpiredKeys struct {
	DB   uint32
	Keys [][]byte // copies
}

// Due returns at most max keys whose own deadline is at or before now, grouped by database,
// earliest first. Each database with such keys gets a fair share. It needs the store's read lock.
// The keys may change before the request that names them is applied, so that request checks them
// again. Keys whose lease does not exist are also returned, up to max per database in addition.
func (s *Space) Due(now int64, max int) []ExpiredKeys {
	out := s.dueKeys(&s.keyDeadlines, now, max)
	if len(s.orphanedLeaseKeys) == 0 {
		return out
	}
	for _, b := range s.Store.View().Databases() {
		if keys := s.orphanedLeaseKeys.keys(s, b.Keyspace, max); len(keys) > 0 {
			out = append(out, ExpiredKeys{b.Database, keys})
		}
	}
	return out
}

func (s *Space) dueKeys(due *deadlineIndex, now int64, max int) []ExpiredKeys {
	if len(due.queuesByKeyspace) == 0 {
		return nil
	}
	var databases []mvcc.DatabaseBinding
	for _, b := range s.Store.View().DatabasesWithStaging() {
		if q := due.queuesByKeyspace[b.Keyspace]; q != nil {
			if next, ok := q.Next(); ok && next <= now && s.TimeIn(b.Database, now) == now {
				databases = append(databases, b)
			}
		}
	}
	var out []ExpiredKeys
	for i, b := range databases {
		share := (max + len(databases) - i - 1) / (len(databases) - i)
		d := ExpiredKeys{DB: b.Database}
		due.queuesByKeyspace[b.Keyspace].Due(now, func(_ int64, ref mvcc.KeyHandle) bool {
			if _, it, ok := s.Store.ByRef(ref); ok && share > len(d.Keys) && (b.Keyspace == mvcc.StagingSpace ||
				s.slotTable.ServesKey(b.Database, it.Key)) {
				d.Keys = append(d.Keys, append([]byte(nil), it.Key...))
			}
			return len(d.Keys) < share
		})
		if max -= len(d.Keys); len(d.Keys) > 0 {
			out = append(out, d)
		}
	}
	return out
}

// DueLeases returns at most max ids of shared leases whose deadline is at or before now, earliest
// first. It needs the store's read lock.
func (s *Space) DueLeases(now int64, max int) []uint64 {
	var ids []uint64
	s.Leases.Due(now, func(l *lease.Lease) bool {
		if len(ids) < max && !s.leaseIsLocked(l.ID, now) {
			ids = append(ids, l.ID)
		}
		return len(ids) < max
	})
	return ids
}

// deadlineIndex holds the private deadlines of live keys, with one queue for each keyspace. So the
// queue of a flushed keyspace is dropped as a whole, however many keys had a deadline.
type deadlineIndex struct {
	queuesByKeyspace map[mvcc.KeyspaceID]*lease.Queue[mvcc.KeyHandle]
	earliestMillis   int64 // Invariant: no deadline is earlier. It saves most requests from looking at the queues.
}

func newDeadlines() deadlineIndex {
	return deadlineIndex{queuesByKeyspace: map[mvcc.KeyspaceID]*lease.Queue[mvcc.KeyHandle]{}, earliestMillis: math.MaxInt64}
}

func (d *deadlineIndex) add(ks mvcc.KeyspaceID, deadline int64, ref mvcc.KeyHandle) {
	q := d.queuesByKeyspace[ks]
	if q == nil {
		q = lease.NewQueue[mvcc.KeyHandle]()
		d.queuesByKeyspace[ks] = q
	}
	q.Add(deadline, ref)
	d.earliestMillis = min(d.earliestMillis, deadline)
}

func (d *deadlineIndex) remove(ks mvcc.KeyspaceID, deadline int64, ref mvcc.KeyHandle) {
	if q := d.queuesByKeyspace[ks]; q != nil {
		q.Remove(deadline, ref)
	}
}

// next returns the earliest deadline. Readers may call it.
func (d *deadlineIndex) next() (deadline int64, ok bool) {
	deadline = math.MaxInt64
	for _, q := range d.queuesByKeyspace {
		if first, some := q.Next(); some {
			deadline, ok = min(deadline, first), true
		}
	}
	return deadline, ok
}

// reached reports whether any deadline is at or before now. Only the applier may call it.
func (d *deadlineIndex) reached(now int64) bool {
	if d.earliestMillis > now {
		return false
	}
	d.earliestMillis, _ = d.next()
	return d.earliestMillis <= now
}

// overdue counts deadlines at or before now in a keyspace, up to max. It also reports whether there
// is a later one up to estimate.
func (d *deadlineIndex) overdue(ks mvcc.KeyspaceID, now, estimate int64, max int) (n int, soon bool) {
	q := d.queuesByKeyspace[ks]
	if q == nil {
		return 0, false
	}
	q.Due(estimate, func(deadline int64, _ mvcc.KeyHandle) bool {
		if soon = deadline > now; !soon {
			n++
		}
		return !soon && n < max
	})
	return n, soon
}
