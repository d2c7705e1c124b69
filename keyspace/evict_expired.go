package keyspace

import "github.com/redoubt-db/redoubt/mvcc"

// Writers can create expired keys faster than the leader deletes them. So a node that needs memory
// takes expired keys and fields first, from any database and under any policy.

// expiredFieldsPerVictimMax keeps the request for one hash within a few milliseconds of apply.
const expiredFieldsPerVictimMax = 4000

func (s *victimSelection) chooseExpired() {
	s.eachDue(&s.space.keyDeadlines, func(db uint32, it mvcc.Item) {
		s.take(&it, EvictionVictim{DB: db, SizeBytes: s.size(it.KeyHandle), IsExpired: true})
	})
	s.eachDue(&s.space.fieldDeadlines.deadlineIndex, func(db uint32, it mvcc.Item) {
		v := EvictionVictim{DB: db, SizeBytes: s.size(it.KeyHandle), IsExpired: true}
		fields := s.view.Collection(it)
		// The size is that of all expired fields, so that no key is evicted while some are left.
		if expired, _ := fields.ByDeadline.Rank(uint64(s.o.NowMillis)+1, nil); expired < fields.Len() {
			v.ExpiredFields = min(expired, expiredFieldsPerVictimMax)
			v.SizeBytes = v.SizeBytes / int64(fields.Len()) * int64(expired)
		}
		s.take(&it, v)
	})
}

// eachDue calls fn with the eligible keys of an index that are due, until there are enough victims.
func (s *victimSelection) eachDue(index *deadlineIndex, fn func(db uint32, it mvcc.Item)) {
	now := s.o.NowMillis
	if index.earliestMillis > now {
		return
	}
	for _, b := range s.scope {
		q := index.queuesByKeyspace[b.Keyspace]
		if q == nil || s.enough() || s.space.TimeIn(b.Database, now) != now {
			continue
		}
		q.Due(now, func(_ int64, ref mvcc.KeyHandle) bool {
			if _, it, ok := s.space.Store.ByRef(ref); ok && !s.ineligible(it) {
				fn(b.Database, it)
			}
			return !s.enough()
		})
	}
}
