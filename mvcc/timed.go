package mvcc

// EachExpiring calls fn, in no particular order, with each live key that has a deadline or a lease,
// or whose fields have deadlines. It visits the cells in memory order. In key order each cell would
// be a cache miss, which would make this the slowest part of startup.
func (s *Store) EachExpiring(fn func(ks Keyspace, ref Ref, a Attr)) {
	bound := map[uint32]bool{}
	for _, db := range s.View().DatabasesWithStaging() {
		bound[uint32(db.Keyspace)] = true
	}
	for ref := s.cells.Next(0); ref != 0; ref = s.cells.Next(ref) {
		c := s.cell(uint32(ref))
		if c.flags&cellUsed == 0 || !c.live() || c.lease == 0 && !(c.collection() && s.collection(c.handle()).volatile > 0) ||
			!bound[c.keyspace] {
			continue
		}
		fn(Keyspace(c.keyspace), Ref(ref), c.attr())
	}
}
