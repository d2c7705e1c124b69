package mvcc

import (
	"unsafe"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// An oldVersion is one superseded version of a key. Views R with fromRevMain <= R < toRevMain see
// item. A key's old versions form a list, newest first, without gaps: olderVersion.to == from. If a
// key was deleted and recreated, the time in between is an old version as well (oldAbsent).
//
//	put@1 put@2 put@5 del@7 put@9   is the cell @9 with the old versions [7,9)† [5,7) [2,5) [1,2)
//	compact(5) leaves               the cell @9 with the old versions [7,9)† [5,7)
//
// The old versions of all keys are freed in the order of to, without updating any list. So a
// pointer may lead to a freed version. It is followed only if its target must still exist: the
// target's to is above the view, and the view is not below the compacted revision. So olderVersion
// is followed from a version whose from is above the view, and skipLink is followed if
// skipToRevMain is above the view.
//
// skipLink makes the search logarithmic. The list is Myers' skew-binary list, in which a version of
// rank k jumps over the 2^(k+1)-1 versions of its tree. (With updates at each removal, or with an
// array of revisions per key as in etcd, every compaction of a counter with a million versions
// would take a million steps.)
type oldVersion struct {
	fromRevMain, toRevMain uint64
	skipToRevMain          uint64 // toRevMain of skipLink
	fromRevSub, toRevSub   uint32
	olderVersion, skipLink uint32
	ownerKeyCell           uint32 // the cell; may be stale, except in the newest old version of a key
	packedDiskSize         uint16 // estimate of what its rows take on disk: see packSize
	skipRank               uint8
	flags                  uint8
}

const (
	oldAbsent  = 1 << iota // the key did not exist: from is a tombstone
	oldOwnsRow             // the v row of its value is freed with it; if a later version has the same value, that one owns the row
	oldFarRow              // the row is not at from, so the slot is a sharedRowOldVersion
	// the version was a collection, whose handle is in sharedRowOldVersion.valueRowRevMain; with
	// oldOwnsRow the collection is freed with it
	oldIsCollection
	oldIsElement // an old version of an element: the slot is an oldElement
	oldRemoved   // for an element: the change at to removed it
	oldPatched   // with oldOwnsRow: the patches of that row are freed with it too
	oldIsTrim    // the elements that a trim removed: the slot is an oldTrim

	oldKeepsRecord = oldFarRow // for an element: the record at from stays, since a later version has its value
)

// sharedRowOldVersion is an old version whose value is in the row of an earlier version.
type sharedRowOldVersion struct {
	oldVersion
	valueRowRevMain uint64
	valueRowRevSub  uint32
}

func (v *oldVersion) from() Revision { return Revision{v.fromRevMain, v.fromRevSub} }

func (m *indexMemory) oldVersion(ref uint32) *oldVersion {
	return (*oldVersion)(m.oldVersionArena.Pointer(slab.SlotRef(ref)))
}

// row returns the revision of the v row that is freed with this version. It requires oldOwnsRow.
func (v *oldVersion) row() Revision {
	if v.flags&oldFarRow == 0 {
		return v.from()
	}
	far := (*sharedRowOldVersion)(unsafe.Pointer(v))
	return Revision{far.valueRowRevMain, far.valueRowRevSub}
}

// handle returns the collection of this version. It requires oldIsCollection.
func (v *oldVersion) handle() uint32 {
	return uint32((*sharedRowOldVersion)(unsafe.Pointer(v)).valueRowRevMain)
}

// supersede turns the cell's version into an old version that ends at to. ownsRow means that no
// later version has the same value.
func (m *indexMemory) supersede(ref uint32, c *keyCell, to Revision, ownsRow bool) uint32 {
	var flags uint8
	row := c.mod()
	size := unsafe.Sizeof(oldVersion{})
	if !c.live() {
		flags |= oldAbsent
	} else if c.collection() {
		flags |= oldIsCollection
		if ownsRow {
			flags |= oldOwnsRow
		}
		row = Revision{Main: uint64(c.handle())}
		size = unsafe.Sizeof(sharedRowOldVersion{})
	} else if ownsRow && c.large() {
		flags |= oldOwnsRow
		if row = m.valueRow(c); row != c.mod() {
			flags |= oldFarRow
			size = unsafe.Sizeof(sharedRowOldVersion{})
		}
		if m.patches(c) != 0 {
			flags |= oldPatched
		}
	}
	made := m.allocOldVersion(flags, size, m.keepVersion(c))
	p := m.oldVersion(made)
	*p = oldVersion{}
	p.ownerKeyCell = ref
	p.olderVersion = c.newestOldVersion
	p.flags = flags
	p.packedDiskSize = packSize(m.historyBytesOf(c, ownsRow))
	p.fromRevMain = c.modRevMain
	p.fromRevSub = c.mod().Sub
	p.toRevMain = to.Main
	p.toRevSub = to.Sub
	if flags&(oldFarRow|oldIsCollection) != 0 {
		far := (*sharedRowOldVersion)(unsafe.Pointer(p))
		far.valueRowRevMain, far.valueRowRevSub = row.Main, row.Sub
	}
	if c.newestOldVersion != 0 {
		m.setJump(p, m.oldVersion(c.newestOldVersion))
	}
	return made
}

// setJump sets the jump pointer of p, whose next older version is next. A jump to freed versions
// counts as the end of the list.
func (m *indexMemory) setJump(p, next *oldVersion) {
	p.skipLink, p.skipToRevMain = p.olderVersion, next.toRevMain
	if next.skipLink == 0 || next.skipToRevMain <= m.compactedRev {
		return
	}
	if over := m.oldVersion(next.skipLink); over.skipRank == next.skipRank {
		p.skipRank = next.skipRank + 1
		p.skipLink = over.skipLink
		p.skipToRevMain = over.skipToRevMain
	}
}

// oldVersionAt returns the old version that a view at main sees of a cell whose current version is
// above the view, or 0 if there is none.
func (m *indexMemory) oldVersionAt(c *keyCell, main uint64) uint32 {
	ref := c.newestOldVersion
	for ref != 0 {
		p := m.oldVersion(ref)
		switch {
		case p.fromRevMain <= main:
			return ref
		case p.skipLink != 0 && p.skipToRevMain > main:
			ref = p.skipLink
		default:
			ref = p.olderVersion
		}
	}
	return 0
}

// diskBytes estimates what the cell's version takes on disk. A large value counts for the version
// that wrote it.
func (m *indexMemory) diskBytes(c *keyCell) int {
	n := c.keyLen() + recordOverhead
	if m.valueRow(c) == c.mod() {
		n += int(c.valueLen())
	}
	return n
}

const recordOverhead = 32 // row key, kind, numbers and Pebble's own few bytes

// packSize rounds a size to about three digits, so that it fits 16 bits: 11 of mantissa, 5 of
// exponent.
func packSize(n int) uint16 {
	exponent := 0
	for n >= 1<<11 {
		n >>= 1
		exponent++
	}
	return uint16(exponent<<11 | n)
}

func unpackSize(s uint16) int64 { return int64(s&(1<<11-1)) << (s >> 11) }

// queue is a FIFO queue. It consists of chunks, and gives access to any element by index.
type queue[T any] struct {
	chunks    [][]T
	headIndex int // elements already popped from the first chunk
	len       int
}

const queueChunk = 1024

func (q *queue[T]) push(v T) {
	if n := len(q.chunks); n == 0 || len(q.chunks[n-1]) == queueChunk {
		q.chunks = append(q.chunks, make([]T, 0, queueChunk))
	}
	last := &q.chunks[len(q.chunks)-1]
	*last = append(*last, v)
	q.len++
}

// at returns the i-th element from the front.
func (q *queue[T]) at(i int) T {
	i += q.headIndex
	return q.chunks[i/queueChunk][i%queueChunk]
}

// ref returns a pointer to the i-th element, which is valid until the element is popped.
func (q *queue[T]) ref(i int) *T {
	at := uint(i + q.headIndex)
	return &q.chunks[at/queueChunk][at%queueChunk]
}

func (q *queue[T]) pop() T {
	v := q.at(0)
	q.headIndex++
	q.len--
	if q.len == 0 {
		q.clear()
	} else if q.headIndex == queueChunk {
		q.chunks[0] = nil
		q.chunks, q.headIndex = q.chunks[1:], 0
	}
	return v
}

// popBack removes and returns the newest element.
func (q *queue[T]) popBack() T {
	n := len(q.chunks) - 1
	last := q.chunks[n]
	v := last[len(last)-1]
	q.chunks[n] = last[:len(last)-1]
	q.len--
	if q.len == 0 {
		q.clear()
	} else if len(q.chunks[n]) == 0 {
		q.chunks = q.chunks[:n]
	}
	return v
}

// bytes returns the memory that the queue takes.
func (q *queue[T]) bytes() int64 {
	return int64(len(q.chunks)) * queueChunk * int64(unsafe.Sizeof(*new(T)))
}

// clear keeps one chunk, so that a queue that is often empty does not allocate each time.
func (q *queue[T]) clear() {
	q.chunks[0] = q.chunks[len(q.chunks)-1][:0]
	q.chunks, q.headIndex = q.chunks[:1], 0
}

// before returns the number of elements in front of the first one for which reached is true.
// reached must be true for all elements after that one.
func (q *queue[T]) before(reached func(T) bool) int {
	low, high := 0, q.len
	for low < high {
		if mid := (low + high) / 2; reached(q.at(mid)) {
			high = mid
		} else {
			low = mid + 1
		}
	}
	return low
}
