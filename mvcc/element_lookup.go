package mvcc

import "github.com/redoubt-db/redoubt/mvcc/internal/ranked"

// elementLookup is the element that a transaction looked up last. A command often looks up an
// element and then writes it, so the path to the element is cached.
type elementLookup struct {
	handle uint32 // of its collection; 0 means none
	seq    uint64 // the collection's number of changes at that time; another change may invalidate the path
	major  uint64
	name   []byte // a copy, since the caller's name may alias data that changes
	found  bool   // the element exists
	spot   ranked.Spot
}

// seekElement looks for an element by name or, where that is not hashed, by major and name.
func (tx *Tx) seekElement(handle uint32, k *collection, major uint64, name []byte) *elementLookup {
	at := &tx.lookup
	hashed := layout(Type(k.typ)) == ranked.Hashed
	if at.handle == handle && at.seq == k.changes && string(at.name) == string(name) && (hashed || at.major == major) {
		return at
	}
	if hashed {
		major = tx.s.hash.name(name)
	}
	at.found = tx.s.forest.Seek(k.root, major, name, &at.spot)
	at.handle, at.seq, at.major, at.name = handle, k.changes, major, append(at.name[:0], name...)
	return at
}

// Find returns the current element of that name in a Hash, Set or ZSet, or nil if there is none. It
// is valid until the next call of Find, and until the collection changes.
func (tx *Tx) Find(it *Item, name []byte) *Element {
	if at := tx.seekElement(it.coll, tx.s.elementsOf(it.coll), 0, name); at.found {
		return &at.spot.Entry
	}
	return nil
}

// Volatile returns how many elements of an item have a deadline at present.
func (tx *Tx) Volatile(it *Item) int { return int(tx.s.elementsOf(it.coll).volatile) }
