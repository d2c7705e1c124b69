package keyspace

import "github.com/redoubt-db/redoubt/mvcc"

// A long read holds the store's read lock, and while the applier waits for the lock, other readers have to wait as well. So a long read works
// in steps and releases the lock between them. Its data must not change meanwhile, so it is pinned to the newest published revision, which has
// everything that was acknowledged. Deadlines are part of the versions. Keys that were attached to a shared lease count as existing.

// pauseEvery is how many keys a long read passes between pauses, which takes well under a millisecond.
const pauseEvery = 1000

// pin returns the view at a fixed revision. It returns false if compaction has passed that already.
func (v *View) pin() (View, bool) {
	p := *v
	if !v.past && !v.pinned {
		mv, err := v.space.Store.At(v.space.Store.Revision())
		if err != nil {
			return p, false
		}
		p.mv, p.ks, p.pinned = mv, mv.Keyspace(v.db), true
	}
	return p, true
}

// Pin fixes a view that pauses at the newest published revision, so that several reads see the same state. It returns false if compaction
// has passed that revision already.
func (v *View) Pin() bool {
	p, ok := v.pin()
	if ok {
		*v = p
	}
	return ok
}

// Rest releases the lock for a moment between two reads of a pinned view.
func (v *View) Rest() {
	v.space.Store.RUnlock()
	v.space.Store.RLock()
}

// Passed reports whether compaction has passed a pinned view during a pause. Then later results of the view are wrong.
func (v *View) Passed() bool { return v.mv.Err() != nil }

// pause releases the lock for a moment. Nothing that was read from the store before is valid afterwards.
func (v *View) pause() { v.pauseFor(nil) }

// pauseFor is pause, and runs meanwhile without the lock.
func (v *View) pauseFor(meanwhile func()) {
	if v.Pauses {
		v.space.Store.RUnlock()
		defer v.space.Store.RLock()
	}
	if meanwhile != nil {
		meanwhile()
	}
}

// open returns the collection of an item that the view found. If the view pauses, it holds the collection, so that walks over it can release
// the lock. The collection is valid until Release.
func (v *View) open(it mvcc.Item) mvcc.Collection {
	c, err := v.hold(it)
	if err != nil {
		panic(&DiskError{err})
	}
	return c
}

// hold is open with an error: the collection is too large, or it was of the past and compaction passed the view while it was made.
func (v *View) hold(it mvcc.Item) (c mvcc.Collection, err error) {
	if !v.Pauses {
		c, err = v.mv.PastCollection(it)
	} else if c, err = v.mv.Hold(it, v.pauseFor, v.held...); err == nil {
		v.held = append(v.held, c)
	}
	if err == nil {
		v.work.budget.use(&c)
	}
	return c, err
}

// Turn pauses every few elements. It is for callers that read single elements of an open collection.
func (v *View) Turn(i int) {
	if i%pauseEvery == pauseEvery-1 {
		v.pause()
	}
}

// Apart runs fn without the lock if possible. fn may only use results of this view's reads. It runs without the lock if the view holds the
// collections and copied everything else.
func (v *View) Apart(fn func()) {
	if len(v.held) == 0 {
		fn()
		return
	}
	v.space.Store.RUnlock()
	defer v.space.Store.RLock()
	fn()
}

// Release releases what a pausing view has read. The view must not be used afterwards.
func (v *View) Release() {
	for _, c := range v.held {
		c.Release()
	}
	v.held = nil
}

// stay returns b, or a copy of it that is valid across pauses.
func (v *View) stay(b []byte) []byte {
	if b == nil || !v.Pauses {
		return b
	}
	v.allowance.Take(len(b))
	return append([]byte{}, b...)
}
