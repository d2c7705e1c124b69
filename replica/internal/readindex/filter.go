package readindex

import (
	"bytes"

	"github.com/zeebo/xxh3"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// filterBuckets is the size of a keyFilter. A read waits needlessly if a pending write has a key in
// the same bucket: with 50 such keys, that is one read in 80.
const filterBuckets = 4096

// filterPrefixesMax is how many prefixes a keyFilter holds. Each read is compared with them.
const filterPrefixesMax = 32

// FootprintFunc calls touch with each key that an entry may change, whatever its database, or
// touchPrefix with a prefix of it. It returns a time beyond which the entry does not advance log
// time. If known is false, the entry may change anything.
type FootprintFunc func(
	e *raftmsg.Entry, touch func(key []byte), touchPrefix func(db uint32, prefix []byte),
) (logTimeMillis int64, known bool)

// touchedPrefix has the last entry that may change the keys with a prefix.
type touchedPrefix struct {
	index  uint64
	db     uint32
	prefix []byte
}

// keyFilter knows for each key an index above which no entry of the log changes it. Indexes only
// rise, so nothing has to be removed when entries are applied or replaced.
//
//	log      7 FLUSHDB   8 SET a   9 SET b      GET a needs 8, GET b 9, GET c 7
type keyFilter struct {
	seed          uint64
	anyKeyIndex   uint64 // the last entry that may change any key
	indexByBucket [filterBuckets]uint64
	prefixes      []touchedPrefix
	logTimeMillis int64 // no unapplied entry above anyKeyIndex advances log time beyond this
}

func (f *keyFilter) bucket(key []byte) *uint64 {
	return &f.indexByBucket[xxh3.HashSeed(key, f.seed)%filterBuckets]
}

// touchAll records that the entries up to index may change any key.
func (f *keyFilter) touchAll(index uint64) { f.anyKeyIndex = max(f.anyKeyIndex, index) }

// touchPrefix records that an entry may change the keys with a prefix. If the list is full, the
// oldest entry in it, which has usually been applied, counts as changing any key instead.
func (f *keyFilter) touchPrefix(index uint64, db uint32, prefix []byte) {
	var oldest *touchedPrefix
	for i := range f.prefixes {
		p := &f.prefixes[i]
		if p.db == db && bytes.Equal(p.prefix, prefix) {
			p.index = max(p.index, index)
			return
		}
		if oldest == nil || p.index < oldest.index {
			oldest = p
		}
	}
	if len(f.prefixes) < filterPrefixesMax {
		f.prefixes = append(f.prefixes, touchedPrefix{index, db, bytes.Clone(prefix)})
		return
	}
	f.touchAll(oldest.index)
	*oldest = touchedPrefix{index, db, append(oldest.prefix[:0], prefix...)}
}

// lastChange returns an index above which no entry changes any of the keys.
func (f *keyFilter) lastChange(db uint32, keys [][]byte) uint64 {
	index := f.anyKeyIndex
	for _, key := range keys {
		index = max(index, *f.bucket(key))
		for i := range f.prefixes {
			if p := &f.prefixes[i]; p.index > index && p.db == db && bytes.HasPrefix(key, p.prefix) {
				index = p.index
			}
		}
	}
	return index
}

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
	touchPrefix := func(db uint32, prefix []byte) { f.touchPrefix(index, db, prefix) }
	for i := range entries {
		index = entries[i].Index
		if millis, known := t.o.Footprint(&entries[i], touch, touchPrefix); known {
			f.logTimeMillis = max(f.logTimeMillis, millis)
		} else {
			f.touchAll(index)
		}
	}
}

// IsCurrentFor reports whether a follower's lease shows that it has applied every write of these
// keys that any client saw before the call. Other writes may have advanced log time, up to
// logTimeMillis, so the caller has to check afterwards that this changes none of the keys.
func (t *Tracker) IsCurrentFor(db uint32, keys [][]byte) (logTimeMillis int64, current bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.leasesOn.Load() || t.o.Now() >= t.followerLease.expiresAt {
		return 0, false
	}
	index := t.filter.lastChange(db, keys)
	return t.filter.logTimeMillis, t.appliedIndex >= max(t.followerLease.leaderLastIndex, min(index, t.lastLogIndex))
}
