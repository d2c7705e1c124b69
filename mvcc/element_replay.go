package mvcc

import (
	"slices"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
)

// This file rebuilds collections at startup. The rows of elements may precede every surviving row
// of their key, if a RENAME wrote a newer one. They may also outlive the key's rows, since
// compaction empties collections in steps. So the first row that names a collection creates it, and
// a collection that no key refers to at the end is left to compaction.

// collectionsByID finds the collections seen during replay, by a hash of their ids. Elements
// written together are adjacent, so the next record often names the same collection as the previous
// one. There may be millions of collections, most of which are looked up only once, and a Go map
// would use more memory than the handles themselves.
type collectionsByID struct {
	slots  []uint64 // a hash in the high half and a handle in the low half; 0 is free. The number of slots is a power of two
	cells  []uint32 // the key that owns each slot's collection, as of the last record; 0 if unknown
	n      int
	id     Revision
	handle uint32
	at     uint64 // the slot of the collection seen last
}

const byIDMin = 1 << 10

func hashID(id Revision) uint64 {
	h := (id.Main ^ uint64(id.Sub)<<40) * 0x9e3779b97f4a7c15
	return h ^ h>>32
}

func (x *index) ensureCollection(seen *collectionsByID, t Type, id Revision) (uint32, *collection) {
	if seen.id != id || seen.handle == 0 {
		seen.id, seen.handle = id, x.lookupOrCreateCollection(seen, t, id)
	}
	return seen.handle, x.collection(seen.handle)
}

func (x *index) lookupOrCreateCollection(seen *collectionsByID, t Type, id Revision) uint32 {
	if 2*seen.n >= len(seen.slots) {
		seen.grow()
	}
	hash, mask := hashID(id), uint64(len(seen.slots)-1)
	at := hash & mask
	for ; seen.slots[at] != 0; at = (at + 1) & mask {
		if s := seen.slots[at]; uint32(s>>32) == uint32(hash) && x.collection(uint32(s)).id() == id {
			seen.at = at
			return uint32(s)
		}
	}
	handle := x.newCollection(t, id)
	seen.slots[at], seen.at = hash<<32|uint64(handle), at
	seen.n++
	return handle
}

// grow needs only the hashes in the slots, since the number of slots always fits in 32 bits.
func (seen *collectionsByID) grow() {
	old, cells := seen.slots, seen.cells
	seen.slots = make([]uint64, max(byIDMin, 2*len(old)))
	seen.cells = make([]uint32, len(seen.slots))
	mask := uint64(len(seen.slots) - 1)
	for i, s := range old {
		if s == 0 {
			continue
		}
		at := s >> 32 & mask
		for seen.slots[at] != 0 {
			at = (at + 1) & mask
		}
		seen.slots[at], seen.cells[at] = s, cells[i]
	}
}

// forgetOthers empties a large table, except for the collection seen last. It is for records that
// never return to an earlier collection.
func (seen *collectionsByID) forgetOthers() {
	if seen.n < byIDMin {
		return
	}
	slot, cell := seen.slots[seen.at], seen.cells[seen.at]
	clear(seen.slots)
	seen.at = hashID(seen.id) & uint64(len(seen.slots)-1)
	seen.slots[seen.at], seen.cells[seen.at], seen.n = slot, cell, 1
}

// elementRun collects elements of one collection that were put one after the other. The trees take
// a whole run at once, which costs a fraction of single inserts. Lists and streams have no runs,
// since they grow at the end, where inserts are cheap.
type elementRun struct {
	handle    uint32
	cell      uint32 // the key that owns it
	bulk      ranked.Bulk
	changes   []uint64
	old       []runOld
	secondary ranked.Bulk // for the secondary tree

	noHistory bool // new elements get no old versions, as if compaction had passed them: see FillStaged
}

// runOld describes what an element of a run replaces.
type runOld struct {
	at          Revision // zero if it replaces nothing
	size        int      // bytes of name and value
	before      int      // the number of the element of the run that this one replaces, plus one; 0 if none
	replaced    bool     // another element of the run replaces this one
	inSecondary bool     // before the run, the secondary tree had this element, at major
	major       uint64
	deadline    bool // before the run, this element had a deadline
}

// accepts reports whether a record belongs to a run.
func (run *elementRun) accepts(r *record) bool {
	return r.kind == kindElement && layout(r.attr.Type) == ranked.Hashed
}

// addToRun adds an element to the run of its collection. The element's strings must stay valid
// until replayRun.
func (s *Store) addToRun(p *replayer, r *record) error {
	handle, k := s.ensureCollection(&p.collections, r.attr.Type, r.collection)
	run := &p.run
	if handle != run.handle {
		s.replayRun(run)
		run.handle = handle
	}
	run.cell = p.collections.cells[p.collections.at]
	last := k.changes
	if n := len(run.changes); n > 0 {
		last = run.changes[n-1]
	}
	if Type(k.typ) != r.attr.Type || r.changes <= last {
		return errRecord
	}
	e := &r.element
	e.Major = s.hash.name(e.Name)
	if !p.loadValues {
		s.leaveCold(handle, e)
	}
	run.bulk.Add(e)
	run.changes = append(run.changes, r.changes)
	return nil
}

// replayRun does for each element of a run what replayElement does for one.
func (x *index) replayRun(run *elementRun) {
	n := run.bulk.Len()
	if n == 0 {
		return
	}
	k := x.collection(run.handle)
	run.old = slices.Grow(run.old[:0], n)[:n]
	clear(run.old)
	x.forest.PutAll(&k.root, &run.bulk, func(i, by int, old *Element) {
		o := &run.old[i]
		if by >= 0 {
			run.old[by].replaced, o.before = true, by+1
		} else {
			o.major, o.inSecondary = k.secondaryMajor(old)
			o.deadline = old.Deadline != 0
		}
		x.countColdElement(run.handle, old, -1)
		o.at, o.size = Revision{old.Main, old.Sub}, len(old.Name)+old.Len()
	})
	for i := range n {
		e, o := run.bulk.Entry(i), &run.old[i]
		rev := Revision{e.Main, e.Sub}
		k.changes = run.changes[i]
		if o.before > 0 {
			before := &run.old[o.before-1]
			o.inSecondary, o.major, o.deadline = before.inSecondary, before.major, before.deadline
		}
		if !o.at.IsZero() || rev.Main > x.compacted && !run.noHistory {
			x.supersedeElementAt(run.handle, k, o.at, o.size, rev, false)
			x.oldElement(k.history).cell = run.cell
		} else {
			x.advanceBase(k, rev, false)
		}
		if run.noHistory && o.at.IsZero() {
			k.history = 0
		}
		k.modMain, k.modSub = rev.Main, rev.Sub
		if !o.replaced {
			x.replaySecondary(run, k, e, o)
		}
	}
	x.forest.PutAll(&k.secondary, &run.secondary, nil)
	run.secondary.Reset()
	run.bulk.Reset()
	run.changes = run.changes[:0]
}

// advanceBase records that a collection's newest change, at rev, has no old version.
func (x *index) advanceBase(k *collection, rev Revision, deletes bool) {
	if row := k.rebase(rev, k.changes, deletes); !row.IsZero() {
		x.stale = append(x.stale, row)
	}
}

// replaySecondary updates the secondary tree for an element that stays. Insertions are collected in
// the run.
func (x *index) replaySecondary(run *elementRun, k *collection, e *Element, o *runOld) {
	if o.deadline {
		k.volatile--
	}
	if e.Deadline != 0 {
		k.volatile++
	}
	major, stands := k.secondaryMajor(e)
	if o.inSecondary && stands && o.major == major {
		return
	}
	if o.inSecondary {
		x.forest.Delete(&k.secondary, o.major, e.Name)
	}
	if stands {
		run.secondary.Add(&Element{Major: major, Name: e.Name})
	}
}

// leaveCold leaves the value of an element on disk.
func (x *index) leaveCold(handle uint32, e *Element) {
	if len(e.Value) >= ranked.ColdMin {
		e.Value, e.Cold = nil, len(e.Value)
		x.collection(handle).flags |= collCold
		x.countColdElement(handle, e, 1)
	}
}

func (x *index) replayElement(p *replayer, r *record, rev Revision) error {
	handle, k := x.ensureCollection(&p.collections, r.attr.Type, r.collection)
	if Type(k.typ) != r.attr.Type || r.changes <= k.changes {
		return errRecord
	}
	e := &r.element
	if !r.attr.Type.IsPositional() {
		e.Major = x.hash.name(e.Name)
	}
	root := &k.root
	if r.isStreamMeta() {
		root = &k.secondary
	}
	old, had := x.forest.Find(*root, e.Major, e.Name)
	deletes := !r.putsElement()
	k.changes = r.changes
	switch {
	case had:
		old.Name, old.Value = e.Name, append([]byte(nil), old.Value...)
		x.supersedeElement(handle, k, &old, rev, deletes)
	case rev.Main > x.compacted:
		x.supersedeElement(handle, k, nil, rev, deletes)
	default:
		x.advanceBase(k, rev, deletes)
	}
	if k.history != 0 {
		x.oldElement(k.history).cell = p.collections.cells[p.collections.at]
	}
	k.modMain, k.modSub = rev.Main, rev.Sub
	switch {
	case r.isStreamMeta() && !deletes:
		x.forest.Put(root, e)
	case r.isStreamMeta() && had:
		x.forest.Delete(root, e.Major, e.Name)
	case r.isStreamMeta():
	case !deletes:
		if !p.loadValues {
			x.leaveCold(handle, e)
		}
		if had {
			k.countVolatile(&old, e)
		} else {
			k.countVolatile(nil, e)
		}
		x.putElement(k, e, &old, had)
	case had:
		k.countVolatile(&old, nil)
		x.dropElement(k, &old)
	}
	return nil
}

// dropOrphans marks collections without a key as unreachable.
func (x *index) dropOrphans() {
	for ref := x.colls.Next(0); ref != 0; ref = x.colls.Next(ref) {
		if k := x.collection(uint32(ref)); k.flags&(collUsed|collBound) == collUsed {
			x.markUnreachable(uint32(ref))
		}
	}
}
