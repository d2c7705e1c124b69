package mvcc

import (
	"fmt"
)

// undo says how to take back one change of the index. Changes are taken back newest first, so each finds the index as it was right after that
// change.
type undo struct {
	kind    uint8
	freeOld bool // Commit frees the value of old
	freeNew bool // a rollback frees the cell's present value
	ref     uint32
	dropped Keyspace // undoBind
	old     cell     // undoVersion: as the cell was; its key's first bytes ride along unchanged
	element int      // undoElement: where in Tx.elements; undoPatch: in Tx.patched; undoCut: in Tx.cuts
}

const (
	undoCreate  = iota + 1 // the cell was made
	undoVersion            // the cell got another version; its old one is its newest past
	undoBind               // ref is a database that got another keyspace
	undoMake               // ref is a collection that was made
	undoElement            // ref is a collection of which an element changed: see elementUndo
	undoPatch              // the cell's value was changed where it is: see patchUndo
	undoCut                // ref is a collection that elements were cut off: see cutUndo
)

// keptMax is how many changes a transaction may have had for its slices to be used again. A change takes a hundred bytes of rows, and one
// request with a million changes must not hold that room for ever.
const keptMax = 16 << 10

func (tx *Tx) reset() {
	if cap(tx.changes) > keptMax || cap(tx.rows) > keptMax || max(cap(tx.buf), cap(tx.kept)) > keptMax*100 {
		tx.changes, tx.undo, tx.rows, tx.buf, tx.elements, tx.kept = nil, nil, nil, nil, nil, nil
	}
	tx.elements, tx.kept, tx.sought.handle = tx.elements[:0], tx.kept[:0], 0
	clear(tx.patched)
	clear(tx.keptRows)
	tx.keptRows = tx.keptRows[:0]
	tx.patched = tx.patched[:0]
	tx.allowance, tx.unlisted = nil, 0
	tx.changes, tx.undo = tx.changes[:0], tx.undo[:0]
	tx.rows, tx.buf = tx.rows[:0], append(tx.buf[:0], make([]byte, chainRoom)...)
}

// note makes room for an undo. Fields that the kind does not use keep their old content.
func (tx *Tx) note(kind uint8, ref uint32) *undo {
	tx.undo = extend(tx.undo)
	u := &tx.undo[len(tx.undo)-1]
	u.kind, u.ref, u.freeOld, u.freeNew = kind, ref, false, false
	return u
}

// change adds a change to those of the request; the caller fills in the rest. It does so in the change's final place, since copying fields
// right after they were written would stall the processor.
func (tx *Tx) change(kind ChangeKind, ks Keyspace) *Change {
	rev := tx.Revision()
	tx.changes = extend(tx.changes)
	n := &tx.changes[len(tx.changes)-1]
	*n = Change{}
	n.Kind, n.Rev.Main, n.Rev.Sub, n.Keyspace = kind, rev.Main, rev.Sub, ks
	return n
}

// changedKey is change for a live key.
func (tx *Tx) changedKey(kind ChangeKind, ks Keyspace, ref uint32, c *cell, old, now Attr) {
	n := tx.change(kind, ks)
	n.Ref, n.Key, n.Existed, n.Old, n.New = Ref(ref), tx.s.key(c), true, old, now
}

// extend makes a list longer by one element, which keeps its old content. The elements are large and use few of their fields, so to clear them
// would take longer than to fill them in.
func extend[T any](list []T) []T { return roomFor(list, 1)[:len(list)+1] }

// roomFor returns the list with room for n more elements. When it is full, its room doubles. Go would extend a long slice by a quarter only,
// and a request with 200,000 changes would copy hundreds of megabytes.
func roomFor[T any](list []T, n int) []T {
	if len(list)+n <= cap(list) {
		return list
	}
	return doubled(list, n)
}

// doubled returns a copy with twice the room, or with room for n more. slices.Grow would write to all of it, and so take its memory at once.
func doubled[T any](list []T, n int) []T {
	const least = 16
	return append(make([]T, 0, len(list)+max(n, len(list), least)), list...)
}

// Expect says that work for n elements follows. A trial that is too small for them ends at once.
func (tx *Tx) Expect(n int) {
	if f := tx.s.fork; f != nil {
		f.o.Changes = max(f.o.Changes, n)
	} else if tx.allowance != nil {
		tx.allowance.expect(n)
	}
}

// Reserve is Expect, and MakeRoom for elements. It saves time if the number is known beforehand.
func (tx *Tx) Reserve(n int) {
	tx.Expect(n)
	tx.elements = roomFor(tx.elements, tx.MakeRoom(n))
}

// MakeRoom makes room for n changes of keys, or for as many as the allowance permits, and returns for how many.
func (tx *Tx) MakeRoom(n int) int {
	if tx.s.fork != nil || tx.allowance != nil && tx.allowance.checkpoint != nil { // its lists stay short
		return 0
	}
	if tx.allowance != nil {
		n = int(min(int64(n), tx.allowance.Left()/changeCost))
	}
	tx.changes, tx.undo, tx.rows = roomFor(tx.changes, n), roomFor(tx.undo, n), roomFor(tx.rows, n)
	return n
}

// MarkIn stores the present place in m, for Rollback.
func (tx *Tx) MarkIn(m *Mark) {
	m.changes, m.undo, m.rows, m.buf, m.kept = len(tx.changes), len(tx.undo), len(tx.rows), len(tx.buf), len(tx.kept)
}

// Rollback undoes everything after the mark.
func (tx *Tx) Rollback(m Mark) {
	if m.undo > len(tx.undo) || m.changes > len(tx.changes) {
		panic(fmt.Sprintf("mvcc: rollback to change %d of %d", m.changes, len(tx.changes)))
	}
	tx.sought.handle = 0 // the number of changes goes back, and may reach the same value again by other changes
	for i := len(tx.undo) - 1; i >= m.undo; i-- {
		tx.takeBack(&tx.undo[i])
	}
	tx.changes, tx.undo = tx.changes[:m.changes], tx.undo[:m.undo]
	tx.rows, tx.buf = tx.rows[:m.rows], tx.buf[:max(m.buf, chainRoom)]
	tx.kept = tx.kept[:m.kept]
}

func (tx *Tx) takeBack(u *undo) {
	s := tx.s
	if u.kind == undoBind {
		s.unbind(u.ref, u.dropped)
		if u.dropped != 0 {
			s.made--
		}
		return
	}
	switch u.kind {
	case undoMake:
		s.freeCollection(u.ref)
		return
	case undoElement:
		tx.takeBackElement(u)
		return
	case undoPatch:
		tx.takeBackPatch(u)
		return
	case undoCut:
		tx.takeBackCut(u)
		return
	}
	c := s.cell(u.ref)
	sp := s.spaces[Keyspace(c.keyspace)]
	if u.kind == undoCreate {
		if !u.freeNew {
			c.value, c.valueLen = 0, 0 // they belong to another key
		}
		sp.live--
		s.forget(sp, u.ref, c)
		return
	}
	if u.freeNew {
		s.freeValue(c)
	}
	if c.live() {
		sp.live--
	}
	if s.fork == nil {
		s.dropNewestPast(c)
	}
	*c = u.old
	if c.live() {
		sp.live++
	}
}

// dropNewestPast removes the history that the newest change has left. That change was of this cell.
func (x *index) dropNewestPast(c *cell) {
	if !c.live() {
		x.tombs.popBack()
	}
	x.pasts.popBack()
	if p := x.past(c.past); p.flags&(pastHolds|pastOwnsRow) == pastHolds|pastOwnsRow {
		x.unendCollection()
	}
	x.freePast(c.past)
}

// forgetUndo frees the values that only a rollback would need.
func (tx *Tx) forgetUndo() {
	tx.forgetCuts()
	for i := range tx.undo {
		if u := &tx.undo[i]; u.freeOld {
			tx.s.freeValue(&u.old)
		}
	}
	tx.undo = tx.undo[:0]
}
