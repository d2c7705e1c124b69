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
	nextOld    uint32           // the old version at which takeCollection continues; 0 at the end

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

// takeCollection continues to take a collection for about limit steps. It returns how many it took,
// or 0 if nothing was left to do. Nothing of the collection may be freed before that.
func (sn *memorySnapshot) takeCollection(handle uint32, limit int) (steps int) {
	s, w, main := sn.store, &sn.base, sn.state.compactedRev
	c, isBegun := w.collections[handle]
	if handle <= w.lastCollection || isBegun && c == nil {
		return 0
	}
	k := s.collection(handle)
	if !isBegun {
		if c = sn.beginCollection(k); c == nil {
			return 0
		}
		steps = int(c.bytes / copiedBytesPerStep)
	}
	for ; c.nextOld != 0 && steps < limit; steps++ {
		p := s.oldElement(c.nextOld)
		before := c.bytes
		if p.flags&oldIsTrim != 0 {
			removed := s.collection(s.oldTrim(c.nextOld).removedCollHandle).elementTree
			sn.addTree(c, removed, false)
		} else if p.flags&oldAbsent == 0 && p.fromRevMain <= main {
			record, _ := s.oldRecord(&p.oldVersion)
			r := decodeOwn(p.from(), record)
			sn.addElement(c, &r.element, r.isStreamMeta())
		}
		steps += int((c.bytes - before) / copiedBytesPerStep)
		c.nextOld = s.changedAfter(s.older(k, p), main)
	}
	if w.collections == nil {
		w.collections = map[uint32]*baseCollection{}
	}
	w.collections[handle] = c
	if c.nextOld == 0 {
		w.collections[handle] = nil
		sn.finishCollection(c)
	}
	return min(max(steps, 1), limit)
}

// changedAfter returns the old version of an element, or 0 if that ends at or before a revision.
func (m *indexMemory) changedAfter(ref uint32, main uint64) uint32 {
	if ref == 0 || m.oldVersion(ref).toRevMain <= main {
		return 0
	}
	return ref
}

// beginCollection takes the live elements. It returns nil if the base has no such collection.
func (sn *memorySnapshot) beginCollection(k *collectionHeader) *baseCollection {
	s, main := sn.store, sn.state.compactedRev
	if k.flags&collUsed == 0 || s.collectionID(k).Main > main {
		return nil
	}
	rev, number := s.changeAt(k, main)
	if number == 0 { // it was empty, or has the elements that a trim has removed from another one
		return &baseCollection{}
	}
	c := &baseCollection{
		mainRev: main, lastChange: collectionChange{rev, s.collectionID(k), number, Type(k.keyType)},
		nextOld: s.changedAfter(s.newestOldElement(k), main),
	}
	sn.addTree(c, k.elementTree, false)
	if Type(k.keyType).HasMeta() {
		sn.addTree(c, k.secondaryTree, true)
	}
	return c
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
	c.bytes += int64(unsafe.Sizeof(own)) + int64(len(both))
}

// finishCollection encodes a small collection, which then takes less memory.
func (sn *memorySnapshot) finishCollection(c *baseCollection) {
	const encodedBytesMax = 16 * copiedTreeBytesMax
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
	if err == nil && !endsWithPut && w.last.number > 0 && w.last.rev.Main <= c.mainRev {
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

// release needs no lock. c may be nil.
func (c *baseCollection) release(s *Store) {
	if c == nil {
		return
	}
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
