package mvcc

import (
	"slices"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
)

// How a start finds collections again. Rows of elements may come before every surviving row of their key, if a RENAME wrote a newer one. They
// may also outlive the key's rows, since compaction empties collections in steps. So the first row that names a collection makes it, and a
// collection that no key has named by the end is handed to compaction.

// byID finds the collections met during replay, by a hash of their ids. Elements written together follow each other, so the next record
// often names the same collection as the last one. There may be millions of collections, most of which are looked up only once, and a Go
// map would take more memory than the handles themselves.
type byID struct {
	slots  []uint64 // a hash above a handle; 0 is free. The number of slots is a power of two
	cells  []uint32 // the key that has the collection of each slot, as of the last record; 0 if none is known
	n      int
	id     Revision
	handle uint32
	at     uint64 // the slot of the last one met
}

const byIDMin = 1 << 10

func hashID(id Revision) uint64 {
	h := (id.Main ^ uint64(id.Sub)<<40) * 0x9e3779b97f4a7c15
	return h ^ h>>32
}

func (x *index) meetCollection(met *byID, t Type, id Revision) (uint32, *collection) {
	if met.id != id || met.handle == 0 {
		met.id, met.handle = id, x.meetAnother(met, t, id)
	}
	return met.handle, x.collection(met.handle)
}

func (x *index) meetAnother(met *byID, t Type, id Revision) uint32 {
	if 2*met.n >= len(met.slots) {
		met.grow()
	}
	hash, mask := hashID(id), uint64(len(met.slots)-1)
	at := hash & mask
	for ; met.slots[at] != 0; at = (at + 1) & mask {
		if s := met.slots[at]; uint32(s>>32) == uint32(hash) && x.collection(uint32(s)).id() == id {
			met.at = at
			return uint32(s)
		}
	}
	handle := x.newCollection(t, id)
	met.slots[at], met.at = hash<<32|uint64(handle), at
	met.n++
	return handle
}

// grow needs only the hashes in the slots: there are never more slots than 32 bits can name.
func (met *byID) grow() {
	old, cells := met.slots, met.cells
	met.slots = make([]uint64, max(byIDMin, 2*len(old)))
	met.cells = make([]uint32, len(met.slots))
	mask := uint64(len(met.slots) - 1)
	for i, s := range old {
		if s == 0 {
			continue
		}
		at := s >> 32 & mask
		for met.slots[at] != 0 {
			at = (at + 1) & mask
		}
		met.slots[at], met.cells[at] = s, cells[i]
	}
}

// forgetOthers empties a large table except for the collection met last. It is for records that never return to an earlier collection.
func (met *byID) forgetOthers() {
	if met.n < byIDMin {
		return
	}
	slot, cell := met.slots[met.at], met.cells[met.at]
	clear(met.slots)
	met.at = hashID(met.id) & uint64(len(met.slots)-1)
	met.slots[met.at], met.cells[met.at], met.n = slot, cell, 1
}

// elementRun collects elements of one collection that were put one after the other. The trees take a whole run at once, which costs a fraction
// of single inserts. Lists and streams have no runs, since they grow at the end, where inserts are cheap.
type elementRun struct {
	handle  uint32
	cell    uint32 // the key that has it
	bulk    ranked.Bulk
	changes []uint64
	old     []runOld
	second  ranked.Bulk // for the tree beside the root

	pastless bool // new elements get no pasts, as if compaction had passed them: see FillDraft
}

// runOld describes what an element of a run replaces.
type runOld struct {
	at       Revision // zero if it replaces nothing
	size     int      // bytes of name and value
	before   int      // the number of the element of the run that this one replaces, plus one; 0 if none
	replaced bool     // another element of the run replaces this one
	stood    bool     // before the run, the tree beside the root had an element of this place, at major
	major    uint64
	deadline bool // before the run, an element in this place had a deadline
}

// gathers reports whether a record belongs to a run.
func (run *elementRun) gathers(r *record) bool {
	return r.kind == kindElement && layout(r.attr.Type) == ranked.Hashed
}

// gather adds an element to the run of its collection. The element's strings must stay valid until replayRun.
func (s *Store) gather(p *replayer, r *record) error {
	handle, k := s.meetCollection(&p.met, r.attr.Type, r.collection)
	run := &p.run
	if handle != run.handle {
		s.replayRun(run)
		run.handle = handle
	}
	run.cell = p.met.cells[p.met.at]
	last := k.changes
	if n := len(run.changes); n > 0 {
		last = run.changes[n-1]
	}
	if Type(k.typ) != r.attr.Type || r.changes <= last {
		return errRecord
	}
	e := &r.element
	e.Major = s.hash.name(e.Name)
	if !p.hot {
		k.leaveCold(e)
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
			o.major, o.stood = k.second(old)
			o.deadline = old.Deadline != 0
		}
		o.at, o.size = Revision{old.Main, old.Sub}, len(old.Name)+old.Len()
	})
	for i := range n {
		e, o := run.bulk.Entry(i), &run.old[i]
		rev := Revision{e.Main, e.Sub}
		k.changes = run.changes[i]
		if o.before > 0 {
			before := &run.old[o.before-1]
			o.stood, o.major, o.deadline = before.stood, before.major, before.deadline
		}
		if !o.at.IsZero() || rev.Main > x.compacted && !run.pastless {
			x.endVersion(run.handle, k, o.at, o.size, rev, false)
			x.elementPast(k.past).cell = run.cell
		} else {
			x.passed(k, rev, false)
		}
		if run.pastless && o.at.IsZero() {
			k.past = 0
		}
		k.modMain, k.modSub = rev.Main, rev.Sub
		if !o.replaced {
			x.replaySecond(run, k, e, o)
		}
	}
	x.forest.PutAll(&k.scores, &run.second, nil)
	run.second.Reset()
	run.bulk.Reset()
	run.changes = run.changes[:0]
}

// passed notes that the newest change of a collection, at rev, has no past.
func (x *index) passed(k *collection, rev Revision, deletes bool) {
	if row := k.rebase(rev, k.changes, deletes); !row.IsZero() {
		x.stale = append(x.stale, row)
	}
}

// replaySecond updates the tree beside the root for an element that stays. Elements to be put there are gathered.
func (x *index) replaySecond(run *elementRun, k *collection, e *Element, o *runOld) {
	if o.deadline {
		k.volatile--
	}
	if e.Deadline != 0 {
		k.volatile++
	}
	major, stands := k.second(e)
	if o.stood && stands && o.major == major {
		return
	}
	if o.stood {
		x.forest.Delete(&k.scores, o.major, e.Name)
	}
	if stands {
		run.second.Add(&Element{Major: major, Name: e.Name})
	}
}

// leaveCold leaves the value of an element on disk.
func (k *collection) leaveCold(e *Element) {
	if len(e.Value) >= ranked.ColdMin {
		e.Value, e.Cold = nil, len(e.Value)
		k.flags |= collCold
	}
}

func (x *index) replayElement(p *replayer, r *record, rev Revision) error {
	handle, k := x.meetCollection(&p.met, r.attr.Type, r.collection)
	if Type(k.typ) != r.attr.Type || r.changes <= k.changes {
		return errRecord
	}
	e := &r.element
	if r.attr.Type != List && r.attr.Type != Stream {
		e.Major = x.hash.name(e.Name)
	}
	root := &k.root
	if r.ofSide() {
		root = &k.scores
	}
	old, had := x.forest.Find(*root, e.Major, e.Name)
	deletes := !r.putsElement()
	k.changes = r.changes
	switch {
	case had:
		old.Name, old.Value = e.Name, append([]byte(nil), old.Value...)
		x.endElement(handle, k, &old, rev, deletes)
	case rev.Main > x.compacted:
		x.endElement(handle, k, nil, rev, deletes)
	default:
		x.passed(k, rev, deletes)
	}
	if k.past != 0 {
		x.elementPast(k.past).cell = p.met.cells[p.met.at]
	}
	k.modMain, k.modSub = rev.Main, rev.Sub
	switch {
	case r.ofSide() && !deletes:
		x.forest.Put(root, e)
	case r.ofSide() && had:
		x.forest.Delete(root, e.Major, e.Name)
	case r.ofSide():
	case !deletes:
		if !p.hot {
			k.leaveCold(e)
		}
		if had {
			k.count(&old, e)
		} else {
			k.count(nil, e)
		}
		x.putElement(k, e, &old, had)
	case had:
		k.count(&old, nil)
		x.dropElement(k, &old)
	}
	return nil
}

// dropUnnamed hands collections without a key to compaction.
func (x *index) dropUnnamed() {
	for ref := x.colls.Next(0); ref != 0; ref = x.colls.Next(ref) {
		if k := x.collection(uint32(ref)); k.flags&(collUsed|collBound) == collUsed {
			x.letGo(uint32(ref))
		}
	}
}
