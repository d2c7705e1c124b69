package keyspace

// ExtendLease resets a lease to its full TTL, counted from the time from, which log time will reach
// soon. A new leader does that for all leases, because their holders could not renew them while
// there was no leader. That includes leases whose deadline has passed: they exist until they are
// revoked, so no client has seen them expire. A lease that does not exist is ignored.
func (tx *Tx) ExtendLease(id uint64, from int64) {
	l := tx.space.Leases.Lookup(id)
	if l == nil {
		return
	}
	ttl, deadline := l.TTL, l.Deadline
	tx.putLease(id, ttl, max(tx.ttlBaseMillis, from)+ttl)
	tx.undoFuncs = append(tx.undoFuncs, func() { tx.space.Leases.Put(id, ttl, deadline) })
}
