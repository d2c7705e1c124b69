package mvcc

import (
	"runtime"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// PrefetchMax is how many keys one call of Prefetch can take.
const PrefetchMax = 32

// Prefetcher is the scratch space of Prefetch. Each goroutine needs its own.
type Prefetcher struct {
	hashes      [PrefetchMax]uint64
	lists       [PrefetchMax][]uint64
	depths      [PrefetchMax]uint8
	refs        [PrefetchMax]uint32
	cells       [PrefetchMax]*cell
	colls       [PrefetchMax]*collection
	oldVersions [2 * PrefetchMax]*oldVersion // those of the cells, followed by those of the collections' elements
	sink        uint64                       // collects what was read, so that the compiler does not remove the reads
}

// Prefetch brings the memory that Lookup of the keys will read into the processor's caches. It
// ignores keys after the first PrefetchMax. It is a hint: it returns nothing and changes nothing.
//
// A Lookup waits for memory about four times, and each address is known only from the one before:
// directory, segment, cell, value; for a small collection, cell, collection and leaf. One after the
// other, 32 keys would wait 128 times. Prefetch goes stage by stage, so the processor waits for 32
// independent addresses at once.
func (v View) Prefetch(p *Prefetcher, ks Keyspace, keys [][]byte) {
	sp := v.space(ks)
	if sp == nil || len(keys) < 2 {
		return
	}
	keys = keys[:min(len(keys), PrefetchMax)]
	p.segments(sp.table, v.s.hash, keys)
	for i := range keys {
		if list := p.lists[i]; len(list) > 0 {
			p.sink += list[int(uint64(uint32(p.hashes[i])<<p.depths[i])*uint64(len(list))>>32)]
		}
	}
	p.find(v.s, len(keys))
	for i := range keys {
		if c := p.cells[i]; c != nil && c.valueLen > tinyMax && c.flags&(cellCold|cellTombstone) == 0 {
			p.sink += uint64(*(*byte)(v.s.values.Pointer(slab.Ref(c.value))))
		}
	}
	p.collections(v.s, len(keys))
}

// PrefetchWrites is Prefetch for commands that will write the keys. A superseded version of a key
// or element is linked to the previous old version and to the target of that one's jump, which
// costs two more cache misses. The store remembers the cells that were found, which saves these
// commands the lookup. Only the applier may call it.
func (v View) PrefetchWrites(p *Prefetcher, ks Keyspace, keys [][]byte) {
	clear(p.cells[:])
	clear(p.colls[:])
	clear(p.oldVersions[:])
	clear(p.refs[:])
	v.Prefetch(p, ks, keys)
	v.s.expected = v.s.prefetched[:copy(v.s.prefetched[:], p.refs[:min(len(keys), PrefetchMax)])]
	for i, c := range p.cells {
		if c != nil && c.history != 0 {
			p.oldVersions[i] = v.s.oldVersion(c.history)
		}
	}
	for i, k := range p.colls {
		if k != nil && k.history != 0 {
			p.oldVersions[PrefetchMax+i] = v.s.oldVersion(k.history)
		}
	}
	p.readOldVersions() // separately from the next loop, whose branches would serialize the reads
	for i, next := range p.oldVersions {
		if next == nil {
			continue
		}
		if p.oldVersions[i] = nil; next.jump != 0 && next.jumpTo > v.s.compacted {
			p.oldVersions[i] = v.s.oldVersion(next.jump)
		}
	}
	p.readOldVersions()
}

// readOldVersions reads both ends of each old version, which may span two cache lines.
func (p *Prefetcher) readOldVersions() {
	for _, old := range &p.oldVersions {
		if old != nil {
			p.sink += old.toMain + uint64(old.rank)
		}
	}
}

// collections reads the heads of collections. If a collection is a single leaf, it reads that
// leaf's head as well.
func (p *Prefetcher) collections(s *Store, n int) {
	some := false
	for i, c := range p.cells[:n] {
		p.colls[i] = nil
		if c != nil && c.collection() {
			p.colls[i], some = s.collection(c.handle()), true
		}
	}
	if !some {
		return
	}
	for _, k := range p.colls[:n] {
		if k != nil {
			p.sink += k.changes
		}
	}
	for _, k := range p.colls[:n] {
		if k != nil {
			p.sink += s.forest.Touch(k.root)
		}
	}
}

// segments finds the segment of each key.
func (p *Prefetcher) segments(t *table, h hasher, keys [][]byte) {
	for i, key := range keys {
		hash := h.name(key)
		p.hashes[i], p.lists[i], p.cells[i] = hash, nil, nil
		if d := t.root[hash>>tagBits]; d != nil {
			if s := d.at(uint32(hash)); s.n > 0 {
				p.lists[i], p.depths[i] = t.entries(s), s.depth
			}
		}
	}
}

// find finds the first cell with each key's tag, which is almost always that of the key, and reads
// its head.
func (p *Prefetcher) find(s *Store, n int) {
	for i := range n {
		tag := uint32(p.hashes[i])
		list := p.lists[i]
		if j := seek(list, tag, p.depths[i]); j < len(list) && uint32(list[j]>>32) == tag {
			p.refs[i] = uint32(list[j])
			p.cells[i] = s.cell(p.refs[i])
		}
	}
	for _, c := range p.cells[:n] {
		if c != nil {
			p.sink += c.modMain + uint64(c.flags)
		}
	}
}

// prefetchOwners brings the cells of the oldest superseded versions into the CPU's caches, since
// freeOldVersion reads them. It returns the number of versions covered.
func (x *index) prefetchOwners() int {
	var cells [PrefetchMax]*cell
	n, sink := min(x.oldVersions.len, len(cells)), uint32(0)
	for i := range n {
		if p := x.oldVersion(x.oldVersions.at(i)); p.flags&oldIsElement == 0 {
			cells[i] = x.cell(p.owner)
		}
	}
	for _, c := range cells[:n] {
		if c != nil {
			sink += c.history
		}
	}
	runtime.KeepAlive(sink)
	return n
}
