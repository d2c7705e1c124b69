package mvcc

import (
	"bufio"
	"bytes"
	"math"
	"slices"
	"unsafe"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
)

// A collection is taken as a whole, since the numbers of its changes must ascend with their
// revisions, and the index has only the number of the last one. The others are counted from 1:
//
//	HSET h a 1 b 2   at 3, the changes 1 and 2
//	HSET h a 3       at 4, the change 3
//	HDEL h b         at 5, the change 4
//	the base at 5    a=3 at 4 as the change 1, and the removal of a field that is not there at 5 as 4

const (
	allCollections = math.MaxUint32 // see baseWalk.lastCollection

	// copiedTreeBytesMax is the memory of the largest tree that is copied. A larger one is cloned.
	copiedTreeBytesMax = 16 << 10

	copiedBytesPerStep = 128
)

// absentNamePrefix begins the name of the element that is not there.
var absentNamePrefix = []byte("\xff\xffabsent")

// baseCollection has the elements that a collection had at the base's revision.
type baseCollection struct {
	mainRev    uint64           // of the base
	lastChange collectionChange // the newest one up to mainRev. For a staged key it may be a later one

	// Old versions are taken from both ends: the oldest by compaction, and the newest by
	// takeCollection, after the live elements.
	takenUpTo Revision // those that end at or before it are taken, or not part of the base
	hasLive   bool
	nextOld   uint32 // where takeCollection continues; 0 at the end

	elements []baseElement
	trees    []baseTree
	bytes    int64 // of elements
}

type baseElement struct {
	Element
	valueRev Revision // see keyIndex.valueRecordOf
	isMeta   bool
}

func (e *baseElement) rev() Revision { return Revision{e.RevMain, e.RevSub} }

// baseTree is a clone, which may have later elements too.
type baseTree struct {
	root   ranked.Root
	isMeta bool
}

// openCollection returns a collection that is being taken, or begins to take it. It returns nil if
// that is done, or if the base has no such collection.
func (sn *memorySnapshot) openCollection(handle uint32) *baseCollection {
	s, w, main := sn.store, &sn.base, sn.state.compactedRev
	if c, isBegun := w.collections[handle]; isBegun || handle <= w.lastCollection {
		return c
	}
	k := s.collection(handle)
	if k.flags&collUsed == 0 || s.collectionID(k).Main > main {
		return nil
	}
	if w.collections == nil {
		w.collections = map[uint32]*baseCollection{}
	}
	rev, number := s.changeAt(k, main) // later, compaction may have freed what this reads
	if number == 0 {                   // it was empty, or has the elements that a trim has removed from another one
		w.collections[handle] = nil
		return nil
	}
	c := &baseCollection{
		mainRev: main, lastChange: collectionChange{rev, s.collectionID(k), number, Type(k.keyType)}, takenUpTo: EndOf(main),
	}
	w.collections[handle] = c
	return c
}

// takeCollection continues to take a collection for about limit steps. It returns how many it took,
// or 0 if nothing was left to do. Nothing of the collection may be freed before that.
func (sn *memorySnapshot) takeCollection(handle uint32, limit int) (steps int) {
	c := sn.openCollection(handle)
	if c == nil {
		return 0
	}
	s := sn.store
	k := s.collection(handle)
	before := c.bytes
	if !c.hasLive {
		c.hasLive = true
		sn.addTree(c, k.elementTree, false)
		if Type(k.keyType).HasMeta() {
			sn.addTree(c, k.secondaryTree, true)
		}
		c.continueAt(s, s.newestOldElement(k))
	}
	copySteps := func() int { return int((c.bytes - before) / copiedBytesPerStep) }
	for ; c.nextOld != 0 && steps+copySteps() < limit; steps++ {
		sn.addOldElement(c, c.nextOld)
		c.continueAt(s, s.older(k, s.oldElement(c.nextOld)))
	}
	if c.nextOld == 0 {
		sn.base.collections[handle] = nil
		sn.finishCollection(c)
	}
	return min(max(steps+copySteps(), 1), limit)
}

func (c *baseCollection) continueAt(s *Store, ref uint32) {
	c.nextOld = 0
	if ref != 0 && s.oldVersion(ref).to().Compare(c.takenUpTo) > 0 {
		c.nextOld = ref
	}
}

// takeOldElement is takeCollection for an old version that compaction is about to free. Of a large
// collection it takes only that version. With a clone, each later write would copy a whole leaf.
func (sn *memorySnapshot) takeOldElement(ref uint32, limit int) (steps int) {
	s := sn.store
	p := s.oldVersion(ref)
	c := sn.openCollection(p.ownerKeyCell)
	switch {
	case c == nil:
	case c.hasLive || s.elementTrees.Bytes(s.collection(p.ownerKeyCell).elementTree) <= copiedTreeBytesMax:
		return sn.takeCollection(p.ownerKeyCell, limit)
	case p.to().Compare(c.takenUpTo) > 0: // a trim is freed in several steps
		sn.addOldElement(c, ref)
		c.takenUpTo = p.to()
	}
	return 0
}

// addOldElement adds what the base has of an old version.
func (sn *memorySnapshot) addOldElement(c *baseCollection, ref uint32) {
	s := sn.store
	p := s.oldVersion(ref)
	if p.flags&oldIsTrim != 0 {
		sn.addTree(c, s.collection(s.oldTrim(ref).removedCollHandle).elementTree, false)
	} else if p.flags&oldAbsent == 0 && p.fromRevMain <= c.mainRev {
		record, _ := s.oldRecord(p)
		r := decodeOwn(p.from(), record)
		sn.addElement(c, &r.element, r.isStreamMeta())
	}
}

func (sn *memorySnapshot) addTree(c *baseCollection, root ranked.Root, isMeta bool) {
	trees := sn.store.elementTrees
	if trees.Bytes(root) > copiedTreeBytesMax {
		c.trees = append(c.trees, baseTree{trees.Clone(root), isMeta})
		return
	}
	c.elements = slices.Grow(c.elements, trees.Len(root))
	trees.Ascend(root, 0, func(e *Element) bool {
		if e.RevMain <= c.mainRev {
			sn.addElement(c, e, isMeta)
		}
		return true
	})
}

func (sn *memorySnapshot) addElement(c *baseCollection, e *Element, isMeta bool) {
	own := baseElement{Element: *e, isMeta: isMeta}
	own.valueRev = own.rev()
	if len(e.Value) >= sharedValueMin {
		own.valueRev = sn.valueRecordOf(e)
	}
	both := slices.Concat(e.Name, e.Value)
	own.Name = both[:len(e.Name)]
	own.Value = both[len(e.Name):]
	c.elements = append(c.elements, own)
	size := int64(unsafe.Sizeof(own)) + int64(len(both))
	c.bytes += size
	sn.pinnedBytes += size
}

// finishCollection encodes a small collection, which then takes less memory.
func (sn *memorySnapshot) finishCollection(c *baseCollection) {
	const encodedBytesMax = 16 * copiedTreeBytesMax
	sn.pinnedBytes -= c.bytes // a part has them now
	if len(c.trees) == 0 && c.bytes <= encodedBytesMax {
		_ = c.write(sn.addRow, nil, nil) // addRow never fails
		return
	}
	part := sn.openPart(c.bytes)
	part.collections = append(part.collections, c)
}

// writeLargeCollection holds no lock, except for a moment for each long value of a hash.
func (sn *memorySnapshot) writeLargeCollection(out *bufio.Writer, c *baseCollection) error {
	s := sn.store
	err := c.write(newChunkWriter(out).writeRow, s.elementTrees, func(e *Element) Revision {
		s.RLock()
		defer s.RUnlock()
		sn.mu.Lock()
		defer sn.mu.Unlock()
		return sn.valueRecordOf(e)
	})
	if err == nil && sn.isOver() { // it has lost its value records
		return errSnapshotRevoked
	}
	return err
}

// write writes the records. forest and valueRecordOf are used only for c.trees.
func (c *baseCollection) write(writeRow func(key, value []byte) error, forest *ranked.Forest, valueRecordOf func(*Element) Revision) error {
	slices.SortFunc(c.elements, func(a, b baseElement) int { return a.rev().Compare(b.rev()) }) // so that they share chunks
	count := len(c.elements)
	for _, tree := range c.trees {
		count += forest.Len(tree.root)
	}
	w := elementWriter{chunks: chunkWriter{writeRow: writeRow, isSparse: true}, last: c.lastChange}
	w.revs = make([]Revision, 0, count)
	absentNameLen := len(absentNamePrefix)
	c.each(forest, valueRecordOf, func(e *baseElement) bool {
		w.revs = append(w.revs, e.rev())
		if e.valueRev != e.rev() {
			w.revs = append(w.revs, e.valueRev)
		}
		if bytes.HasPrefix(e.Name, absentNamePrefix) {
			absentNameLen = max(absentNameLen, len(e.Name)+1)
		}
		return true
	})
	slices.SortFunc(w.revs, Revision.Compare)

	var err error
	c.each(forest, valueRecordOf, func(e *baseElement) bool {
		err = w.add(e)
		return err == nil
	})
	_, endsWithPut := slices.BinarySearchFunc(w.revs, w.last.rev, Revision.Compare)
	if err == nil && !endsWithPut && w.last.rev.Main <= c.mainRev {
		absent := Element{Name: make([]byte, absentNameLen)}
		copy(absent.Name, absentNamePrefix)
		err = w.chunks.add(w.last.rev, appendElementRemoval(nil, &w.last, &absent, false))
	}
	if err != nil {
		return err
	}
	return w.chunks.flush()
}

// each calls fn with the elements until it returns false.
func (c *baseCollection) each(forest *ranked.Forest, valueRecordOf func(*Element) Revision, fn func(*baseElement) bool) {
	for i := range c.elements {
		if !fn(&c.elements[i]) {
			return
		}
	}
	mayShareValues := c.lastChange.keyType.HasElementDeadlines()
	var own baseElement
	wantsMore := true
	for _, tree := range c.trees {
		forest.Ascend(tree.root, 0, func(e *Element) bool {
			if e.RevMain > c.mainRev {
				return true
			}
			own = baseElement{*e, Revision{e.RevMain, e.RevSub}, tree.isMeta}
			if mayShareValues && len(e.Value) >= sharedValueMin {
				own.valueRev = valueRecordOf(e)
			}
			wantsMore = fn(&own)
			return wantsMore
		})
		if !wantsMore {
			return
		}
	}
}

// release needs no lock.
func (c *baseCollection) release(s *Store) {
	for _, tree := range c.trees {
		s.releaseTrees(tree.root)
	}
}

// elementWriter numbers the changes of one collection, and writes their records.
type elementWriter struct {
	chunks    chunkWriter
	last      collectionChange
	revs      []Revision // of all records, ascending
	recordBuf []byte
}

func (w *elementWriter) changeAt(rev Revision) collectionChange {
	change := w.last
	if rev != change.rev {
		earlier, _ := slices.BinarySearchFunc(w.revs, rev, Revision.Compare)
		change.rev = rev
		change.number = uint64(earlier) + 1
	}
	return change
}

// add writes the record with the element's value, and the later one that shares it, if any. Later
// records, and so the chain hash, name the revision of the former.
func (w *elementWriter) add(e *baseElement) error {
	change := w.changeAt(e.valueRev)
	w.recordBuf = appendElement(w.recordBuf[:0], &change, &e.Element, e.isMeta)
	if err := w.chunks.add(change.rev, w.recordBuf); err != nil || e.valueRev == e.rev() {
		return err
	}
	change = w.changeAt(e.rev())
	w.recordBuf = appendElementDeadline(w.recordBuf[:0], &change, &e.Element, e.valueRev)
	return w.chunks.add(change.rev, w.recordBuf)
}
