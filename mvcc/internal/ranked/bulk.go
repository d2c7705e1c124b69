package ranked

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
)

// Bulk gathers entries for one tree, in any order. The zero value is empty and ready.
type Bulk struct {
	list   []Entry
	places []bulkPlace
	spare  []bulkPlace
	leaves []uint32
}

// bulkPlace is the place of one entry, or of several entries with the same place.
type bulkPlace struct {
	major     uint64
	at, first uint32 // indexes in the list: of the last of these entries, which stays, and of the first
}

const (
	bulkMax   = 1 << 20 // entries for which memory is kept
	radixMin  = 96      // with fewer, comparing them is cheaper than counting
	radixBits = 8
)

// Add appends an entry. Its strings must not change until PutAll returns.
func (b *Bulk) Add(e *Entry) { b.list = append(b.list, *e) }

// Len returns the number of entries.
func (b *Bulk) Len() int { return len(b.list) }

// Entry returns the i-th one added.
func (b *Bulk) Entry(i int) *Entry { return &b.list[i] }

// Reset takes all entries out.
func (b *Bulk) Reset() {
	if cap(b.list) > bulkMax {
		*b = Bulk{}
	}
	b.list, b.places = b.list[:0], b.places[:0]
}

// sort orders the places. Entries of the same place stay in the order in which they were added.
func (b *Bulk) sort() {
	b.places = slices.Grow(b.places[:0], len(b.list))
	for i := range b.list {
		b.places = append(b.places, bulkPlace{b.list[i].Major, uint32(i), uint32(i)})
	}
	if len(b.places) < radixMin {
		slices.SortFunc(b.places, func(x, y bulkPlace) int {
			if x.major != y.major {
				return cmp.Compare(x.major, y.major)
			}
			return cmp.Or(bytes.Compare(b.list[x.at].Name, b.list[y.at].Name), cmp.Compare(x.at, y.at))
		})
		return
	}
	b.radix()
	for i := 0; i < len(b.places); {
		end := i + 1
		for end < len(b.places) && b.places[end].major == b.places[i].major {
			end++
		}
		if end > i+1 {
			slices.SortStableFunc(b.places[i:end], func(x, y bulkPlace) int {
				return bytes.Compare(b.list[x.at].Name, b.list[y.at].Name)
			})
		}
		i = end
	}
}

// radix sorts by major, byte by byte from the last. It skips bytes that are equal in all majors.
func (b *Bulk) radix() {
	differ := uint64(0)
	for i := range b.places {
		differ |= b.places[i].major ^ b.places[0].major
	}
	b.spare = slices.Grow(b.spare[:0], len(b.places))[:len(b.places)]
	for shift := 0; shift < 64; shift += radixBits {
		if byte(differ>>shift) == 0 {
			continue
		}
		var at [1 << radixBits]uint32
		for i := range b.places {
			at[byte(b.places[i].major>>shift)]++
		}
		sum := uint32(0)
		for i, n := range at {
			at[i], sum = sum, sum+n
		}
		for _, p := range b.places {
			d := byte(p.major >> shift)
			b.spare[at[d]] = p
			at[d]++
		}
		b.places, b.spare = b.spare, b.places
	}
}

// unite keeps one entry for each place, and reports the entries that it replaces.
func (b *Bulk) unite(was func(i, by int, old *Entry)) {
	n := 0
	for _, p := range b.places {
		if n > 0 {
			last := &b.places[n-1]
			if last.major == p.major && bytes.Equal(b.list[last.at].Name, b.list[p.at].Name) {
				if was != nil {
					was(int(p.at), int(last.at), &b.list[last.at])
				}
				last.at = p.at
				continue
			}
		}
		b.places[n] = p
		n++
	}
	b.places = b.places[:n]
}

// PutAll does Put for all entries in the order in which they were added. Its cost is per leaf, not per entry, so a start fills trees with it. Unless
// was is nil, it is called for each entry that replaces another, with the numbers of both and the replaced entry. The second number is -1 if that
// entry was in the tree before.
func (f *Forest) PutAll(r *Root, b *Bulk, was func(i, by int, old *Entry)) {
	b.sort()
	b.unite(was)
	if !r.many && len(b.places) > 0 {
		f.putAllBare(r, b, was)
		return
	}
	for at, fetched := 0, 0; at < len(b.places); {
		n := f.putSome(r, b, b.places[at:], was)
		if at += n; n == 1 && at >= fetched {
			fetched = at + f.fetch(*r, b, b.places[at:])
		}
	}
}

// fetch brings the leaves of the first places into the processor's cache, so that it waits for all of them at once. It returns how many.
func (f *Forest) fetch(r Root, b *Bulk, places []bulkPlace) int {
	var refs [16]uint32
	var leaves [len(refs)]leaf
	n := min(len(places), len(refs))
	for i, p := range places[:n] {
		refs[i] = f.reach(f.root(r), r.layout, p.major, b.list[p.at].Name)
	}
	for i, ref := range refs[:n] {
		leaves[i] = f.leaf(ref)
	}
	for _, b := range leaves[:n] {
		b.warm()
	}
	return n
}

// putAllBare puts all into a tree without nodes.
func (f *Forest) putAllBare(r *Root, b *Bulk, was func(i, by int, old *Entry)) {
	l, ref := r.layout, r.at
	if ref != 0 {
		ref = f.ownLeaf(ref, l)
	}
	leaves := f.mergeAll(ref, l, b, b.places, was)
	r.at = leaves[0]
	if len(leaves) == 1 {
		return
	}
	n, size := f.newNode(true), nodeSize(true)
	for i, ref := range leaves {
		if i < 2 {
			n.insert(i, f.leafKid(ref, l))
		}
		size += f.Bytes(Root{at: ref, layout: l})
	}
	r.at, r.many = f.takeRow(row{n, size}), true
	f.hangAll(r, leaves[1:])
}

// putSome puts the first places that belong to one leaf, and returns how many there were.
func (f *Forest) putSome(r *Root, b *Bulk, places []bulkPlace, was func(i, by int, old *Entry)) int {
	f.grown = 0
	l, top := r.layout, f.root(*r)
	if int(top.total)+len(places) > math.MaxUint32 {
		panic(fmt.Sprintf("ranked: a tree of %d entries is full", top.total))
	}
	var p path
	p.find(f, top, l, places[0].major, b.list[places[0].at].Name)
	n := len(places)
	if next := p; next.next() {
		n = f.before(&next, l, b, places)
	}
	if e := &b.list[places[0].at]; n == 1 { // one new entry needs no merge
		at := Spot{path: p, leaf: p.leaf()}
		if at.spot = f.seek(f.leaf(at.leaf), l, e.Major, e.Name); !at.spot.found {
			f.PutAt(r, &at, e)
			return 1
		}
	}
	top = p.own(f)
	leaves := f.mergeAll(f.ownLeaf(p.leaf(), l), l, b, places[:n], was)
	d := p.depth - 1
	p.nodes[d].set(p.slots[d], f.leafKid(leaves[0], l))
	for d--; d >= 0; d-- {
		p.nodes[d].set(p.slots[d], nodeKid(p.nodes[d+1]))
	}
	f.setRoot(*r, top)
	f.hangAll(r, leaves)
	return n
}

// before counts the places in front of the leaf at the end of a path. At least the first one is.
func (f *Forest) before(next *path, l Layout, b *Bulk, places []bulkPlace) int {
	major := next.nodes[next.depth-1].major[next.slots[next.depth-1]]
	n := 1
	for ; n < len(places); n++ {
		p := &places[n]
		if p.major > major || p.major == major && f.compare(f.leaf(next.leaf()), l, l.head(), major, b.list[p.at].Name) <= 0 {
			break
		}
	}
	return n
}

// hangAll adds leaves to the tree, each behind the one before. The first is in the tree already. It adds their bytes to the tree's.
func (f *Forest) hangAll(r *Root, leaves []uint32) {
	l := r.layout
	for i := 1; i < len(leaves); i++ {
		f.grown = 0
		before := f.leaf(leaves[i-1])
		_, at := before.majorAt(l, firstBody(before, l), before.base(l).major)
		var p path
		p.find(f, f.root(*r), l, before.first(l), f.name(before, l, at))
		p.own(f)
		f.setRoot(*r, f.hang(&p, f.leafKid(leaves[i], l)))
	}
}

func firstBody(b leaf, l Layout) int {
	body, _ := span(b, l.head())
	return body
}

// mergeAll puts places into a leaf that is owned, or into no leaf, and returns the resulting leaves. They are good until the next call.
func (f *Forest) mergeAll(ref uint32, l Layout, b *Bulk, places []bulkPlace, was func(i, by int, old *Entry)) []uint32 {
	from := baseOf(l, &b.list[places[0].at])
	var into leaf
	at, used, flags := 0, 0, byte(0)
	if ref != 0 {
		into = f.leaf(ref)
		into.warm()
		at, used, from, flags = l.head(), into.used(), into.base(l), into.flags()
	}
	all, copied := f.wide[:0], at // the part of the leaf in front of copied is in all, or was replaced
	for i := range places {
		p := &places[i]
		e := &b.list[p.at]
		var end int
		var gone outside
		at, end = f.follow(into, l, at, used, p.major, e.Name)
		all = append(all, into[copied:at]...)
		if end > at {
			gone = f.replaced(into, l, at, p, was)
		}
		out := f.addOutside(e, gone)
		all = append(all, f.pack(l, from, e, out)...)
		flags |= out.flags(e)
		if gone.value != 0 && gone.value != out.value {
			f.dropBlob(gone.value, gone.valueLen)
		}
		at, copied = end, end
	}
	all = append(all, into[copied:used]...)
	f.wide = all
	if ref != 0 {
		f.grown -= int64(len(into))
		f.free(ref, into)
	}
	b.leaves = f.cutAll(b.leaves[:0], l, from, all, flags)
	return b.leaves
}

// replaced reports an entry of a leaf that is replaced, and returns its blobs.
func (f *Forest) replaced(b leaf, l Layout, at int, p *bulkPlace, was func(i, by int, old *Entry)) (gone outside) {
	if was != nil {
		var old Entry
		f.open(b, l, at, &old)
		was(int(p.first), -1, &old)
	}
	if b.blobs() {
		gone = b.outsideOf(l, at)
	}
	return gone
}

// follow looks for a place from the entry at off on. That entry ends at end. If there is no such entry, end equals at, the offset where it would
// begin.
func (f *Forest) follow(b leaf, l Layout, off, used int, major uint64, name []byte) (at, end int) {
	from := uint64(0)
	if l == Placed && used > 0 {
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

// cutAll packs entries into leaves of about the same size, and appends these to dst.
func (f *Forest) cutAll(dst []uint32, l Layout, from base, all []byte, flags byte) []uint32 {
	room := leafMax - l.head()
	parts := (len(all) + room - 1) / room
	target := (len(all) + parts - 1) / parts
	start := 0
	for off := 0; off < len(all); {
		_, end := span(all, off)
		if off > start && (end-start > room || off-start >= target) {
			dst = append(dst, f.build(l, from, all[start:off], flags))
			start = off
		}
		off = end
	}
	return append(dst, f.build(l, from, all[start:], flags))
}
