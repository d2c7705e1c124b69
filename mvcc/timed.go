package mvcc

import (
	"math"
	"slices"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// EachExpiring calls fn with each live key that has a deadline or a lease, or whose fields have
// deadlines. Keys whose deadlines are within weeks of each other come in their order, apart from
// one wraparound, which makes it several times faster to build a tree of them.
func (s *Store) EachExpiring(fn func(ks KeyspaceID, ref KeyHandle, a KeyAttrs)) {
	bound := map[uint32]bool{}
	for _, db := range s.View().DatabasesWithStaging() {
		bound[uint32(db.Keyspace)] = true
	}
	scratch := slab.New(slab.Options{UseGoHeap: s.o.UseGoHeap})
	defer scratch.Release()
	words := scratchWords(scratch, s.KeyCount())
	for ref := s.cellArena.Next(0); ref != 0; ref = s.cellArena.Next(ref) {
		c := s.cell(uint32(ref))
		if c.flags&cellUsed == 0 {
			continue
		}
		timed := c.deadlineOrLeaseID != 0 || c.collection() && expiringCount(s.elementTrees, s.collection(c.handle())) > 0
		if timed && bound[c.keyspaceID] {
			words = append(words, entry(uint32(c.deadlineOrLeaseID&math.MaxUint32), uint32(ref)))
		}
	}
	sortWords(words)
	for run := range equalRuns(words) {
		slices.Sort(run)
	}
	for some := range slices.Chunk(words, PrefetchMax) {
		s.prefetchCells(some)
		for _, word := range some {
			c := s.cell(uint32(word))
			fn(KeyspaceID(c.keyspaceID), KeyHandle(word), c.attr())
		}
	}
}
