package mvcc

// EachExpiring calls fn, in no particular order, with each live key that has a deadline or a lease,
// or whose fields have deadlines. It visits the cells in memory order. In key order each cell would
// be a cache miss, which would make this the slowest part of startup.
func (s *Store) EachExpiring(fn func(ks KeyspaceID, ref KeyHandle, a KeyAttrs)) {
	bound := map[uint32]bool{}
	for _, db := range s.View().DatabasesWithStaging() {
		bound[uint32(db.Keyspace)] = true
	}
	for ref := s.cellArena.Next(0); ref != 0; ref = s.cellArena.Next(ref) {
		c := s.cell(uint32(ref))
		if c.flags&cellUsed == 0 || !c.live() || c.deadlineOrLeaseID == 0 &&
			!(c.collection() && s.collection(c.handle()).expiringElementCount > 0) ||
			!bound[c.keyspaceID] {
			continue
		}
		fn(KeyspaceID(c.keyspaceID), KeyHandle(ref), c.attr())
	}
}
