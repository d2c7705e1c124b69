package mvcc

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
)

// A walk over a million elements takes longer than the applier can wait. So a reader with a long
// walk pins the collection: it gets a copy in O(1), which shares all unchanged parts with the
// original. The copy never changes, so it is read without the lock. Releasing it frees memory,
// which is a write, so the next transaction does that.
//
//	reader   Pin ── walk and encode, without the lock ── Release
//	applier        RPUSH   DEL   COMPACT-STEP ...                 next Tx frees

const (
	// A walk releases the lock once it has visited this many elements or bytes. Shorter walks keep
	// the lock, since reacquiring it may take longer than the walk.
	lockedWalkElementsMax = 1000
	lockedWalkBytesMax    = 64 << 10

	// Only one reader at a time may rebuild historical collections with at least largeRebuildMin
	// elements and changes. Each one uses as much memory as the live collection, and a writer waits
	// for all readers that are rebuilding one: 16 of them would delay it by about 16 CPU time
	// slices.
	largeRebuildMin = 10_000

	// rebuildBytesDefault limits the memory of a rebuilt historical collection, unless
	// Options.RebuildBytesMax is set.
	rebuildBytesDefault = 4 << 30

	// sweepPerTx is how many nodes of released trees a transaction frees. A node has about sixty
	// leaves.
	sweepPerTx = 4
)

// releasedTrees holds the trees of collections that their readers have released.
type releasedTrees struct {
	hasPending atomic.Bool
	mu         sync.Mutex // innermost of all locks
	roots      []ranked.Root
}

// Pin is Collection for long walks. The elements stay unchanged, and valid without any lock, until
// Release. A long walk continues during a pause, so its callback must use nothing of the store
// except pinned collections.
//
// Rebuilding a historical collection also takes a walk. Pin returns ErrCompacted if compaction
// passed the view meanwhile, and ErrRebuildTooLarge if the collection uses too much memory. pinned
// lists the collections that the caller has not released yet. Only one reader at a time may have
// large historical collections: others wait in Pin until it has released all of them.
func (v View) Pin(it Item, pause ReadLockPause, pinned ...Collection) (Collection, error) {
	w, err := v.pin(it, pause, false, pinned)
	return w.Base, err
}

func (v View) pin(it Item, pause ReadLockPause, mayMerge bool, pinned []Collection) (w PinnedWalk, err error) {
	s, c := v.store, &w.Base
	h := &collectionPin{pauseReadLock: pause}
	if v.needsLargeRebuild(it) && !slices.ContainsFunc(pinned, func(c Collection) bool { return c.pin.holdsRebuildLock }) {
		it.Key = bytes.Clone(it.Key)
		pause.during(s.largeRebuildMu.Lock)
		h.holdsRebuildLock = true
		defer func() {
			if err != nil {
				s.largeRebuildMu.Unlock()
			}
		}()
		if err := v.Err(); err != nil {
			return PinnedWalk{}, err
		}
	}
	k := s.collection(it.collectionHandle)
	if k.flags&collCold != 0 && !s.IsInMemory() {
		h.diskSnapshot = s.db.NewSnapshot()
	}
	if k.modRevMain > v.mainRev {
		rebuildsOnlyOld := mayMerge && s.elementTrees.Bytes(k.elementTree) > walkRebuildBytesMax
		if rebuildsOnlyOld {
			w.live, w.rev = ElementTree{s.elementTrees, s.elementTrees.Clone(k.elementTree), h}, v.mainRev
		}
		if *c, err = s.rebuildCollection(it, v.mainRev, pause, rebuildsOnlyOld); err != nil {
			s.releaseTrees(w.live.root)
			return PinnedWalk{}, cmp.Or(err, h.end())
		}
	} else {
		*c = s.open(s.elementTrees, k, s.elementTrees.Clone(k.elementTree), s.elementTrees.Clone(k.secondaryTree))
	}
	c.pin = h
	c.ByScore.pin = h
	c.StreamMeta.pin = h
	c.ByDeadline.pin = h
	return w, nil
}

// NeedsRebuild reports whether the item's collection has changed since the view's revision, so that
// opening it reads the disk.
func (v View) NeedsRebuild(it Item) bool {
	return v.store.collection(it.collectionHandle).modRevMain > v.mainRev
}

// needsLargeRebuild reports whether the view needs a historical collection with many elements or
// changes.
func (v View) needsLargeRebuild(it Item) bool {
	k := v.store.collection(it.collectionHandle)
	if k.modRevMain <= v.mainRev {
		return false
	}
	_, seq := v.store.changeAt(k, v.mainRev)
	return k.flags&collTrimmed != 0 || v.store.elementTrees.Len(k.elementTree)+int(v.store.changeCount(k)-seq) >= largeRebuildMin
}

// ReadLockPause releases the caller's read lock until resume is called. Pauses may nest, and then
// the inner ones do nothing.
//
// It does not take the work as a function, because the callback of every walk would then have to
// live on the heap.
type ReadLockPause func() (resume func())

func (p ReadLockPause) during(work func()) {
	defer p()()
	work()
}

// Pause returns a ReadLockPause for one reader that holds RLock.
func (s *Store) Pause() ReadLockPause {
	depth := 0
	resume := func() {
		depth--
		if depth == 0 {
			s.RLock()
		}
	}
	return func() func() {
		depth++
		if depth == 1 {
			s.RUnlock()
		}
		return resume
	}
}

// collectionPin is the state that the trees of a pinned collection share.
type collectionPin struct {
	pauseReadLock    ReadLockPause
	holdsRebuildLock bool        // it holds Store.largeRebuildMu
	diskSnapshot     rowSnapshot // preserves cold values, whose records compaction may free meanwhile; nil if there are none
}

func (p *collectionPin) end() error {
	if p.diskSnapshot == nil {
		return nil
	}
	return p.diskSnapshot.Close()
}

// Release unpins the collection. It needs no lock, but the store must be open.
func (c Collection) Release() {
	if c.pin == nil {
		return
	}
	if err := c.pin.end(); err != nil {
		panic(fmt.Sprintf("mvcc: end a snapshot: %v", err)) // this happens if the collection has already been released
	}
	if c.forest == c.store.elementTrees { // otherwise it has its own memory
		c.store.releaseTrees(c.root, c.ByScore.root, c.StreamMeta.root, c.ByDeadline.root)
	}
	if c.pin.holdsRebuildLock {
		c.store.largeRebuildMu.Unlock()
	}
}

func (s *Store) releaseTrees(roots ...ranked.Root) {
	s.releasedTrees.mu.Lock()
	s.releasedTrees.roots = append(s.releasedTrees.roots, roots...)
	s.releasedTrees.mu.Unlock()
	s.releasedTrees.hasPending.Store(true)
}

// sweep frees part of the trees that readers have released.
func (s *Store) sweep() {
	if s.releasedTrees.hasPending.Load() {
		s.releasedTrees.hasPending.Store(false) // before reading the list, so that a reader that appends later sets it again
		s.releasedTrees.mu.Lock()
		for i := range s.releasedTrees.roots {
			s.elementTrees.Discard(&s.releasedTrees.roots[i])
		}
		s.releasedTrees.roots = s.releasedTrees.roots[:0]
		s.releasedTrees.mu.Unlock()
	}
	s.elementTrees.Sweep(sweepPerTx)
	s.pinnedValues.sweep(s.valueArena)
}

// walkPinned is Ascend for a step of 1, and Descend for -1.
func (t ElementTree) walkPinned(rank, step int, fn func(*Element) bool) {
	n := 0
	size := 0
	long := false
	t.walk(rank, step, func(e *Element) bool {
		size += len(e.Name) + e.Len()
		if long = n == lockedWalkElementsMax || size > lockedWalkBytesMax; long {
			return false
		}
		n++
		return fn(e)
	})
	if long {
		t.pin.pauseReadLock.during(func() { t.walk(rank+n*step, step, fn) })
	}
}

func (t ElementTree) walk(rank, step int, fn func(*Element) bool) {
	if step > 0 {
		t.forest.Ascend(t.root, rank, fn)
	} else {
		t.forest.Descend(t.root, rank, fn)
	}
}

// rebuildCollection makes the collection as of the end of main, in memory of its own. With onlyOld,
// it leaves out the elements that are still live: see PinnedWalk.
func (s *Store) rebuildCollection(it Item, main uint64, pause ReadLockPause, onlyOld bool) (Collection, error) {
	r := collectionRebuild{store: s, item: it, targetRev: main, pauseReadLock: pause, index: &keyIndex{
		indexMemory: indexMemory{elementTrees: newPrivateForest()},
	}}
	k := s.collection(it.collectionHandle)
	live := ElementTree{forest: s.elementTrees, root: k.elementTree}
	if pause != nil {
		r.item.Key = bytes.Clone(it.Key)
		live = ElementTree{s.elementTrees, s.elementTrees.Clone(k.elementTree), &collectionPin{pauseReadLock: pause}}
		defer s.releaseTrees(live.root)
	}
	r.result = collectionHeader{
		keyType: k.keyType, elementTree: ranked.Make(layout(it.Type)), secondaryTree: ranked.Make(secondaryLayout(it.Type)),
	}
	id, newestOld := s.collectionID(k), s.newestOldElement(k)
	var meta ElementTree
	if it.Type.HasMeta() {
		meta = ElementTree{forest: s.elementTrees, root: k.secondaryTree}
		if pause != nil {
			meta = ElementTree{s.elementTrees, s.elementTrees.Clone(k.secondaryTree), live.pin}
			defer s.releaseTrees(meta.root)
		}
	}
	if !onlyOld {
		r.addUnchanged(live)
	}
	if meta.forest != nil {
		meta.Ascend(0, func(e *Element) bool {
			if e.RevMain <= main {
				r.put(e, true)
			}
			return !r.tooLarge()
		})
	}
	if r.tooLarge() {
		return Collection{}, ErrRebuildTooLarge
	}
	if err := r.addOldVersions(newestOld); err != nil {
		return Collection{}, err
	}
	c := s.open(r.index.elementTrees, &r.result, r.result.elementTree, r.result.secondaryTree)
	c.ID = id
	return c, nil
}

// collectionRebuild is a historical collection under construction.
type collectionRebuild struct {
	store         *Store
	item          Item
	targetRev     uint64
	pauseReadLock ReadLockPause
	index         *keyIndex
	result        collectionHeader
}

func (r *collectionRebuild) put(e *Element, meta bool) {
	if meta {
		r.index.elementTrees.Put(&r.result.secondaryTree, e)
		return
	}
	r.index.putElement(&r.result, e, nil, false)
}

func (r *collectionRebuild) addUnchanged(live ElementTree) {
	live.Ascend(0, func(e *Element) bool {
		if e.RevMain <= r.targetRev {
			if e.OrderKey == 0 && !r.item.Type.IsPositional() { // see Collection.NameHash
				e.OrderKey = r.store.keyHasher.name(e.Name)
			}
			r.put(e, false)
		}
		return !r.tooLarge()
	})
}

// tooLarge reports whether the collection exceeds its memory limit.
func (r *collectionRebuild) tooLarge() bool {
	f := r.index.elementTrees
	return f.Bytes(r.result.elementTree)+f.Bytes(r.result.secondaryTree) > cmp.Or(r.store.o.RebuildBytesMax, rebuildBytesDefault)
}

// addOldVersions adds the elements that were live at r.targetRev and no longer are, starting at the
// newest old version.
func (r *collectionRebuild) addOldVersions(ref uint32) error {
	s, n := r.store, 0
	for ref != 0 {
		if r.targetRev < s.compactedRev {
			return ErrCompacted // the old version may have been freed
		}
		p := s.oldElement(ref)
		if p.toRevMain <= r.targetRev {
			break
		}
		if p.flags&oldIsTrim != 0 {
			if err := r.addTrimmed(ref); err != nil {
				return err
			}
		} else if p.flags&oldAbsent == 0 && p.fromRevMain <= r.targetRev {
			r.put(s.readElementRecord(r.item.Key, &p.oldVersion))
			if r.tooLarge() {
				return ErrRebuildTooLarge
			}
		}
		n++
		if n%lockedWalkElementsMax == 0 && r.pauseReadLock != nil {
			r.pauseReadLock.during(func() {})
			if r.targetRev < s.compactedRev {
				return ErrCompacted
			}
		}
		ref = s.older(s.collection(p.ownerKeyCell), p) // after the pause: p is above the view and stays, but older versions may be freed
	}
	return nil
}
