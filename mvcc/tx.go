package mvcc

import (
	"fmt"

	"github.com/cespare/xxhash/v2"
)

// Tx holds one request's changes. They are applied to the index at once, each with an undo entry,
// and written to the batch at Commit. All methods need the store's Lock.
type Tx struct {
	s       *Store
	b       *Batch
	open    bool
	changes []Change
	undo    []undo
	rows    []row
	buf     []byte // the bytes of rows, except large values
	digest  xxhash.Digest

	elements  []elementUndo
	saved     []byte // names and values of elements, for undo and changes
	patched   []patchUndo
	trims     []trimUndo
	savedRows [][]byte // values of v rows that have been patched since, and large r rows: see saveRowValue and addSeparateRow
	lookup    elementLookup
	run       elementRun // see FillStaged
	unlisted  uint32     // number of changes omitted from changes, since nothing needs them there

	allowance *Allowance // of the running command; nil if there is none
	version   uint64     // the version that the next put gives its key; 0 means the next version. See Write
}

// Mark is a position in a transaction to which Rollback can return.
type Mark struct{ changes, undo, rows, buf, saved int }

// Revision returns the revision of the next change.
func (tx *Tx) Revision() Revision {
	return Revision{tx.s.current + 1, uint32(len(tx.changes)) + tx.unlisted}
}

// Keyspace returns the database's current keyspace. It makes no change, even if the database has
// never been used.
func (tx *Tx) Keyspace(db uint32) Keyspace { return tx.s.keyspace(db, latest) }

// Lookup returns the key's live version, whether its deadline has passed or not.
func (tx *Tx) Lookup(ks Keyspace, key []byte) (it Item, ok bool) {
	ok = tx.LookupInto(&it, ks, key)
	return it, ok
}

// LookupInto is Lookup without copying the item. If there is no live version, the item stays as it
// is.
func (tx *Tx) LookupInto(it *Item, ks Keyspace, key []byte) bool {
	s := tx.s
	sp := tx.View().space(ks)
	if sp == nil {
		return false
	}
	ref := s.seek(sp, key)
	if ref == 0 {
		return false
	}
	c := s.cell(ref)
	if !c.live() {
		return false
	}
	s.fill(it, ref, c)
	return true
}

// ByRef returns the live version of the key with that handle. It returns false if the key is
// deleted or gone, or if its keyspace was dropped. A handle that was kept longer than its key may
// name another key by now, so callers have to compare the key.
func (tx *Tx) ByRef(ref Ref) (Keyspace, Item, bool) { return tx.s.ByRef(ref) }

// ByRef is Tx.ByRef for readers.
func (s *Store) ByRef(ref Ref) (Keyspace, Item, bool) {
	c := s.validCell(ref)
	if c == nil || !c.live() {
		return 0, Item{}, false
	}
	ks := Keyspace(c.keyspace)
	if !s.spaces[ks].drop.IsZero() {
		return 0, Item{}, false
	}
	return ks, s.item(uint32(ref), c), true
}

// Load returns the item's value, and reads it from disk if it is cold. Otherwise it is valid until
// the key's next change.
func (tx *Tx) Load(it Item) ([]byte, error) { return tx.s.load(it) }

// Put gives key a value, creating it or superseding its live version, and returns its handle. It
// copies key and value, which may alias the old value.
func (tx *Tx) Put(ks Keyspace, key []byte, a Attr, value []byte) Ref {
	if a.Type.HasElements() {
		panic(fmt.Sprintf("mvcc: a value for key %q of type %d, which has elements", key, a.Type))
	}
	tx.charge(1, len(key)+2*len(value)) // twice: in memory, and on its way to disk
	return tx.put(ks, key, a, value)
}

// put is Put without charging the allowance.
func (tx *Tx) put(ks Keyspace, key []byte, a Attr, value []byte) Ref {
	ref, c, u := tx.newVersion(ks, key, a)
	u.freeNew = true
	tx.s.setValue(c, value, c.mod())
	tx.writePut(c, c.mod())
	return Ref(ref)
}

// newVersion makes the next version of a key, live or not. The caller sets its value.
func (tx *Tx) newVersion(ks Keyspace, key []byte, a Attr) (ref uint32, c *cell, u *undo) {
	s := tx.s
	sp, rev := tx.space(ks), tx.Revision()
	n := tx.addChange(ChangePut, ks)
	n.New = a
	if ref = s.seek(sp, key); ref == 0 {
		ref, c = s.create(sp, s.hash.name(key), key)
		s.lastFound = ref
		u = tx.addUndo(undoCreate, ref)
	} else {
		c = s.cell(ref)
		u = tx.addUndo(undoVersion, ref)
		u.old, u.freeOld = *c, true
		if c.live() {
			n.Existed = true
			c.attrInto(&n.Old)
		}
		s.retireVersion(ref, c, rev, true)
		if c.collection() {
			c.version += s.collection(c.handle()).changes // the generation continues
		}
		if n.Old.Type != a.Type && s.typeChangeRecreates {
			c.createMain, c.createSub, c.version = rev.Main, rev.Sub, 0
		}
	}
	s.nextVersion(sp, c, rev, a)
	n.Ref, n.Key = Ref(ref), s.key(c)
	return ref, c, u
}

// SetAttr makes a new version of a live key with the same value; a large value is not written
// again.
func (tx *Tx) SetAttr(ks Keyspace, key []byte, a Attr) Item {
	tx.charge(1, len(key))
	s := tx.s
	sp := tx.space(ks)
	ref := s.seek(sp, key)
	if ref == 0 || !s.cell(ref).live() {
		panic(fmt.Sprintf("mvcc: attributes for key %q of keyspace %d, which is not live", key, ks))
	}
	c := s.cell(ref)
	rev, old := tx.Revision(), c.attr()
	cold := tx.coldSmall(ref, c)
	u := tx.addUndo(undoVersion, ref)
	u.old = *c
	s.retireVersion(ref, c, rev, false)
	s.nextVersion(sp, c, rev, a)
	if cold != nil {
		s.setValue(c, cold, rev) // its row is not on disk yet
		u.freeOld, u.freeNew = true, true
	}
	tx.addKeyChange(ChangePut, ks, ref, c, old, a)
	tx.writePut(c, rev)
	return s.item(ref, c)
}

// coldSmall reads a small value that is on disk only. It returns nil if the value is in memory or
// large.
func (tx *Tx) coldSmall(ref uint32, c *cell) []byte {
	if !c.cold() || c.large() {
		return nil
	}
	v, err := tx.s.load(tx.s.item(ref, c))
	if err != nil {
		panic(fmt.Sprintf("mvcc: read the value of key %q at %v: %v", tx.s.key(c), c.mod(), err))
	}
	return v
}

// Delete makes a tombstone of a live key; false if it is not live.
func (tx *Tx) Delete(ks Keyspace, key []byte) bool {
	if tx.s.spaces[ks] == nil {
		return false
	}
	sp := tx.space(ks)
	ref := tx.s.seek(sp, key)
	if ref == 0 || !tx.s.cell(ref).live() {
		return false
	}
	tx.charge(1, len(key))
	tx.makeTombstone(sp, ref, tx.s.cell(ref), false)
	return true
}

func (tx *Tx) makeTombstone(sp *space, ref uint32, c *cell, moved bool) {
	s, rev := tx.s, tx.Revision()
	u := tx.addUndo(undoVersion, ref)
	u.old, u.freeOld = *c, !moved
	old := c.attr()
	s.retireVersion(ref, c, rev, !moved)
	s.makeTombstone(sp, ref, c, rev)
	tx.addKeyChange(ChangeDelete, sp.id, ref, c, old, Attr{})
	tx.writeTombstone(c, rev, moved)
}

// Move gives dest the value of key, which is live and becomes a tombstone. These are two changes,
// the tombstone first. If dest is live, it is superseded. Large values and elements are not written
// again. key and dest must differ.
func (tx *Tx) Move(from Keyspace, key []byte, to Keyspace, dest []byte, a Attr) {
	s := tx.s
	ref, c := s.find(from, key)
	if c == nil || !c.live() || from == to && string(key) == string(dest) {
		panic(fmt.Sprintf("mvcc: move of key %q of keyspace %d to %q of %d", key, from, dest, to))
	}
	tx.charge(1, len(key))
	if !c.large() && !c.collection() {
		value := tx.coldSmall(ref, c)
		if value == nil {
			value = s.value(c) // freed at Commit, not before
			if c.valueLen <= tinyMax {
				value = append(make([]byte, 0, tinyMax), value...)
			}
		}
		tx.makeTombstone(tx.space(from), ref, c, false)
		tx.Put(to, dest, a, value)
		return
	}
	field, length, cold := c.value, c.valueLen, c.flags&cellCold
	tx.charge(1, len(dest))
	changes := uint64(0)
	if c.collection() {
		changes = s.collection(c.handle()).changes
	}
	tx.makeTombstone(tx.space(from), ref, c, true)
	_, c, _ = tx.newVersion(to, dest, a)
	c.value, c.valueLen = field, length
	// an item's version adds the changes of its elements, which this generation has not seen;
	// c.version may wrap around
	c.version -= changes
	c.flags = c.flags&^cellCold | cold
	tx.writePut(c, c.mod())
}

// Flush binds the database to a new keyspace, if the old one has any live key. That is one change,
// however many keys there were.
func (tx *Tx) Flush(db uint32) {
	s := tx.s
	old := tx.Keyspace(db)
	if f := s.scratch; f != nil {
		f.binds = append(f.binds, Write{Kind: WriteFlush, DB: db})
	} else if sp := s.spaces[old]; sp == nil || sp.live == 0 {
		return
	}
	if s.flushSpaces == firstFlushSpace-1 {
		panic("mvcc: out of keyspace numbers")
	}
	fresh := Keyspace(firstFlushSpace + s.flushSpaces)
	s.flushSpaces++
	tx.bind(db, fresh, old)
}

// FlushAll is Flush for every database.
func (tx *Tx) FlushAll() {
	if f := tx.s.scratch; f != nil {
		f.databases()
	}
	for _, b := range tx.View().Databases() {
		tx.Flush(b.Database)
	}
}

// Swap exchanges the keyspaces of two databases. These are two changes, or none if a is b.
func (tx *Tx) Swap(a, b uint32) {
	if a == b {
		return
	}
	if f := tx.s.scratch; f != nil {
		f.binds = append(f.binds, Write{Kind: WriteSwap, DB: a, Version: uint64(b)})
	}
	x, y := tx.Keyspace(a), tx.Keyspace(b)
	tx.bind(a, y, 0)
	tx.bind(b, x, 0)
}

func (tx *Tx) bind(db uint32, ks, dropped Keyspace) {
	rev := tx.Revision()
	tx.addUndo(undoBind, db).dropped = dropped
	tx.s.bind(db, ks, dropped, rev)
	tx.addChange(ChangeBind, ks).Database = db
	tx.writeBind(db, ks, dropped, rev)
}

// space returns the keyspace's keys for a change.
func (tx *Tx) space(ks Keyspace) *space {
	sp := tx.s.ensureSpace(ks)
	if !sp.drop.IsZero() {
		panic(fmt.Sprintf("mvcc: a change at %v in keyspace %d, which was dropped at %v", tx.Revision(), ks, sp.drop))
	}
	return sp
}

// create makes a cell for a key that has none, and puts it in table and tree.
func (x *index) create(sp *space, hash uint64, key []byte) (uint32, *cell) {
	ref, c := x.newCell(sp.id, key)
	sp.table.insert(hash, ref)
	sp.tree.insert(ref)
	if f := x.scratch; f != nil {
		f.cells = append(f.cells, scratchCell{ref: ref})
	}
	return ref, c
}

// Changes returns the changes so far. They are valid until the transaction after Commit or Abort.
func (tx *Tx) Changes() []Change { return tx.changes }

// View returns a view of the current state that includes the transaction's own changes.
func (tx *Tx) View() View { return tx.s.View() }

// Commit ends the transaction and passes its rows to the batch. It takes a revision only if there
// are changes; leases and compaction are written, but do not count as changes.
func (tx *Tx) Commit() (main uint64, changed bool) {
	s := tx.s
	if len(tx.rows) > 0 {
		tx.write()
	}
	tx.forgetUndo() // only now, since rows alias superseded values
	tx.close()
	if len(tx.changes) == 0 && tx.unlisted == 0 {
		return s.current, false
	}
	s.current++
	s.milestones.record(s.current, s.chain)
	return s.current, true
}

// Abort undoes everything and ends the transaction.
func (tx *Tx) Abort() {
	tx.Rollback(Mark{})
	tx.close()
}

func (tx *Tx) close() {
	if !tx.open {
		panic("mvcc: the transaction has ended")
	}
	tx.open = false
}
