package ranked

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
)

// BulkInsert gathers entries for one tree, in any order. The zero value is empty and ready.
type BulkInsert struct {
	entries       []Entry
	sortKeys      []bulkKey
	spareSortKeys []bulkKey
	leafHandles   []uint32
}

// bulkKey is the position of one entry, or of several entries with the same position.
type bulkKey struct {
	orderKey                        uint64
	lastEntryIndex, firstEntryIndex uint32 // indexes in the list: of the last of these entries, which stays, and of the first
}

const (
	bulkMax   = 1 << 20 // the largest capacity, in entries, that is reused
	radixMin  = 96      // with fewer, comparing them is cheaper than counting
	radixBits = 8
)

// Add appends an entry. Its strings must not change until PutAll returns.
func (b *BulkInsert) Add(e *Entry) { b.entries = append(b.entries, *e) }

// Len returns the number of entries.
func (b *BulkInsert) Len() int { return len(b.entries) }

// Entry returns the i-th one added.
func (b *BulkInsert) Entry(i int) *Entry { return &b.entries[i] }

// Reset takes all entries out.
func (b *BulkInsert) Reset() {
	if cap(b.entries) > bulkMax {
		*b = BulkInsert{}
	}
	b.entries, b.sortKeys = b.entries[:0], b.sortKeys[:0]
}

// sort orders the keys. Entries with the same position stay in the order in which they were added.
func (b *BulkInsert) sort() {
	b.sortKeys = slices.Grow(b.sortKeys[:0], len(b.entries))
	for i := range b.entries {
		b.sortKeys = append(b.sortKeys, bulkKey{b.entries[i].OrderKey, uint32(i), uint32(i)})
	}
	if len(b.sortKeys) < radixMin {
		slices.SortFunc(b.sortKeys, func(x, y bulkKey) int {
			if x.orderKey != y.orderKey {
				return cmp.Compare(x.orderKey, y.orderKey)
			}
			return cmp.Or(bytes.Compare(b.entries[x.lastEntryIndex].Name, b.entries[y.lastEntryIndex].Name),
				cmp.Compare(x.lastEntryIndex, y.lastEntryIndex))
		})
		return
	}
	b.radix()
	for i := 0; i < len(b.sortKeys); {
		end := i + 1
		for end < len(b.sortKeys) && b.sortKeys[end].orderKey == b.sortKeys[i].orderKey {
			end++
		}
		if end > i+1 {
			slices.SortStableFunc(b.sortKeys[i:end], func(x, y bulkKey) int {
				return bytes.Compare(b.entries[x.lastEntryIndex].Name, b.entries[y.lastEntryIndex].Name)
			})
		}
		i = end
	}
}

// radix sorts by major, byte by byte from the last. It skips bytes that are equal in all majors.
func (b *BulkInsert) radix() {
	differ := uint64(0)
	for i := range b.sortKeys {
		differ |= b.sortKeys[i].orderKey ^ b.sortKeys[0].orderKey
	}
	b.spareSortKeys = slices.Grow(b.spareSortKeys[:0], len(b.sortKeys))[:len(b.sortKeys)]
	for shift := 0; shift < 64; shift += radixBits {
		if byte(differ>>shift) == 0 {
			continue
		}
		var at [1 << radixBits]uint32
		for i := range b.sortKeys {
			at[byte(b.sortKeys[i].orderKey>>shift)]++
		}
		sum := uint32(0)
		for i, n := range at {
			at[i], sum = sum, sum+n
		}
		for _, p := range b.sortKeys {
			d := byte(p.orderKey >> shift)
			b.spareSortKeys[at[d]] = p
			at[d]++
		}
		b.sortKeys, b.spareSortKeys = b.spareSortKeys, b.sortKeys
	}
}

// deduplicate keeps one entry for each position, and reports the entries that it replaces.
func (b *BulkInsert) deduplicate(onReplace func(i, by int, old *Entry)) {
	n := 0
	for _, p := range b.sortKeys {
		if n > 0 {
			last := &b.sortKeys[n-1]
			if last.orderKey == p.orderKey && bytes.Equal(b.entries[last.lastEntryIndex].Name, b.entries[p.lastEntryIndex].Name) {
				if onReplace != nil {
					onReplace(int(p.lastEntryIndex), int(last.lastEntryIndex), &b.entries[last.lastEntryIndex])
				}
				last.lastEntryIndex = p.lastEntryIndex
				continue
			}
		}
		b.sortKeys[n] = p
		n++
	}
	b.sortKeys = b.sortKeys[:n]
}

// PutAll calls Put for all entries in the order in which they were added. Its cost is per leaf, not
// per entry, so startup uses it to fill trees. Unless onReplace is nil, it is called for each entry
// that replaces another, with the indexes of both and the replaced entry. The second index is -1 if
// that entry was already in the tree.
func (f *Forest) PutAll(r *Root, b *BulkInsert, onReplace func(i, by int, old *Entry)) {
	b.sort()
	b.deduplicate(onReplace)
	if r.small() != 0 {
		b.sortKeys = slices.Delete(b.sortKeys, 0, f.putAllSmall(r, b, onReplace))
	}
	if !r.hasInnerNodes() && len(b.sortKeys) > 0 {
		f.putAllBare(r, b, onReplace)
		return
	}
	for at, fetched := 0, 0; at < len(b.sortKeys); {
		n := f.putSome(r, b, b.sortKeys[at:], onReplace)
		if at += n; n == 1 && at >= fetched {
			fetched = at + f.prefetch(*r, b, b.sortKeys[at:])
		}
	}
}

// prefetch brings the leaves of the first few positions into the CPU's cache, so that the cache
// misses overlap. It returns how many.
func (f *Forest) prefetch(r Root, b *BulkInsert, positions []bulkKey) int {
	var refs [16]uint32
	var leaves [len(refs)]leaf
	n := min(len(positions), len(refs))
	for i, p := range positions[:n] {
		refs[i] = f.reach(f.root(r), r.layout(), p.orderKey, b.entries[p.lastEntryIndex].Name)
	}
	for i, ref := range refs[:n] {
		leaves[i] = f.leaf(ref)
	}
	for _, b := range leaves[:n] {
		b.prefetch()
	}
	return n
}

// putAllBare puts all into a tree without nodes.
func (f *Forest) putAllBare(r *Root, b *BulkInsert, onReplace func(i, by int, old *Entry)) {
	l, ref := r.layout(), r.index()
	if ref != 0 {
		ref = f.ownLeaf(ref, l)
	}
	f.setLeaves(r, f.mergeAll(ref, l, b, b.sortKeys, onReplace))
}

// setLeaves makes a tree without nodes consist of these leaves, at least one.
func (f *Forest) setLeaves(r *Root, leaves []uint32) {
	l := r.layout()
	r.setIndex(leaves[0])
	if len(leaves) == 1 {
		return
	}
	n, size := f.newNode(true), nodeSize(true)
	for i, ref := range leaves {
		if i < 2 {
			n.insert(i, f.leafChild(ref, l))
		}
		size += f.Bytes(rootOf(ref, l, 0))
	}
	r.setTree(f.allocRow(treeRecord{n, size}))
	f.attachAll(r, leaves[1:])
}

// putSome puts the leading entries that belong to one leaf, and returns how many there were.
func (f *Forest) putSome(r *Root, b *BulkInsert, positions []bulkKey, onReplace func(i, by int, old *Entry)) int {
	f.grownBytes = 0
	l, top := r.layout(), f.root(*r)
	if int(top.totalEntries)+len(positions) > math.MaxUint32 {
		panic(fmt.Sprintf("ranked: a tree of %d entries is full", top.totalEntries))
	}
	var p treePath
	p.find(f, top, l, positions[0].orderKey, b.entries[positions[0].lastEntryIndex].Name)
	n := len(positions)
	if next := p; next.next() {
		n = f.before(&next, l, b, positions)
	}
	if e := &b.entries[positions[0].lastEntryIndex]; n == 1 { // one new entry needs no merge
		at := TreePosition{path: p, leafHandle: p.leaf()}
		at.inLeaf = f.seek(f.leaf(at.leafHandle), l, e.OrderKey, e.Name)
		if !at.inLeaf.found {
			f.PutAt(r, &at, e)
			return 1
		}
	}
	top = p.own(f)
	leaves := f.mergeAll(f.ownLeaf(p.leaf(), l), l, b, positions[:n], onReplace)
	d := p.depth - 1
	p.nodes[d].set(p.childIndexes[d], f.leafChild(leaves[0], l))
	for d--; d >= 0; d-- {
		p.nodes[d].set(p.childIndexes[d], nodeChild(p.nodes[d+1]))
	}
	f.setRoot(*r, top)
	f.attachAll(r, leaves)
	return n
}

// before counts the positions that precede the leaf at the end of a path. At least the first one
// does.
func (f *Forest) before(next *treePath, l EntryLayout, b *BulkInsert, positions []bulkKey) int {
	major := next.nodes[next.depth-1].firstOrderKeys[next.childIndexes[next.depth-1]]
	n := 1
	for ; n < len(positions); n++ {
		p := &positions[n]
		if p.orderKey > major || p.orderKey == major &&
			f.compare(f.leaf(next.leaf()), l, l.head(), major, b.entries[p.lastEntryIndex].Name) <= 0 {
			break
		}
	}
	return n
}

// attachAll adds leaves to the tree, each after the previous one. The first is already in the tree.
// It adds their bytes to the tree's total.
func (f *Forest) attachAll(r *Root, leaves []uint32) {
	l := r.layout()
	for i := 1; i < len(leaves); i++ {
		f.grownBytes = 0
		before := f.leaf(leaves[i-1])
		_, at := before.majorAt(l, firstBody(before, l), before.base(l).orderKey)
		var p treePath
		p.find(f, f.root(*r), l, before.first(l), f.name(before, l, at))
		p.own(f)
		f.setRoot(*r, f.attach(&p, f.leafChild(leaves[i], l)))
	}
}

func firstBody(b leaf, l EntryLayout) int {
	body, _ := span(b, l.head())
	return body
}

// mergeAll merges entries into an unshared leaf, or into nothing if ref is 0, and returns the
// resulting leaves. The slice is valid until the next call.
func (f *Forest) mergeAll(ref uint32, l EntryLayout, b *BulkInsert, positions []bulkKey, onReplace func(i, by int, old *Entry)) []uint32 {
	from := baseOf(l, &b.entries[positions[0].lastEntryIndex])
	var into leaf
	at := 0
	used := 0
	flags := byte(0)
	if ref != 0 {
		into = f.leaf(ref)
		into.prefetch()
		at = l.head()
		used = into.used()
		from = into.base(l)
		flags = into.flags()
	}
	all, copied := f.splitMergeBuf[:0], at // the part of the leaf before copied is in all, or was replaced
	for i := range positions {
		p := &positions[i]
		e := &b.entries[p.lastEntryIndex]
		var end int
		var oldBlobs entryBlobs
		at, end = f.seekFrom(into, l, at, used, p.orderKey, e.Name)
		all = append(all, into[copied:at]...)
		if end > at {
			oldBlobs = f.replaced(into, l, at, p, onReplace)
		}
		out := f.addBlobs(e, oldBlobs)
		all = append(all, f.pack(l, from, e, out)...)
		flags |= out.flags(e)
		if oldBlobs.value != 0 && oldBlobs.value != out.value {
			f.dropBlob(oldBlobs.value, oldBlobs.valueLen)
		}
		at, copied = end, end
	}
	all = append(all, into[copied:used]...)
	f.splitMergeBuf = all
	if ref != 0 {
		f.grownBytes -= int64(len(into))
		f.free(ref, into)
	}
	b.leafHandles = f.packLeaves(b.leafHandles[:0], l, from, all, flags)
	return b.leafHandles
}

// replaced reports an entry of a leaf that is replaced, and returns its blobs.
func (f *Forest) replaced(b leaf, l EntryLayout, at int, p *bulkKey, onReplace func(i, by int, old *Entry)) (gone entryBlobs) {
	if onReplace != nil {
		var old Entry
		f.unpack(b, l, at, &old)
		onReplace(int(p.firstEntryIndex), -1, &old)
	}
	if b.blobs() {
		gone = b.blobsOf(l, at)
	}
	return gone
}

// seekFrom looks for a position, starting with the entry at off. The entry found begins at at and
// ends at end. If there is no such entry, end equals at, the offset where it would begin.
func (f *Forest) seekFrom(b leaf, l EntryLayout, off, used int, major uint64, name []byte) (at, end int) {
	from := uint64(0)
	if l == Positional && used > 0 {
		from = b.baseMajor()
	}
	for off < used {
		p, next := span(b, off)
		m, p := b.majorAt(l, p, from)
		if m > major {
			break
		}
		if m == major {
			c := bytes.Compare(f.name(b, l, p), name)
			if c == 0 {
				return off, next
			} else if c > 0 {
				break
			}
		}
		off = next
	}
	return off, off
}

// packLeaves packs entries into leaves of about the same size, and appends these to dst.
func (f *Forest) packLeaves(dst []uint32, l EntryLayout, from leafDeltaBase, all []byte, flags byte) []uint32 {
	capacity := leafMax - l.head()
	parts := (len(all) + capacity - 1) / capacity
	target := (len(all) + parts - 1) / parts
	start := 0
	for off := 0; off < len(all); {
		_, end := span(all, off)
		if off > start && (end-start > capacity || off-start >= target) {
			dst = append(dst, f.build(l, from, all[start:off], flags))
			start = off
		}
		off = end
	}
	return append(dst, f.build(l, from, all[start:], flags))
}
