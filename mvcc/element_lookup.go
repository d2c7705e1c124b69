package mvcc

import "github.com/redoubt-db/redoubt/mvcc/internal/ranked"

// cachedElementLookup is the element that a transaction looked up last. A command often looks up an
// element and then writes it, so the path to the element is cached.
type cachedElementLookup struct {
	collectionHandle uint32          // of its collection; 0 means none
	revisions        packedRevisions // of the collection at that time; another change may invalidate the path
	orderKey         uint64
	elementName      []byte // a copy, since the caller's name may alias data that changes
	found            bool   // the element exists
	treePosition     ranked.TreePosition
}

// seekElement looks for an element by name or, where that is not hashed, by major and name.
func (tx *Tx) seekElement(handle uint32, k *collectionHeader, major uint64, name []byte) *cachedElementLookup {
	at := &tx.lastElementLookup
	hashed := layout(Type(k.keyType)) == ranked.Hashed
	if at.collectionHandle == handle && at.revisions == k.packedRevisions && string(at.elementName) == string(name) &&
		(hashed || at.orderKey == major) {
		return at
	}
	if hashed {
		major = tx.store.keyHasher.name(name)
	}
	at.found = tx.store.elementTrees.Seek(k.elementTree, major, name, &at.treePosition)
	at.collectionHandle = handle
	at.revisions = k.packedRevisions
	at.orderKey = major
	at.elementName = append(at.elementName[:0], name...)
	return at
}

// Find returns the current element of that name in a Hash, Set or ZSet, or nil if there is none. It
// is valid until the next call of Find, and until the collection changes.
func (tx *Tx) Find(it *Item, name []byte) *Element {
	if at := tx.seekElement(it.collectionHandle, tx.store.elementsOf(it.collectionHandle), 0, name); at.found {
		return &at.treePosition.Entry
	}
	return nil
}

// Volatile returns how many elements of an item have a deadline at present.
func (tx *Tx) Volatile(it *Item) int {
	return expiringCount(tx.store.elementTrees, tx.store.elementsOf(it.collectionHandle))
}
