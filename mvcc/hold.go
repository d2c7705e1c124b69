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

// A walk over a million elements takes longer than the applier may wait. So a reader with a long walk holds the collection: it gets a copy in
// O(1), which shares all unchanged parts with the original. The copy never changes, so it is read without the lock. To release it frees
// memory, which is a write, so the next transaction does that.
//
//	reader   Hold ── walk and encode, without the lock ── Release
//	applier        RPUSH   DEL   COMPACT-STEP ...                  next Tx frees

const (
	// A walk releases the lock when it has passed holdStep elements or holdBytes. Shorter walks keep it, since to get it back may take longer
	// than they do.
	holdStep  = 1000
	holdBytes = 64 << 10

	// Beyond oneRebuild elements and changes, only one reader at a time gets collections of the past. Each takes as much memory as the live
	// one, and a writer waits for all readers that are making one: 16 of them would delay it by about 16 slices of processor time.
	oneRebuild = 10_000

	// pastBytesDefault limits the memory of a collection of the past, unless Options.PastBytes says otherwise.
	pastBytesDefault = 4 << 30

	// sweepPerTx is how many nodes of released trees a transaction frees. A node has about sixty leaves.
	sweepPerTx = 4
)

// handedBack holds the trees of collections that their readers have released.
type handedBack struct {
	some  atomic.Bool
	mu    sync.Mutex // innermost of all locks
	roots []ranked.Root
}

// Hold is Collection for long walks. The elements stay unchanged, and valid without any lock, until Release. A long walk goes on in a
// pause, so the function that it calls must use nothing of the store but held collections.
//
// To make a collection of the past takes a walk as well. Hold returns ErrCompacted if compaction passed the view meanwhile, and
// ErrPastTooLarge if the collection takes too much memory. held are the collections that the caller has not released yet. Only one reader at a
// time has large collections of the past: others wait in Hold until it has released all of them.
func (v View) Hold(it Item, pause Pause, held ...Collection) (c Collection, err error) {
	s := v.s
	h := &hold{pause: pause}
	if v.rebuildsMuch(it) && !slices.ContainsFunc(held, func(c Collection) bool { return c.hold.alone }) {
		it.Key = bytes.Clone(it.Key)
		pause.during(s.rebuilding.Lock)
		h.alone = true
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
		c = s.open(s.forest, k, s.forest.Clone(k.root), s.forest.Clone(k.scores))
	}
	c.hold, c.Scores.hold, c.Side.hold, c.Due.hold = h, h, h, h
	return c, nil
}

// rebuildsMuch reports whether the view needs a collection of the past with many elements or changes.
func (v View) rebuildsMuch(it Item) bool {
	k := v.s.collection(it.coll)
	if k.modMain <= v.main {
		return false
	}
	_, seq := v.s.changeAt(k, v.main)
	return k.flags&collCut != 0 || v.s.forest.Len(k.root)+int(k.changes-seq) >= oneRebuild
}

// Pause releases the caller's read lock until resume is called. Pauses may nest, and then the inner ones do nothing.
//
// It does not take the work as a function, because the callback of every walk would then have to live on the heap.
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

// hold is what the trees of a held collection share.
type hold struct {
	pause Pause
	alone bool             // it holds Store.rebuilding
	rows  *pebble.Snapshot // has the values that are on disk only, since compaction may free their records meanwhile; nil if there are none
}

func (h *hold) end() error {
	if h.rows == nil {
		return nil
	}
	return h.rows.Close()
}

// Release ends Hold. It needs no lock, but an open store.
func (c Collection) Release() {
	if c.hold == nil {
		return
	}
	if err := c.hold.end(); err != nil {
		panic(fmt.Sprintf("mvcc: end a snapshot: %v", err)) // which happens if the collection was released before
	}
	if c.f == c.s.forest { // otherwise its memory is its own
		c.s.handBack(c.root, c.Scores.root, c.Side.root, c.Due.root)
	}
	if c.hold.alone {
		c.s.rebuilding.Unlock()
	}
}

func (s *Store) handBack(roots ...ranked.Root) {
	s.handed.mu.Lock()
	s.handed.roots = append(s.handed.roots, roots...)
	s.handed.mu.Unlock()
	s.handed.some.Store(true)
}

// sweep frees part of the trees that readers have released.
func (s *Store) sweep() {
	if s.handed.some.Load() {
		s.handed.some.Store(false) // before the list is looked at: a reader that adds to it later sets it again
		s.handed.mu.Lock()
		for i := range s.handed.roots {
			s.forest.Discard(&s.handed.roots[i])
		}
		s.handed.roots = s.handed.roots[:0]
		s.handed.mu.Unlock()
	}
	s.forest.Sweep(sweepPerTx)
	s.heldValues.sweep(s.values)
}

// walkHeld is Ascend for a step of 1, and Descend for -1.
func (t Tree) walkHeld(rank, step int, fn func(*Element) bool) {
	n, size, long := 0, 0, false
	t.walk(rank, step, func(e *Element) bool {
		size += len(e.Name) + e.Len()
		if long = n == holdStep || size > holdBytes; long {
			return false
		}
		n++
		return fn(e)
	})
	if long {
		t.hold.pause.during(func() { t.walk(rank+n*step, step, fn) })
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
		live = Tree{s.forest, s.forest.Clone(k.root), &hold{pause: pause}}
		defer s.handBack(live.root)
	}
	r.then = *k
	r.then.root, r.then.scores, r.then.volatile = ranked.Make(layout(it.Type)), ranked.Make(secondLayout(it.Type)), 0
	past := k.past
	var side Tree
	if it.Type == Stream {
		side = Tree{f: s.forest, root: k.scores}
		if pause != nil {
			side = Tree{s.forest, s.forest.Clone(k.scores), live.hold}
			defer s.handBack(side.root)
		}
	}
	live.Ascend(0, func(e *Element) bool {
		if e.Main <= main {
			r.put(e, false)
		}
		return !r.tooLarge()
	})
	if side.f != nil {
		side.Ascend(0, func(e *Element) bool {
			if e.Main <= main {
				r.put(e, true)
			}
			return !r.tooLarge()
		})
	}
	if r.tooLarge() {
		return Collection{}, ErrPastTooLarge
	}
	if err := r.pasts(past); err != nil {
		return Collection{}, err
	}
	return s.open(r.x.forest, &r.then, r.then.root, r.then.scores), nil
}

// rebuild is a collection of the past while it is being made.
type rebuild struct {
	s     *Store
	it    Item
	main  uint64
	pause Pause
	x     *index
	then  collection
}

func (r *rebuild) put(e *Element, side bool) {
	if side {
		r.x.forest.Put(&r.then.scores, e)
		return
	}
	r.then.count(nil, e)
	r.x.putElement(&r.then, e, nil, false)
}

// tooLarge reports whether the collection exceeds its limit of memory.
func (r *rebuild) tooLarge() bool {
	f := r.x.forest
	return f.Bytes(r.then.root)+f.Bytes(r.then.scores) > cmp.Or(r.s.o.PastBytes, pastBytesDefault)
}

// pasts adds the elements that were live then and are not any more, from the newest past on.
func (r *rebuild) pasts(ref uint32) error {
	s, n := r.s, 0
	for ref != 0 {
		if r.main < s.compacted {
			return ErrCompacted // the past may be gone
		}
		p := s.elementPast(ref)
		if p.toMain <= r.main {
			break
		}
		if p.flags&pastCut != 0 {
			if err := r.addCut(ref); err != nil {
				return err
			}
		} else if p.flags&pastAbsent == 0 && p.fromMain <= r.main {
			r.put(s.pastElement(r.it.Key, p.from()))
			if r.tooLarge() {
				return ErrPastTooLarge
			}
		}
		if n++; n%holdStep == 0 && r.pause != nil {
			r.pause.during(func() {})
			if r.main < s.compacted {
				return ErrCompacted
			}
		}
		ref = s.collection(p.owner).older(p) // after the pause: p is above the view and stays, but older pasts may go
	}
	return nil
}
