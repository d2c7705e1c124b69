package readindex

import (
	"github.com/zeebo/xxh3"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// filterBuckets is the size of a keyFilter. A read waits needlessly if a pending write has a key in
// the same bucket: with 50 such keys, that is one read in 80.
const filterBuckets = 4096

// keyFilter knows for each key an index above which no entry of the log changes it. Indexes only
// rise, so nothing has to be removed when entries are applied or replaced.
//
//	log      7 FLUSHDB   8 SET a   9 SET b      GET a needs 8, GET b 9, GET c 7
type keyFilter struct {
	seed          uint64
	anyKeyIndex   uint64 // the last entry that may change any key
	indexByBucket [filterBuckets]uint64
	logTimeMillis int64 // no unapplied entry above anyKeyIndex advances log time beyond this
}

func (f *keyFilter) bucket(key []byte) *uint64 {
	return &f.indexByBucket[xxh3.HashSeed(key, f.seed)%filterBuckets]
}

// touchAll records that the entries up to index may change any key.
func (f *keyFilter) touchAll(index uint64) { f.anyKeyIndex = max(f.anyKeyIndex, index) }

// addToFilter records saved entries, before lastLogIndex includes them. Only a holder examines
// them.
func (t *Tracker) addToFilter(entries []raftmsg.Entry) {
	f := &t.filter
	if t.followerLease.expiresAt == 0 {
		f.touchAll(entries[len(entries)-1].Index)
		return
	}
	if t.appliedIndex >= t.lastLogIndex {
		f.logTimeMillis = 0 // so that one proposer with a wrong clock has no lasting effect
	}
	var index uint64
	touch := func(key []byte) {
		last := f.bucket(key)
		*last = max(*last, index)
	}
	for i := range entries {
		index = entries[i].Index
		if millis, known := t.o.Footprint(&entries[i], touch); known {
			f.logTimeMillis = max(f.logTimeMillis, millis)
		} else {
			f.touchAll(index)
		}
	}
}

// IsCurrentFor reports whether a follower's lease shows that it has applied every write of these
// keys that any client saw before the call. Other writes may have advanced log time, up to
// logTimeMillis, so the caller has to check afterwards that this changes none of the keys.
func (t *Tracker) IsCurrentFor(keys [][]byte) (logTimeMillis int64, current bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.leasesOn.Load() || t.o.Now() >= t.followerLease.expiresAt {
		return 0, false
	}
	index := t.filter.anyKeyIndex
	for _, key := range keys {
		index = max(index, *t.filter.bucket(key))
	}
	return t.filter.logTimeMillis, t.appliedIndex >= max(t.followerLease.leaderLastIndex, min(index, t.lastLogIndex))
}
