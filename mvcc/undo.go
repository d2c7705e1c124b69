package mvcc

import (
	"fmt"
)

// undoEntry describes how to roll back one change of the index. Changes are rolled back newest
// first, so each finds the index as it was right after that change.
type undoEntry struct {
	kind              uint8
	freeOldOnCommit   bool // Commit frees the value of previousCell
	freeNewOnRollback bool // a rollback frees the cell's current value
	keyHandle         uint32
	droppedKeyspace   KeyspaceID // undoBind
	previousCell      keyCell    // undoVersion: the previous cell, including the first bytes of its key, which do not change
	previousLineage   lineage    // undoVersion: that of previousCell if it is wide, since its slot is freed at once
	detailIndex       int        // undoElement: index in Tx.elements; undoPatch: in Tx.patchUndos; undoTrim: in Tx.trimUndos
}

const (
	undoCreate  = iota + 1 // the cell was made
	undoVersion            // the cell got another version; the previous one is its newest old version
	undoBind               // ref is a database that got another keyspace
	undoMake               // ref is a key whose collection was made
	undoElement            // ref is a collection of which an element changed: see elementUndo
	undoPatch              // the cell's value was changed in place: see patchUndo
	undoTrim               // ref is a collection that was trimmed: see trimUndo
)

// txReuseMax is the maximum number of changes after which a transaction's slices are still reused.
// A change takes a hundred bytes of rows, and one request with a million changes must not hold on
// to that memory forever.
const txReuseMax = 16 << 10

func (tx *Tx) reset() {
	if cap(tx.changes) > txReuseMax || cap(tx.pendingRows) > txReuseMax || max(cap(tx.rowBuf), cap(tx.savedElementBuf)) > txReuseMax*100 {
		tx.changes = nil
		tx.undoLog = nil
		tx.pendingRows = nil
		tx.rowBuf = nil
		tx.elementUndos = nil
		tx.savedElementBuf = nil
	}
	tx.elementUndos = tx.elementUndos[:0]
	tx.savedElementBuf = tx.savedElementBuf[:0]
	tx.lastElementLookup.collectionHandle = 0
	clear(tx.patchUndos)
	clear(tx.savedRowValues)
	tx.savedRowValues = tx.savedRowValues[:0]
	tx.patchUndos = tx.patchUndos[:0]
	tx.allowance, tx.unlistedChangeCount = nil, 0
	tx.changes, tx.undoLog = tx.changes[:0], tx.undoLog[:0]
	tx.pendingRows, tx.rowBuf = tx.pendingRows[:0], append(tx.rowBuf[:0], make([]byte, chainHashBytes)...)
}

// addUndo appends an undo entry. Fields that the kind does not use keep their old content.
func (tx *Tx) addUndo(kind uint8, ref uint32) *undoEntry {
	tx.undoLog = extend(tx.undoLog)
	u := &tx.undoLog[len(tx.undoLog)-1]
	u.kind = kind
	u.keyHandle = ref
	u.freeOldOnCommit = false
	u.freeNewOnRollback = false
	return u
}

// addVersionUndo saves a cell that is about to get another version.
func (tx *Tx) addVersionUndo(ref uint32, c *keyCell) *undoEntry {
	u := tx.addUndo(undoVersion, ref)
	u.previousCell = *c
	if c.flags&cellWideLineage != 0 {
		u.previousLineage = tx.store.lineage(c)
	}
	return u
}

// addChange appends a change to those of the request; the caller fills in the rest. It writes
// directly into the list, since copying fields right after they were written would stall the CPU.
func (tx *Tx) addChange(kind ChangeKind, ks KeyspaceID) *Change {
	rev := tx.Revision()
	tx.changes = extend(tx.changes)
	n := &tx.changes[len(tx.changes)-1]
	*n = Change{}
	n.Kind = kind
	n.Rev.Main = rev.Main
	n.Rev.Sub = rev.Sub
	n.Keyspace = ks
	return n
}

// addKeyChange is addChange for a live key.
func (tx *Tx) addKeyChange(kind ChangeKind, ks KeyspaceID, ref uint32, c *keyCell, old, now KeyAttrs) {
	n := tx.addChange(kind, ks)
	n.KeyHandle = KeyHandle(ref)
	n.Key = tx.store.key(c)
	n.ExistedBefore = true
	n.OldAttrs = old
	n.NewAttrs = now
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
	if f := tx.store.scratch; f != nil {
		f.o.ExpectedChanges = max(f.o.ExpectedChanges, n)
	} else if tx.allowance != nil {
		tx.allowance.expect(n)
	}
}

// Reserve calls Expect, and preallocates space for n element changes. It saves time if the number
// is known in advance.
func (tx *Tx) Reserve(n int) {
	tx.Expect(n)
	tx.elementUndos = ensureCapacity(tx.elementUndos, tx.ReserveKeys(n))
}

// ReserveKeys preallocates space for n key changes, or for as many as the allowance permits, and
// returns that number.
func (tx *Tx) ReserveKeys(n int) int {
	if tx.store.scratch != nil || tx.allowance != nil && tx.allowance.onCheckpoint != nil { // its lists stay short
		return 0
	}
	if tx.allowance != nil {
		n = int(min(int64(n), tx.allowance.Remaining()/changeCost))
	}
	tx.changes = ensureCapacity(tx.changes, n)
	tx.undoLog = ensureCapacity(tx.undoLog, n)
	tx.pendingRows = ensureCapacity(tx.pendingRows, n)
	return n
}

// MarkIn stores the current position in m, for Rollback.
func (tx *Tx) MarkIn(m *Savepoint) {
	m.changeCount = len(tx.changes)
	m.undoCount = len(tx.undoLog)
	m.rowCount = len(tx.pendingRows)
	m.rowBufLen = len(tx.rowBuf)
	m.savedElementBufLen = len(tx.savedElementBuf)
}

// Rollback undoes everything after the mark.
func (tx *Tx) Rollback(m Savepoint) {
	if m.undoCount > len(tx.undoLog) || m.changeCount > len(tx.changes) {
		panic(fmt.Sprintf("mvcc: rollback to change %d of %d", m.changeCount, len(tx.changes)))
	}
	tx.lastElementLookup.collectionHandle = 0 // the mod revision goes back, and may reach the same value again by other changes
	for i := len(tx.undoLog) - 1; i >= m.undoCount; i-- {
		tx.applyUndo(&tx.undoLog[i])
	}
	tx.changes, tx.undoLog = tx.changes[:m.changeCount], tx.undoLog[:m.undoCount]
	tx.pendingRows, tx.rowBuf = tx.pendingRows[:m.rowCount], tx.rowBuf[:max(m.rowBufLen, chainHashBytes)]
	tx.savedElementBuf = tx.savedElementBuf[:m.savedElementBufLen]
}

func (tx *Tx) applyUndo(u *undoEntry) {
	s := tx.store
	if u.kind == undoBind {
		s.unbind(u.keyHandle, u.droppedKeyspace)
		if u.droppedKeyspace != 0 {
			s.flushKeyspaceCount--
		}
		return
	}
	switch u.kind {
	case undoMake:
		c := s.cell(u.keyHandle)
		s.freeCollection(c.handle())
		c.valueField = valueField{}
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
	c := s.cell(u.keyHandle)
	sp := s.keyspacesByID[KeyspaceID(c.keyspaceID)]
	s.countLive(c, -1)
	if u.kind == undoCreate {
		if !u.freeNewOnRollback {
			c.valueField = valueField{} // they belong to another key
		}
		sp.liveKeyCount--
		s.removeCell(sp, u.keyHandle, c)
		return
	}
	if s.IsInMemory() && u.previousCell.large() {
		s.inMemory.values.rollBackPatch(s.slotValueOf(&u.previousCell), c.mod())
	}
	if u.freeNewOnRollback {
		s.freeValue(c)
	}
	if c.live() {
		sp.liveKeyCount--
	}
	if s.scratch == nil {
		s.dropNewestOldVersion(c)
	}
	s.setLive(sp, u.keyHandle, c, u.previousCell.live())
	s.freeLineage(c)
	*c = u.previousCell
	if c.flags&cellWideLineage != 0 {
		c.flags &^= cellWideLineage
		s.setRevisions(c, u.previousCell.mod(), u.previousLineage)
	}
	s.countLive(c, 1)
	if c.live() {
		sp.liveKeyCount++
	}
}

// dropNewestOldVersion removes the history that the newest change left. That change must have been
// to this cell.
func (ki *keyIndex) dropNewestOldVersion(c *keyCell) {
	if !c.live() {
		ki.tombstones.popBack()
	}
	ki.oldVersions.popBack()
	if p := ki.oldVersion(c.newestOldVersion); p.flags&(oldIsCollection|oldOwnsRow) == oldIsCollection|oldOwnsRow {
		ki.undoCollectionDeleted()
	}
	ki.freeOldVersion(c.newestOldVersion, false)
}

// forgetUndo frees the values that only a rollback would need.
func (tx *Tx) forgetUndo() {
	tx.discardTrimUndos()
	for i := range tx.undoLog {
		if u := &tx.undoLog[i]; u.freeOldOnCommit {
			tx.store.freeValue(&u.previousCell)
		}
	}
	tx.undoLog = tx.undoLog[:0]
}
