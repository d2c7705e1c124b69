package mvcc

import (
	"fmt"
)

// undo describes how to roll back one change of the index. Changes are rolled back newest first, so
// each finds the index as it was right after that change.
type undo struct {
	kind    uint8
	freeOld bool // Commit frees the value of old
	freeNew bool // a rollback frees the cell's current value
	ref     uint32
	dropped Keyspace // undoBind
	old     cell     // undoVersion: the previous cell, including the first bytes of its key, which do not change
	element int      // undoElement: index in Tx.elements; undoPatch: in Tx.patched; undoTrim: in Tx.trims
}

const (
	undoCreate  = iota + 1 // the cell was made
	undoVersion            // the cell got another version; the previous one is its newest old version
	undoBind               // ref is a database that got another keyspace
	undoMake               // ref is a collection that was made
	undoElement            // ref is a collection of which an element changed: see elementUndo
	undoPatch              // the cell's value was changed in place: see patchUndo
	undoTrim               // ref is a collection that was trimmed: see trimUndo
)

// txReuseMax is the maximum number of changes after which a transaction's slices are still reused.
// A change takes a hundred bytes of rows, and one request with a million changes must not hold on
// to that memory forever.
const txReuseMax = 16 << 10

func (tx *Tx) reset() {
	if cap(tx.changes) > txReuseMax || cap(tx.rows) > txReuseMax || max(cap(tx.buf), cap(tx.saved)) > txReuseMax*100 {
		tx.changes, tx.undo, tx.rows, tx.buf, tx.elements, tx.saved = nil, nil, nil, nil, nil, nil
	}
	tx.elements, tx.saved, tx.lookup.handle = tx.elements[:0], tx.saved[:0], 0
	clear(tx.patched)
	clear(tx.savedRows)
	tx.savedRows = tx.savedRows[:0]
	tx.patched = tx.patched[:0]
	tx.allowance, tx.unlisted = nil, 0
	tx.changes, tx.undo = tx.changes[:0], tx.undo[:0]
	tx.rows, tx.buf = tx.rows[:0], append(tx.buf[:0], make([]byte, chainHashBytes)...)
}

// addUndo appends an undo entry. Fields that the kind does not use keep their old content.
func (tx *Tx) addUndo(kind uint8, ref uint32) *undo {
	tx.undo = extend(tx.undo)
	u := &tx.undo[len(tx.undo)-1]
	u.kind, u.ref, u.freeOld, u.freeNew = kind, ref, false, false
	return u
}

// addChange appends a change to those of the request; the caller fills in the rest. It writes
// directly into the list, since copying fields right after they were written would stall the CPU.
func (tx *Tx) addChange(kind ChangeKind, ks Keyspace) *Change {
	rev := tx.Revision()
	tx.changes = extend(tx.changes)
	n := &tx.changes[len(tx.changes)-1]
	*n = Change{}
	n.Kind, n.Rev.Main, n.Rev.Sub, n.Keyspace = kind, rev.Main, rev.Sub, ks
	return n
}

// addKeyChange is addChange for a live key.
func (tx *Tx) addKeyChange(kind ChangeKind, ks Keyspace, ref uint32, c *cell, old, now Attr) {
	n := tx.addChange(kind, ks)
	n.Ref, n.Key, n.Existed, n.Old, n.New = Ref(ref), tx.s.key(c), true, old, now
}

// extend lengthens a list by one element, which keeps its old content. The elements are large and
// use few of their fields, so clearing them would take longer than filling them in.
func extend[T any](list []T) []T { return ensureCapacity(list, 1)[:len(list)+1] }

// ensureCapacity returns the list with capacity for n more elements. When the list is full, its
// capacity doubles. Go would grow a long slice by only a quarter, and a request with 200,000
// changes would copy hundreds of megabytes.
func ensureCapacity[T any](list []T, n int) []T {
	if len(list)+n <= cap(list) {
		return list
	}
	return doubled(list, n)
}

// doubled returns a copy with twice the capacity, or with capacity for n more elements. slices.Grow
// would write to all of it, and so commit its memory at once.
func doubled[T any](list []T, n int) []T {
	const capacityMin = 16
	return append(make([]T, 0, len(list)+max(n, len(list), capacityMin)), list...)
}

// Expect announces work on n elements. A bounded attempt that is too small for them is aborted at
// once.
func (tx *Tx) Expect(n int) {
	if f := tx.s.scratch; f != nil {
		f.o.ExpectedChanges = max(f.o.ExpectedChanges, n)
	} else if tx.allowance != nil {
		tx.allowance.expect(n)
	}
}

// Reserve calls Expect, and preallocates space for n element changes. It saves time if the number
// is known in advance.
func (tx *Tx) Reserve(n int) {
	tx.Expect(n)
	tx.elements = ensureCapacity(tx.elements, tx.ReserveKeys(n))
}

// ReserveKeys preallocates space for n key changes, or for as many as the allowance permits, and
// returns that number.
func (tx *Tx) ReserveKeys(n int) int {
	if tx.s.scratch != nil || tx.allowance != nil && tx.allowance.checkpoint != nil { // its lists stay short
		return 0
	}
	if tx.allowance != nil {
		n = int(min(int64(n), tx.allowance.Remaining()/changeCost))
	}
	tx.changes, tx.undo, tx.rows = ensureCapacity(tx.changes, n), ensureCapacity(tx.undo, n), ensureCapacity(tx.rows, n)
	return n
}

// MarkIn stores the current position in m, for Rollback.
func (tx *Tx) MarkIn(m *Mark) {
	m.changes, m.undo, m.rows, m.buf, m.saved = len(tx.changes), len(tx.undo), len(tx.rows), len(tx.buf), len(tx.saved)
}

// Rollback undoes everything after the mark.
func (tx *Tx) Rollback(m Mark) {
	if m.undo > len(tx.undo) || m.changes > len(tx.changes) {
		panic(fmt.Sprintf("mvcc: rollback to change %d of %d", m.changes, len(tx.changes)))
	}
	tx.lookup.handle = 0 // the number of changes goes back, and may reach the same value again by other changes
	for i := len(tx.undo) - 1; i >= m.undo; i-- {
		tx.applyUndo(&tx.undo[i])
	}
	tx.changes, tx.undo = tx.changes[:m.changes], tx.undo[:m.undo]
	tx.rows, tx.buf = tx.rows[:m.rows], tx.buf[:max(m.buf, chainHashBytes)]
	tx.saved = tx.saved[:m.saved]
}

func (tx *Tx) applyUndo(u *undo) {
	s := tx.s
	if u.kind == undoBind {
		s.unbind(u.ref, u.dropped)
		if u.dropped != 0 {
			s.flushSpaces--
		}
		return
	}
	switch u.kind {
	case undoMake:
		s.freeCollection(u.ref)
		return
	case undoElement:
		tx.rollBackElement(u)
		return
	case undoPatch:
		tx.rollBackPatch(u)
		return
	case undoTrim:
		tx.rollBackTrim(u)
		return
	}
	c := s.cell(u.ref)
	sp := s.spaces[Keyspace(c.keyspace)]
	if u.kind == undoCreate {
		if !u.freeNew {
			c.value, c.valueLen = 0, 0 // they belong to another key
		}
		sp.live--
		s.removeCell(sp, u.ref, c)
		return
	}
	if u.freeNew {
		s.freeValue(c)
	}
	if c.live() {
		sp.live--
	}
	if s.scratch == nil {
		s.dropNewestOldVersion(c)
	}
	*c = u.old
	if c.live() {
		sp.live++
	}
}

// dropNewestOldVersion removes the history that the newest change left. That change must have been
// to this cell.
func (x *index) dropNewestOldVersion(c *cell) {
	if !c.live() {
		x.tombs.popBack()
	}
	x.oldVersions.popBack()
	if p := x.oldVersion(c.history); p.flags&(oldIsCollection|oldOwnsRow) == oldIsCollection|oldOwnsRow {
		x.undoCollectionDeleted()
	}
	x.freeOldVersion(c.history)
}

// forgetUndo frees the values that only a rollback would need.
func (tx *Tx) forgetUndo() {
	tx.discardTrimUndos()
	for i := range tx.undo {
		if u := &tx.undo[i]; u.freeOld {
			tx.s.freeValue(&u.old)
		}
	}
	tx.undo = tx.undo[:0]
}
