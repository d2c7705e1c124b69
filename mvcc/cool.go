package mvcc

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// Cooling drops values from memory. They are read from their records on disk when they are needed. Each replica decides alone which values to
// drop, so nothing but the duration of a read may depend on it.

// cooler is the place where Cool continues.
type cooler struct {
	hand  uint64   // the hand of a clock: a reference in cells
	colls []uint32 // collections of the key at the hand that are still to be cooled, the last one first,
	rank  int      // and the rank reached in that one
}

// pastsCooled is how many versions of a key are searched for collections that only the past holds.
const pastsCooled = 8

// Cool drops values from memory until target bytes are free or steps keys were looked at, and returns the bytes freed. The hand of a clock
// goes round the keys. It passes over a key that was used since its last round, and over values that are not on disk yet. Collections are
// cooled leaf by leaf, and a leaf counts as one key or more. Cool needs Lock.
func (s *Store) Cool(target int64, steps int) (freed int64) {
	for steps > 0 && freed < target {
		if len(s.cooler.colls) > 0 {
			var n int64
			steps, n = s.coolElements(steps)
			freed += n
			continue
		}
		steps--
		s.cooler.hand = uint64(s.cells.Next(slab.Ref(s.cooler.hand)))
		if s.cooler.hand == 0 {
			if s.cells.Stats().Slots == 0 {
				return freed
			}
			continue
		}
		freed += s.coolCell(s.cell(uint32(s.cooler.hand)))
	}
	return freed
}

// coolCell drops a key's value, or notes its collection to be cooled next.
func (s *Store) coolCell(c *cell) (freed int64) {
	if c.flags&cellUsed == 0 {
		return 0
	}
	if s.forest.Warm() > 0 {
		s.notePasts(c)
	}
	if c.collection() {
		if !hasValues(s.collection(c.handle())) || s.forest.Warm() == 0 {
			return 0
		}
		s.noteCuts(s.collection(c.handle()))
	} else if c.cold() || c.valueLen <= tinyMax || c.modMain > s.Revision() {
		return 0
	}
	if clock := c.clock().Load(); clock&accessTouched != 0 {
		c.clock().Store(clock &^ accessTouched)
		return 0
	}
	if c.collection() {
		s.cooler.colls = append(s.cooler.colls, c.handle())
		return 0
	}
	before := int64(c.valueBytes())
	s.chillCell(c)
	return before - int64(c.valueBytes())
}

// hasValues reports whether elements of the collection have values that can be dropped. Members of sets have none, and scores stay in memory.
func hasValues(k *collection) bool { return Type(k.typ) != Set && Type(k.typ) != ZSet }

// notePasts notes earlier collections of the key. They are cooled without waiting for a second round, since only reads of the past need
// them.
func (s *Store) notePasts(c *cell) {
	ref := c.past
	for n := 0; ref != 0 && n < pastsCooled; n++ {
		p := s.past(ref)
		if p.flags&(pastHolds|pastOwnsRow) == pastHolds|pastOwnsRow && hasValues(s.collection(p.handle())) {
			s.cooler.colls = append(s.cooler.colls, p.handle())
		}
		if p.fromMain <= s.compacted {
			return // older pasts may be gone
		}
		ref = p.next
	}
}

// noteCuts notes the elements that the latest cuts removed from a collection.
func (s *Store) noteCuts(k *collection) {
	if k.flags&collCut == 0 {
		return
	}
	ref := k.past
	for n := 0; ref != 0 && n < pastsCooled; n++ {
		p := s.elementPast(ref)
		if p.toMain <= s.compacted {
			return
		}
		if p.flags&pastCut != 0 {
			s.cooler.colls = append(s.cooler.colls, s.cutPast(ref).off)
		}
		ref = k.older(p)
	}
}

// coolElements drops values of the collection whose turn it is, and returns how many steps are left.
func (s *Store) coolElements(steps int) (left int, freed int64) {
	c := &s.cooler
	last := len(c.colls) - 1
	handle := c.colls[last]
	left = steps - 1
	if s.colls.Valid(slab.Ref(handle)) && s.collection(handle).flags&collUsed != 0 { // otherwise the collection was freed since it was noted
		k := s.collection(handle)
		k.flags |= collCold // even if nothing is freed, since a smaller leaf may still need a slot of the same size
		before := s.leaves.Stats().Used + s.values.Stats().Used
		c.rank, left = s.forest.Chill(&k.root, c.rank, steps, s.Revision())
		freed = before - s.leaves.Stats().Used - s.values.Stats().Used
		if c.rank > 0 {
			return left, freed
		}
	}
	c.colls, c.rank = c.colls[:last], 0
	return min(left, steps-1), freed
}

// Loaded is a current value that was read from disk.
type Loaded struct {
	Ref   Ref
	Mod   Revision
	Value []byte
}

// Warm puts a value that Load has read back into memory, unless the key changed since. It copies value and reports whether the value is in
// memory now. It needs Lock.
func (s *Store) Warm(ref Ref, mod Revision, value []byte) bool {
	c := s.coldCell(ref, mod, len(value))
	if c == nil {
		return false
	}
	row, patches := s.valueRow(c), s.patches(c)
	s.freeValue(c)
	s.setValue(c, value, row)
	if c.large() {
		s.setPatches(c, patches)
	}
	return true
}

// coldCell returns the cell of a handle if it still has that version of n bytes, on disk only.
func (s *Store) coldCell(ref Ref, mod Revision, n int) *cell {
	if c := s.validCell(ref); c != nil && c.mod() == mod && c.live() && c.cold() && n == int(c.valueLen) {
		return c
	}
	return nil
}

// Load returns the value of an element of the collection. If it has to be read from disk, the caller owns it. Load needs the same lock as the
// view of the collection; for a collection that is held, it reads the disk without the lock.
func (c *Collection) Load(e *Element) ([]byte, error) {
	if e.Cold == 0 {
		return e.Value, nil
	}
	return c.load(e)
}

func (c *Collection) load(e *Element) (value []byte, err error) {
	if c.hold == nil {
		return c.s.loadElement(c.s.db, e)
	}
	c.hold.pause.during(func() { value, err = c.s.loadElement(c.hold.rows, e) })
	return value, err
}

// LoadElement returns the value of an element that exists, or existed before this transaction. It reads the disk if necessary.
func (tx *Tx) LoadElement(e *Element) ([]byte, error) {
	if e.Cold == 0 {
		return e.Value, nil
	}
	if f := tx.s.fork; f != nil {
		return f.load(e), nil
	}
	return tx.s.loadElement(tx.s.db, e)
}

func (s *Store) loadElement(db pebble.Reader, e *Element) ([]byte, error) {
	rev := Revision{e.Main, e.Sub}
	r, err := s.readRecordOf(db, rev)
	if err == nil && (r.kind != kindElement || len(r.element.Value) != e.Cold) {
		err = errRecord
	}
	if err != nil {
		return nil, fmt.Errorf("value of element %.64q, written at %v: %w", e.Name, rev, err)
	}
	return r.element.Value, nil
}
