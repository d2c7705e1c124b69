package keyspace

import (
	"runtime"

	"github.com/redoubt-db/redoubt/mvcc"
)

// While a reader holds the store's lock, the applier waits for it, and all other readers wait for
// the applier. So a long read uses one of two strategies:
//
//   - It pins the collections and strings of its keys, which is quick, and reads them without the
//     lock.
//   - If it visits many keys, it works in steps and releases the lock between them. Its data must
//     not change in the meantime, so the view is fixed at the newest published revision, which has
//     every acknowledged write. Deadlines are part of the versions. Keys that were attached to a
//     shared lease count as existing.

// pauseEvery is how many keys a long read visits between pauses, which takes well under a
// millisecond.
const pauseEvery = 1000

// withFixedRevision returns a copy of the view at a fixed revision. It returns false if that
// revision is already compacted.
func (v *View) withFixedRevision() (View, bool) {
	v.pinSet() // created now, so that both views share it
	p := *v
	if !v.historical && !v.fixedRevision {
		mv, err := v.space.Store.At(v.space.Store.Revision())
		if err != nil {
			return p, false
		}
		p.storeView = mv
		p.keyspace = mv.Keyspace(v.db)
		p.fixedRevision = true
	}
	return p, true
}

// FixRevision fixes a view that may pause at the newest published revision, so that several reads
// see the same state. It returns false if that revision is already compacted.
func (v *View) FixRevision() bool {
	p, ok := v.withFixedRevision()
	if ok {
		*v = p
	}
	return ok
}

// YieldLock briefly releases the lock between two reads of a view with a fixed revision.
func (v *View) YieldLock() {
	v.space.Store.RUnlock()
	v.space.Store.RLock()
}

// IsCompacted reports whether the view's fixed revision was compacted during a pause. Later results
// of the view are then wrong.
func (v *View) IsCompacted() bool { return v.storeView.Err() != nil }

// MayBeOutdated reports whether a key may have changed since the view's fixed revision.
func (v *View) MayBeOutdated(db uint32, key []byte) bool {
	now, rev := v.space.Store.View(), v.Revision()
	if rev == now.Revision() {
		return false
	}
	last, _, _ := now.Last(now.Keyspace(db), key) // includes a deletion, but not changes of elements
	if it, exists := now.Lookup(now.Keyspace(db), key); exists {
		last.Main = max(last.Main, it.ModRev.Main)
	}
	return last.Main > rev || now.Rebound(db, rev) > 0 || v.IsCompacted()
}

// pinSet holds the collections and strings that a view has pinned, until Release.
type pinSet struct {
	pauseReadLock mvcc.ReadLockPause
	budget        *StepBudget // notified of pauses; may be nil
	collections   []mvcc.Collection
	pinnedStrings []*mvcc.PinnedValue
	diskSnapshot  *mvcc.Snapshot // has the cold strings; nil if there are none
}

func (v *View) pinSet() *pinSet {
	if v.pins == nil {
		v.pins = &pinSet{budget: v.stepMeter.budget}
		v.pins.begin(v.space.Store)
	}
	return v.pins
}

func (s *pinSet) begin(store *mvcc.Store) {
	pause := store.Pause()
	var relock func() // the same function for every pause
	resume := func() {
		s.budget.endPause()
		relock()
	}
	s.pauseReadLock = func() func() {
		relock = pause()
		s.budget.beginPause()
		return resume
	}
}

func (s *pinSet) release() {
	for _, c := range s.collections {
		c.Release()
	}
	for _, value := range s.pinnedStrings {
		value.Release()
	}
	if s.diskSnapshot != nil {
		s.diskSnapshot.Close()
	}
	s.collections = nil
	s.pinnedStrings = nil
	s.diskSnapshot = nil
}

// pause briefly releases the lock. Nothing that was read from the store before is valid afterwards,
// unless it is pinned.
func (v *View) pause() { v.Unlocked(func() {}) }

// Unlocked runs fn without the lock if the view may pause. fn may use the view's collections and
// texts, but must not look up keys.
func (v *View) Unlocked(fn func()) {
	if v.MayReleaseLock {
		defer v.pinSet().pauseReadLock()()
	}
	fn()
}

// UnlockedFor is Unlocked for work on n elements. It keeps the lock if n is small, because taking
// it again may cost more than the work.
func (v *View) UnlockedFor(n int, fn func()) {
	if n < pauseEvery {
		fn()
	} else {
		v.Unlocked(fn)
	}
}

// DefersLongReads reports whether the view leaves long reads to another goroutine.
func (v *View) DefersLongReads() bool { return !v.mayReadDisk || v.DeferLongScans }

// DeferRead sets NeedLong.
func (v *View) DeferRead() { v.unmetNeed |= NeedLong }

// TryQuick runs a read with DeferLongScans set. If the read is long, it discards the read's lookups
// and returns false.
func (v *View) TryQuick(read func()) bool {
	need, lookups := v.unmetNeed, v.lookups
	v.DeferLongScans = true
	read()
	v.DeferLongScans = false
	if v.unmetNeed&NeedLong == 0 {
		return true
	}
	v.unmetNeed, v.lookups = need, lookups
	return false
}

// AllowLongReads clears DeferLongScans and Need, so that a view that has set NeedLong can run the
// read again.
func (v *View) AllowLongReads() {
	v.DeferLongScans = false
	v.DeferDiskReads = false
	v.unmetNeed = 0
	v.lookups = LookupCounts{}
}

// openCollection returns the collection of an item that the view found. If the view may pause, it
// pins the collection, so that scans of it can release the lock. The collection is valid until
// Release.
func (v *View) openCollection(it mvcc.Item) mvcc.Collection {
	c, err := v.pinCollection(it)
	if err != nil {
		panic(&DiskError{Err: err})
	}
	return c
}

// pinCollection is like openCollection, but returns an error if the collection is too large, or if
// it is an old version whose revision was compacted while it was rebuilt.
func (v *View) pinCollection(it mvcc.Item) (c mvcc.Collection, err error) {
	switch {
	case v.pinnedKeys != nil:
		c = v.pinnedKeys.keysByName[string(it.Key)].elements
	case !v.MayReleaseLock:
		c, err = v.storeView.HistoricalCollection(it)
	default:
		h := v.pinSet()
		if c, err = v.storeView.Pin(it, h.pauseReadLock, h.collections...); err == nil {
			h.collections = append(h.collections, c)
		}
	}
	if err == nil {
		v.stepMeter.budget.grantCollection(&c)
	}
	return c, err
}

// ForEachKeyBatch calls fn with the keys. If there are many, it passes a few at a time and pauses
// in between. All calls see the same state. If that state is compacted, it starts again with the
// first key, and does not pause.
func (v *View) ForEachKeyBatch(keys [][]byte, fn func(first bool, group [][]byte)) {
	if v.DeferIfLong(len(keys)) {
		return
	}
	if len(keys) >= longMin && v.MayReleaseLock && v.batchesAtFixedRevision(keys, fn) {
		return
	}
	fn(true, keys)
}

// publishWaitsMax is how often a reader yields so that the applier can finish its batch.
const publishWaitsMax = 100_000

// awaitPublished pauses until the changes that the view sees are published, since other clients may
// have seen them too. It returns false if that takes too long.
func (v *View) awaitPublished() bool {
	store, seen := v.space.Store, v.storeView.Revision()
	for i := 0; i < publishWaitsMax && store.Revision() < seen; i++ {
		v.Unlocked(runtime.Gosched)
	}
	return store.Revision() >= seen
}

func (v *View) batchesAtFixedRevision(keys [][]byte, fn func(first bool, group [][]byte)) (done bool) {
	store, fixed := v.space.Store, v.historical || v.fixedRevision
	if v.awaitPublished() && v.FixRevision() {
		for at := 0; !v.IsCompacted(); v.pause() {
			fn(at == 0, keys[at:min(at+pauseEvery, len(keys))])
			if at += pauseEvery; at >= len(keys) {
				return true
			}
		}
	}
	if fixed {
		panic(&DiskError{Err: mvcc.ErrCompacted})
	}
	v.storeView = store.View()
	v.fixedRevision = false
	v.lookups = LookupCounts{}
	v.Select(v.db)
	return false
}

// UnlockedIfPinned runs fn without the lock if the view has pinned its collections and copied
// everything else. fn may use only the results of this view's reads.
func (v *View) UnlockedIfPinned(fn func()) {
	if v.pins != nil && len(v.pins.collections) > 0 {
		defer v.pins.pauseReadLock()()
	}
	fn()
}

// Release unpins what the view has read. The view must not be used afterwards.
func (v *View) Release() {
	if v.pins != nil {
		v.pins.release()
	}
}

// stableBytes returns b, or a copy of it if the view may pause, so that the result is valid across
// pauses.
func (v *View) stableBytes(b []byte) []byte {
	if b == nil || !v.MayReleaseLock {
		return b
	}
	v.replyAllowance.Charge(len(b))
	return append([]byte{}, b...)
}
