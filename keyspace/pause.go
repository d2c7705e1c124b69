package keyspace

import (
	"runtime"

	"github.com/redoubt-db/redoubt/mvcc"
)

// While a reader holds the store's lock, the applier waits for it, and all other readers wait for the applier. So a long read takes one of two
// ways:
//
//   - It holds the collections and strings of its keys, which takes a moment, and reads them without the lock.
//   - If it passes many keys, it works in steps and releases the lock between them. Its data must not change meanwhile, so it is pinned to the
//     newest published revision, which has everything that was acknowledged. Deadlines are part of the versions. Keys that were attached to a
//     shared lease count as existing.

// pauseEvery is how many keys a long read passes between pauses, which takes well under a millisecond.
const pauseEvery = 1000

// pin returns the view at a fixed revision. It returns false if compaction has passed that already.
func (v *View) pin() (View, bool) {
	v.holdings() // which both views share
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

// holdings are what a view that pauses has read, until Release.
type holdings struct {
	pause       mvcc.Pause
	budget      *Budget // notified of pauses; may be nil
	collections []mvcc.Collection
	values      []*mvcc.HeldValue
}

func (v *View) holdings() *holdings {
	if v.held == nil {
		v.held = &holdings{budget: v.work.budget}
		v.held.begin(v.space.Store)
	}
	return v.held
}

func (h *holdings) begin(store *mvcc.Store) {
	pause := store.Pause()
	var relock func() // the same function for every pause
	resume := func() {
		h.budget.endPause()
		relock()
	}
	h.pause = func() func() {
		relock = pause()
		h.budget.beginPause()
		return resume
	}
}

func (h *holdings) release() {
	for _, c := range h.collections {
		c.Release()
	}
	for _, value := range h.values {
		value.Release()
	}
	h.collections, h.values = nil, nil
}

// pause releases the lock for a moment. Nothing that was read from the store before is valid afterwards, unless it is held.
func (v *View) pause() { v.Unlocked(func() {}) }

// Unlocked runs fn without the lock if the view pauses. fn may use the view's collections and texts, but must not look keys up.
func (v *View) Unlocked(fn func()) {
	if v.Pauses {
		defer v.holdings().pause()()
	}
	fn()
}

// UnlockedFor is Unlocked for work on n elements. It keeps the lock for a few, since to get it back may take longer than they do.
func (v *View) UnlockedFor(n int, fn func()) {
	if n < pauseEvery {
		fn()
	} else {
		v.Unlocked(fn)
	}
}

// Hurried reports whether the view leaves long reads to another goroutine.
func (v *View) Hurried() bool { return !v.mayLoad || v.Quick }

// PutOff notes NeedLong.
func (v *View) PutOff() { v.need |= NeedLong }

// Quickly runs a read with Quick set. It returns false if the read is long, and then forgets its look-ups.
func (v *View) Quickly(read func()) bool {
	need, lookups := v.need, v.lookups
	v.Quick = true
	read()
	if v.Quick = false; v.need&NeedLong == 0 {
		return true
	}
	v.need, v.lookups = need, lookups
	return false
}

// TakeTime lets a Quick view that has noted NeedLong answer after all.
func (v *View) TakeTime() { v.Quick, v.need, v.lookups = false, 0, Lookups{} }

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
	switch {
	case v.kept != nil:
		c = v.kept.keys[string(it.Key)].elements
	case !v.Pauses:
		c, err = v.mv.PastCollection(it)
	default:
		h := v.holdings()
		if c, err = v.mv.Hold(it, h.pause, h.collections...); err == nil {
			h.collections = append(h.collections, c)
		}
	}
	if err == nil {
		v.work.budget.use(&c)
	}
	return c, err
}

// InGroups calls fn with the keys, a few at a time if they are many, and pauses in between. All calls see the same state. If compaction passes
// that state, it begins again with the first group, and does not pause.
func (v *View) InGroups(keys [][]byte, fn func(first bool, group [][]byte)) {
	if v.TooLong(len(keys)) {
		return
	}
	if len(keys) >= longMin && v.Pauses && v.pinnedGroups(keys, fn) {
		return
	}
	fn(true, keys)
}

// publishLooks is how often a reader lets the applier run in order to end its batch.
const publishLooks = 100_000

func (v *View) pinnedGroups(keys [][]byte, fn func(first bool, group [][]byte)) (done bool) {
	store, fixed, seen := v.space.Store, v.past || v.pinned, v.mv.Revision()
	for i := 0; i < publishLooks && store.Revision() < seen; i++ { // other clients may have seen what is not published yet
		v.Unlocked(runtime.Gosched)
	}
	if store.Revision() >= seen && v.Pin() {
		for at := 0; !v.Passed(); v.pause() {
			fn(at == 0, keys[at:min(at+pauseEvery, len(keys))])
			if at += pauseEvery; at >= len(keys) {
				return true
			}
		}
	}
	if fixed {
		panic(&DiskError{mvcc.ErrCompacted})
	}
	v.mv, v.pinned, v.lookups = store.View(), false, Lookups{}
	v.Select(v.db)
	return false
}

// Apart runs fn without the lock if possible. fn may only use results of this view's reads. It runs without the lock if the view holds the
// collections and copied everything else.
func (v *View) Apart(fn func()) {
	if v.held != nil && len(v.held.collections) > 0 {
		defer v.held.pause()()
	}
	fn()
}

// Release releases what a pausing view has read. The view must not be used afterwards.
func (v *View) Release() {
	if v.held != nil {
		v.held.release()
	}
}

// stay returns b, or a copy of it that is valid across pauses.
func (v *View) stay(b []byte) []byte {
	if b == nil || !v.Pauses {
		return b
	}
	v.allowance.Take(len(b))
	return append([]byte{}, b...)
}
