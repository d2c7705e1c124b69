package ranked

import (
	"bytes"
	"encoding/binary"
	"sync/atomic"
	"unsafe"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// A leaf is one slot: a header, followed by the entries in order without gaps.
//
//	0  references, atomic
//	4  entries
//	6  bytes in use, including the header
//	8  offset of the last entry, so that appending need not search for it
//	10 size of the slot, a multiple of 8, and flags
//	12 base of RevMain   (not Scored)
//	20 base of OrderKey  (Positional only)
type leaf []byte

const (
	leafMax  = 1024        // bytes in use; a leaf that would have more is split. See halve for the exception
	leafMin  = leafMax / 4 // a smaller leaf is merged with a neighbour if possible
	mergeMax = leafMax * 3 / 4

	headCommon = 12

	hasBlobs       = 1 << 0 // some entry may have blobs
	hasOffloadable = 1 << 1 // some entry may have a value for Offload to drop
	leafFlags      = hasBlobs | hasOffloadable

	cacheLine = 64
)

// head is where the entries begin.
func (l EntryLayout) head() int {
	switch l {
	case Hashed:
		return headCommon + 8
	case Scored:
		return headCommon
	}
	return headCommon + 16
}

func (le leaf) refs() *uint32 { return (*uint32)(unsafe.Pointer(unsafe.SliceData(le))) }

func (le leaf) count() int        { return int(binary.LittleEndian.Uint16(le[4:])) }
func (le leaf) setCount(n int)    { binary.LittleEndian.PutUint16(le[4:], uint16(n)) }
func (le leaf) used() int         { return int(binary.LittleEndian.Uint16(le[6:])) }
func (le leaf) setUsed(n int)     { binary.LittleEndian.PutUint16(le[6:], uint16(n)) }
func (le leaf) last() int         { return int(binary.LittleEndian.Uint16(le[8:])) }
func (le leaf) setLast(n int)     { binary.LittleEndian.PutUint16(le[8:], uint16(n)) }
func (le leaf) flags() byte       { return le[10] & leafFlags }
func (le leaf) blobs() bool       { return le[10]&hasBlobs != 0 }
func (le leaf) offloadable() bool { return le[10]&hasOffloadable != 0 }

// storeSize stores the slot size of a new leaf, next to its flags.
func (f *Forest) storeSize(b leaf) {
	flags := b.flags()
	binary.LittleEndian.PutUint16(b[10:], uint16(len(b))|uint16(flags))
	if flags&hasOffloadable != 0 {
		f.offloadableBytes += int64(len(b))
	}
}

// mark adds flags to a leaf. It stores nothing if they are set already: an unneeded store stalls
// the next read of the size, which is in the same byte.
func (f *Forest) mark(b leaf, flags byte) {
	if flags &^= b.flags(); flags != 0 {
		f.addFlags(b, flags)
	}
}

func (f *Forest) addFlags(b leaf, flags byte) {
	if flags&hasOffloadable != 0 {
		f.offloadableBytes += int64(len(b))
	}
	b[10] |= flags
}

// free gives the slot of a leaf back.
func (f *Forest) free(ref uint32, b leaf) {
	if b.offloadable() {
		f.offloadableBytes -= int64(len(b))
	}
	f.leafArena.Free(slab.SlotRef(ref))
}

func (le leaf) baseMain() uint64  { return binary.LittleEndian.Uint64(le[12:]) }
func (le leaf) baseMajor() uint64 { return binary.LittleEndian.Uint64(le[20:]) }

func (le leaf) base(l EntryLayout) (from leafDeltaBase) {
	if l != Scored {
		from.mainRev = le.baseMain()
	}
	if l == Positional {
		from.orderKey = le.baseMajor()
	}
	return from
}

// leaf returns the slot of a reference, in its full size.
func (f *Forest) leaf(ref uint32) leaf {
	p := f.leafArena.Shared(slab.SlotRef(ref))
	return unsafe.Slice((*byte)(p), int(*(*uint16)(unsafe.Add(p, 10))&^7))
}

// slot allocates a leaf without writing to it. The caller calls sized next.
func (f *Forest) slot(size int) (uint32, leaf) {
	size = slab.Size(size)
	ref := f.leafArena.Alloc(size)
	f.grownBytes += int64(size)
	return uint32(ref), f.leafArena.Bytes(ref, size)
}

// build packs entries into a new leaf.
func (f *Forest) build(l EntryLayout, from leafDeltaBase, entries []byte, flags byte) uint32 {
	head := l.head()
	ref, b := f.slot(head + len(entries))
	atomic.StoreUint32(b.refs(), 1)
	b[10] = flags
	f.storeSize(b)
	b.setUsed(head + len(entries))
	if l != Scored {
		binary.LittleEndian.PutUint64(b[12:], from.mainRev)
	}
	if l == Positional {
		binary.LittleEndian.PutUint64(b[20:], from.orderKey)
	}
	copy(b[head:], entries)
	n, last := 0, 0
	for off := 0; off < len(entries); n++ {
		last = off
		_, off = span(entries, off)
	}
	b.setCount(n)
	b.setLast(head + last)
	return ref
}

// leafPosition is a position in a leaf.
type leafPosition struct {
	entryOffset     int // offset of the entry there, or of the next one
	prevEntryOffset int // offset of the previous entry, if any
	rank            int // number of entries before it
	found           bool
}

// seek looks for a position.
func (f *Forest) seek(b leaf, l EntryLayout, major uint64, name []byte) (s leafPosition) {
	used := b.used()
	b = b[:used:len(b)]
	b.prefetch()
	var from uint64
	if l == Positional {
		from = b.baseMajor()
	}
	for s.entryOffset = l.head(); s.entryOffset < used; s.rank++ {
		p, end := span(b, s.entryOffset)
		m, p := b.majorAt(l, p, from)
		if m >= major {
			if m > major {
				return s
			}
			if c := bytes.Compare(f.name(b, l, p), name); c >= 0 {
				s.found = c == 0
				return s
			}
		}
		s.prevEntryOffset, s.entryOffset = s.entryOffset, end
	}
	return s
}

// seekLast is seek for a position that is probably at the end.
func (f *Forest) seekLast(b leaf, l EntryLayout, major uint64, name []byte) leafPosition {
	off := b.last()
	switch c := f.compare(b, l, off, major, name); {
	case c < 0:
		return leafPosition{entryOffset: b.used(), prevEntryOffset: off, rank: b.count()}
	case c == 0:
		// prevEntryOffset is needed only for deletions, which do not use this function
		return leafPosition{entryOffset: off, rank: b.count() - 1, found: true}
	}
	return f.seek(b, l, major, name)
}

// compare compares the entry at off with a position.
func (f *Forest) compare(b leaf, l EntryLayout, off int, major uint64, name []byte) int {
	p, _ := span(b, off)
	m, p := b.majorAt(l, p, b.base(l).orderKey)
	if m != major {
		if m < major {
			return -1
		}
		return 1
	}
	return bytes.Compare(f.name(b, l, p), name)
}

// first returns the major of the first entry.
func (le leaf) first(l EntryLayout) uint64 {
	p, _ := span(le, l.head())
	m, _ := le.majorAt(l, p, le.base(l).orderKey)
	return m
}

// skip is where the n-th entry from off on begins.
func (le leaf) skip(off, n int) int {
	for range n {
		_, off = span(le, off)
	}
	return off
}

// splice replaces a number of bytes at off with an entry. The leaf must be unshared. It moves if
// its slot is too small, or far too large. If the last entry is removed, prev is the offset of the
// entry before it. The caller updates the number of entries.
func (f *Forest) splice(ref uint32, off, removed, prev int, entry []byte) uint32 {
	b := f.leaf(ref)
	used, last := b.used(), b.last()
	after := used - removed + len(entry)
	switch {
	case off == used:
		last = off
	case off < last || removed == 0:
		last += len(entry) - removed
	case len(entry) == 0:
		last = prev
	}
	if after > len(b) || after <= len(b)/2 && slab.Size(after) < len(b) {
		to, wide := f.slot(after)
		copy(wide, b[:off])
		copy(wide[off+len(entry):], b[off+removed:used])
		f.storeSize(wide)
		f.grownBytes -= int64(len(b))
		f.free(ref, b)
		ref, b = to, wide
	} else if len(entry) != removed {
		copy(b[off+len(entry):], b[off+removed:used])
	}
	copy(b[off:], entry)
	b.setUsed(after)
	b.setLast(last)
	return ref
}

// halve is splice for a leaf that becomes too full. It splits the leaf where the larger half is
// smallest. A half is hardly ever larger than leafMax, since an entry takes at most half of that.
func (f *Forest) halve(ref uint32, l EntryLayout, off, removed int, entry []byte, flags byte) (left, right uint32) {
	b := f.leaf(ref)
	all := append(f.splitMergeBuf[:0], b[l.head():off]...)
	all = append(all, entry...)
	all = append(all, b[off+removed:b.used()]...)
	f.splitMergeBuf = all
	at := 0
	for {
		_, end := span(all, at)
		if at > 0 && end > len(all)-at || end == len(all) {
			break
		}
		at = end
	}
	from := b.base(l)
	f.grownBytes -= int64(len(b))
	flags |= b.flags()
	left, right = f.build(l, from, all[:at], flags), f.build(l, from, all[at:], flags)
	f.free(ref, b)
	return left, right
}

// merge combines two unshared neighbours into one leaf. It returns 0 if that would be too full.
func (f *Forest) merge(left, right uint32, l EntryLayout) uint32 {
	a, b := f.leaf(left), f.leaf(right)
	if a.used()+b.used()-l.head() > mergeMax {
		return 0
	}
	from := a.base(l)
	all := append(f.splitMergeBuf[:0], a[l.head():a.used()]...)
	all = f.rebase(all, b, l, from)
	f.splitMergeBuf = all
	if l.head()+len(all) > leafMax {
		return 0
	}
	f.grownBytes -= int64(len(a) + len(b))
	merged := f.build(l, from, all, a.flags()|b.flags())
	f.free(left, a)
	f.free(right, b)
	return merged
}

// prefetch reads one byte of every cache line. A walk finds each entry from the previous one, and
// would wait for the cache lines one by one. These reads fetch all of them at once.
//
//go:noinline
func (le leaf) prefetch() (x byte) {
	for i := cacheLine; i < len(le); i += cacheLine {
		x |= le[i]
	}
	return x // nobody uses the result, but the compiler must not drop the reads
}
