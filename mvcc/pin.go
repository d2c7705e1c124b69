package mvcc

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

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
	pending atomic.Bool
	mu      sync.Mutex // innermost of all locks
	roots   []ranked.Root
}

// Pin is Collection for long walks. The elements stay unchanged, and valid without any lock, until
// Release. A long walk continues during a pause, so its callback must use nothing of the store
// except pinned collections.
//
// Rebuilding a historical collection also takes a walk. Pin returns ErrCompacted if compaction
// passed the view meanwhile, and ErrRebuildTooLarge if the collection uses too much memory. pinned
// lists the collections that the caller has not released yet. Only one reader at a time may have
// large historical collections: others wait in Pin until it has released all of them.
func (v View) Pin(it Item, pause Pause, pinned ...Collection) (c Collection, err error) {
	s := v.s
	h := &pin{pause: pause}
	if v.needsLargeRebuild(it) && !slices.ContainsFunc(pinned, func(c Collection) bool { return c.pin.holdsRebuildLock }) {
		it.Key = bytes.Clone(it.Key)
		pause.during(s.rebuilding.Lock)
		h.holdsRebuildLock = true
		defer func() {
			if err != nil {
				s.rebuilding.Unlock()
			}
		}()
		if err := v.Err(); err != nil {
			return Collection{}, err
		}
	}
	k := s.collection(it.coll)
	if k.flags&collCold != 0 {
		h.rows = s.db.NewSnapshot()
	}
	if k.modMain > v.main {
		if c, err = s.rebuildCollection(it, v.main, pause); err != nil {
			return Collection{}, cmp.Or(err, h.end())
		}
	} else {
		c = s.open(s.forest, k, s.forest.Clone(k.root), s.forest.Clone(k.secondary))
	}
	c.pin, c.Scores.pin, c.Meta.pin, c.Deadlines.pin = h, h, h, h
	return c, nil
}

// NeedsRebuild reports whether the item's collection has changed since the view's revision, so that
// opening it reads the disk.
func (v View) NeedsRebuild(it Item) bool { return v.s.collection(it.coll).modMain > v.main }

// needsLargeRebuild reports whether the view needs a historical collection with many elements or
// changes.
func (v View) needsLargeRebuild(it Item) bool {
	k := v.s.collection(it.coll)
	if k.modMain <= v.main {
		return false
	}
	_, seq := v.s.changeAt(k, v.main)
	return k.flags&collTrimmed != 0 || v.s.forest.Len(k.root)+int(k.changes-seq) >= largeRebuildMin
}

// Pause releases the caller's read lock until resume is called. Pauses may nest, and then the inner
// ones do nothing.
//
// It does not take the work as a function, because the callback of every walk would then have to
// live on the heap.
type Pause func() (resume func())

func (p Pause) during(work func()) {
	defer p()()
	work()
}

// Pause returns a Pause for one reader that holds RLock.
func (s *Store) Pause() Pause {
	depth := 0
	resume := func() {
		if depth--; depth == 0 {
			s.RLock()
		}
	}
	return func() func() {
		if depth++; depth == 1 {
			s.RUnlock()
		}
		return resume
	}
}

// pin is the state that the trees of a pinned collection share.
type pin struct {
	pause            Pause
	holdsRebuildLock bool             // it holds Store.rebuilding
	rows             *pebble.Snapshot // preserves cold values, whose records compaction may free meanwhile; nil if there are none
}

func (h *pin) end() error {
	if h.rows == nil {
		return nil
	}
	return h.rows.Close()
}

// Release unpins the collection. It needs no lock, but the store must be open.
func (c Collection) Release() {
	if c.pin == nil {
		return
	}
	if err := c.pin.end(); err != nil {
		panic(fmt.Sprintf("mvcc: end a snapshot: %v", err)) // this happens if the collection has already been released
	}
	if c.f == c.s.forest { // otherwise it has its own memory
		c.s.releaseTrees(c.root, c.Scores.root, c.Meta.root, c.Deadlines.root)
	}
	if c.pin.holdsRebuildLock {
		c.s.rebuilding.Unlock()
	}
}

func (s *Store) releaseTrees(roots ...ranked.Root) {
	s.released.mu.Lock()
	s.released.roots = append(s.released.roots, roots...)
	s.released.mu.Unlock()
	s.released.pending.Store(true)
}

// sweep frees part of the trees that readers have released.
func (s *Store) sweep() {
	if s.released.pending.Load() {
		s.released.pending.Store(false) // before reading the list, so that a reader that appends later sets it again
		s.released.mu.Lock()
		for i := range s.released.roots {
			s.forest.Discard(&s.released.roots[i])
		}
		s.released.roots = s.released.roots[:0]
		s.released.mu.Unlock()
	}
	s.forest.Sweep(sweepPerTx)
	s.pinnedValues.sweep(s.values)
}

// walkPinned is Ascend for a step of 1, and Descend for -1.
func (t Tree) walkPinned(rank, step int, fn func(*Element) bool) {
	n, size, long := 0, 0, false
	t.walk(rank, step, func(e *Element) bool {
		size += len(e.Name) + e.Len()
		if long = n == lockedWalkElementsMax || size > lockedWalkBytesMax; long {
			return false
		}
		n++
		return fn(e)
	})
	if long {
		t.pin.pause.during(func() { t.walk(rank+n*step, step, fn) })
	}
}

func (t Tree) walk(rank, step int, fn func(*Element) bool) {
	if step > 0 {
		t.f.Ascend(t.root, rank, fn)
	} else {
		t.f.Descend(t.root, rank, fn)
	}
}

// rebuildCollection makes the collection as of the end of main, in memory of its own.
func (s *Store) rebuildCollection(it Item, main uint64, pause Pause) (Collection, error) {
	r := rebuild{s: s, it: it, main: main, pause: pause, x: &index{heap: heap{forest: newPrivateForest()}}}
	k := s.collection(it.coll)
	live := Tree{f: s.forest, root: k.root}
	if pause != nil {
		r.it.Key = bytes.Clone(it.Key)
		live = Tree{s.forest, s.forest.Clone(k.root), &pin{pause: pause}}
		defer s.releaseTrees(live.root)
	}
	r.result = *k
	r.result.root, r.result.secondary, r.result.volatile = ranked.Make(layout(it.Type)), ranked.Make(secondaryLayout(it.Type)), 0
	newestOld := k.history
	var meta Tree
	if it.Type.HasMeta() {
		meta = Tree{f: s.forest, root: k.secondary}
		if pause != nil {
			meta = Tree{s.forest, s.forest.Clone(k.secondary), live.pin}
			defer s.releaseTrees(meta.root)
		}
	}
	live.Ascend(0, func(e *Element) bool {
		if e.Main <= main {
			r.put(e, false)
		}
		return !r.tooLarge()
	})
	if meta.f != nil {
		meta.Ascend(0, func(e *Element) bool {
			if e.Main <= main {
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
	return s.open(r.x.forest, &r.result, r.result.root, r.result.secondary), nil
}

// rebuild is a historical collection under construction.
type rebuild struct {
	s      *Store
	it     Item
	main   uint64
	pause  Pause
	x      *index
	result collection
}

func (r *rebuild) put(e *Element, meta bool) {
	if meta {
		r.x.forest.Put(&r.result.secondary, e)
		return
	}
	r.result.countVolatile(nil, e)
	r.x.putElement(&r.result, e, nil, false)
}

// tooLarge reports whether the collection exceeds its memory limit.
func (r *rebuild) tooLarge() bool {
	f := r.x.forest
	return f.Bytes(r.result.root)+f.Bytes(r.result.secondary) > cmp.Or(r.s.o.RebuildBytesMax, rebuildBytesDefault)
}

// addOldVersions adds the elements that were live at r.main and no longer are, starting at the
// newest old version.
func (r *rebuild) addOldVersions(ref uint32) error {
	s, n := r.s, 0
	for ref != 0 {
		if r.main < s.compacted {
			return ErrCompacted // the old version may have been freed
		}
		p := s.oldElement(ref)
		if p.toMain <= r.main {
			break
		}
		if p.flags&oldIsTrim != 0 {
			if err := r.addTrimmed(ref); err != nil {
				return err
			}
		} else if p.flags&oldAbsent == 0 && p.fromMain <= r.main {
			r.put(s.readElementRecord(r.it.Key, p.from()))
			if r.tooLarge() {
				return ErrRebuildTooLarge
			}
		}
		if n++; n%lockedWalkElementsMax == 0 && r.pause != nil {
			r.pause.during(func() {})
			if r.main < s.compacted {
				return ErrCompacted
			}
		}
		ref = s.collection(p.owner).older(p) // after the pause: p is above the view and stays, but older versions may be freed
	}
	return nil
}
