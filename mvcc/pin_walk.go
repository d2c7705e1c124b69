package mvcc

// Pin rebuilds a collection that has changed since the view's revision, which takes as much memory
// as the live collection. A busy queue has always changed by the time an export reaches it. But an
// export only visits the elements in order, so it merges two trees instead:
//
//	live collection    a@3       c@9  d@4  e@8      the view is at 5, so c and e are skipped
//	old versions            b@2  c@1                only these are rebuilt
//	walk               a@3  b@2  c@1  d@4

// walkRebuildBytesMax is the memory of the largest collection that PinWalk rebuilds in full.
const walkRebuildBytesMax = 256 << 10

// PinnedWalk is a pinned collection that can only be read from its first element to its last.
type PinnedWalk struct {
	// Base has all elements if IsComplete, and otherwise only the old versions. It always has all
	// metadata of a stream, and can load the cold value of any element.
	Base Collection

	live ElementTree // the zero value if Base is complete
	rev  uint64
}

// PinWalk is like Pin, but its memory grows only with the changes since the view's revision.
func (v View) PinWalk(it Item, pause ReadLockPause) (PinnedWalk, error) {
	return v.pin(it, pause, true, nil)
}

// IsComplete reports whether Base has all elements.
func (w *PinnedWalk) IsComplete() bool { return w.live.forest == nil }

// Elements yields the elements in the order of Collection.Ascend, and under its rules.
func (w *PinnedWalk) Elements(yield func(*Element) bool) {
	nextOld, wantsMore := 0, true
	if !w.IsComplete() {
		w.live.Ascend(0, func(e *Element) bool {
			if e.RevMain > w.rev {
				return true
			}
			oldBefore, hasOld := w.Base.Rank(e.OrderKey, e.Name)
			if hasOld { // it wins, as in a full rebuild
				return true
			}
			for ; wantsMore && nextOld < oldBefore; nextOld++ {
				old, _ := w.Base.At(nextOld)
				wantsMore = yield(&old)
			}
			wantsMore = wantsMore && yield(e)
			return wantsMore
		})
	}
	if wantsMore {
		w.Base.Ascend(nextOld, yield)
	}
}

// Release unpins the collection, as Collection.Release does.
func (w *PinnedWalk) Release() {
	if !w.IsComplete() {
		w.Base.store.releaseTrees(w.live.root)
	}
	w.Base.Release()
}
