package mvcc

import (
	"iter"
	"math"
	"runtime"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// PrefetchMax is how many keys one call of Prefetch can take.
const PrefetchMax = 32

// Prefetcher is the scratch space of Prefetch. Each goroutine needs its own.
type Prefetcher struct {
	keyHashes       [PrefetchMax]uint64
	segmentEntries  [PrefetchMax][]uint64
	segmentDepths   [PrefetchMax]uint8
	keyHandles      [PrefetchMax]uint32
	cells           [PrefetchMax]*keyCell
	colls           [PrefetchMax]*collectionHeader
	oldVersions     [2 * PrefetchMax]*oldVersion // those of the cells, followed by those of the collections' elements
	antiOptimizeSum uint64                       // collects what was read, so that the compiler does not remove the reads
}

// Prefetch brings the memory that Lookup of the keys will read into the processor's caches. It
// ignores keys after the first PrefetchMax. It is a hint: it returns nothing and changes nothing.
//
// A Lookup waits for memory about four times, and each address is known only from the one before:
// directory, segment, cell, value; for a small collection, cell, collection and leaf. One after the
// other, 32 keys would wait 128 times. Prefetch goes stage by stage, so the processor waits for 32
// independent addresses at once.
func (v View) Prefetch(p *Prefetcher, ks KeyspaceID, keys [][]byte) {
	sp := v.space(ks)
	if sp == nil || len(keys) < 2 {
		return
	}
	keys = keys[:min(len(keys), PrefetchMax)]
	for i, key := range keys {
		p.keyHashes[i] = v.store.keyHasher.name(key)
	}
	p.segments(sp.hashTable, len(keys))
	p.find(v.store, len(keys))
	for i := range keys {
		if c := p.cells[i]; c != nil && c.valueLen() > tinyMax && !c.cold() {
			p.antiOptimizeSum += uint64(*(*byte)(v.store.valueArena.Pointer(c.slot())))
		}
	}
	p.collections(v.store, len(keys))
}

// PrefetchHashes is Prefetch for EachWithHash.
func (v View) PrefetchHashes(p *Prefetcher, ks KeyspaceID, hashes []uint64) {
	if sp := v.space(ks); sp != nil {
		n := copy(p.keyHashes[:], hashes)
		p.segments(sp.hashTable, n)
		p.find(v.store, n)
	}
}

// PrefetchWrites is Prefetch for commands that will write the keys. A superseded version of a key
// or element is linked to the previous old version and to the target of that one's jump, which
// costs two more cache misses. The store remembers the cells that were found, which saves these
// commands the lookup. Only the applier may call it.
func (v View) PrefetchWrites(p *Prefetcher, ks KeyspaceID, keys [][]byte) {
	clear(p.cells[:])
	clear(p.colls[:])
	clear(p.oldVersions[:])
	clear(p.keyHandles[:])
	v.Prefetch(p, ks, keys)
	v.store.expectedCells = v.store.prefetchedCells[:copy(v.store.prefetchedCells[:], p.keyHandles[:min(len(keys), PrefetchMax)])]
	for i, c := range p.cells {
		if c != nil && c.newestOldVersion != 0 {
			p.oldVersions[i] = v.store.oldVersion(c.newestOldVersion)
		}
	}
	var newest [PrefetchMax]uint32 // read in a loop of their own, so that their cache misses overlap
	for i, k := range p.colls {
		if k != nil {
			newest[i] = v.store.newestOldElement(k)
		}
	}
	for i, ref := range &newest {
		if ref != 0 {
			p.oldVersions[PrefetchMax+i] = v.store.oldVersion(ref)
		}
	}
	p.readOldVersions() // separately from the next loop, whose branches would serialize the reads
	for i, next := range p.oldVersions {
		if next == nil {
			continue
		}
		p.oldVersions[i] = nil
		if next.skipLink != 0 && next.skipToRevMain > v.store.compactedRev {
			p.oldVersions[i] = v.store.oldVersion(next.skipLink)
		}
	}
	p.readOldVersions()
	if sp := v.space(ks); sp != nil && len(keys) > 1 { // creating or deleting a key needs this table too
		p.segments(sp.tombstoneTable, min(len(keys), PrefetchMax))
	}
}

// readOldVersions reads both ends of each old version, which may span two cache lines.
func (p *Prefetcher) readOldVersions() {
	for _, old := range &p.oldVersions {
		if old != nil {
			p.antiOptimizeSum += old.toRevMain + uint64(old.skipRank)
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
			p.antiOptimizeSum += k.modRevMain + uint64(k.flags)
		}
	}
	for _, k := range p.colls[:n] {
		if k != nil {
			p.antiOptimizeSum += s.elementTrees.Touch(k.elementTree)
		}
	}
}

// segments finds the segment of each key, and reads the entry at which its search begins.
func (p *Prefetcher) segments(t *keyHashTable, n int) {
	for i, hash := range p.keyHashes[:n] {
		p.segmentEntries[i] = nil
		p.cells[i] = nil
		if d := t.rootDirectories[hash>>tagBits%(1<<rootBits)]; d != nil {
			if s := d.at(uint32(hash)); s.entryCount > 0 {
				p.segmentEntries[i], p.segmentDepths[i] = t.entries(s), s.depthBits
			}
		}
	}
	for i, list := range p.segmentEntries[:n] {
		if len(list) > 0 {
			p.antiOptimizeSum += list[int(uint64(uint32(p.keyHashes[i])<<p.segmentDepths[i])*uint64(len(list))>>32)]
		}
	}
}

// find finds the first cell with each key's tag, which is almost always that of the key, and reads
// its head.
func (p *Prefetcher) find(s *Store, n int) {
	for i := range n {
		tag := uint32(p.keyHashes[i])
		list := p.segmentEntries[i]
		if j := seek(list, tag, p.segmentDepths[i]); j < len(list) && uint32(list[j]>>32) == tag {
			p.keyHandles[i] = uint32(list[j])
			p.cells[i] = s.cell(p.keyHandles[i])
		}
	}
	for _, c := range p.cells[:n] {
		if c != nil {
			p.antiOptimizeSum += c.modRevMain + uint64(c.flags)
		}
	}
}

// prefetchOwners brings the cells of the oldest superseded versions into the CPU's caches, since
// freeOldVersion reads them. It returns the number of versions covered.
func (ki *keyIndex) prefetchOwners() int {
	var cells [PrefetchMax]*keyCell
	n, sink := min(ki.oldVersions.len, len(cells)), uint32(0)
	for i := range n {
		if p := ki.oldVersion(ki.oldVersions.at(i)); p.flags&oldIsElement == 0 && ki.cellArena.Valid(slab.SlotRef(p.ownerKeyCell)) {
			cells[i] = ki.cell(p.ownerKeyCell)
		}
	}
	for _, c := range cells[:n] {
		if c != nil {
			sink += c.newestOldVersion
		}
	}
	runtime.KeepAlive(sink)
	return n
}

// prefetchCells brings the cells whose handles are in the low halves of words into the CPU's
// caches.
func (m *indexMemory) prefetchCells(words []uint64) {
	var sink uint64
	for _, word := range words {
		c := m.cell(uint32(word))
		sink += c.deadlineOrLeaseID + uint64(c.flags)
	}
	runtime.KeepAlive(sink)
}

// prefetching passes the hashes and handles of a walk on to fn, until fn returns false. It runs
// ahead of fn, so that the cache misses of several keys overlap. It begins with one key, since
// many callers want few.
func (m *indexMemory) prefetching(walk iter.Seq2[uint64, uint32], fn func(hash uint64, ref uint32) bool) {
	var batch struct {
		hashes, handles [PrefetchMax]uint64
		len, max        int
	}
	pass := func() bool {
		handles := batch.handles[:batch.len]
		batch.len, batch.max = 0, min(2*len(handles), PrefetchMax)
		m.prefetchCells(handles)
		m.prefetchValues(handles)
		for i, ref := range handles {
			if !fn(batch.hashes[i], uint32(ref)) {
				return false
			}
		}
		return true
	}
	walk(func(hash uint64, ref uint32) bool {
		batch.hashes[batch.len], batch.handles[batch.len] = hash, uint64(ref)
		batch.len++
		return batch.len < batch.max || pass()
	})
	pass()
}

// prefetchValues follows prefetchCells. It reads what else an Item of each cell needs.
func (m *indexMemory) prefetchValues(words []uint64) {
	var sink uint64
	for _, word := range words {
		switch c := m.cell(uint32(word)); {
		case c.collection():
			sink += m.collection(c.handle()).modRevMain
		case c.large():
			sink += uint64(*(*byte)(m.valueArena.Pointer(c.slot())))
		}
	}
	runtime.KeepAlive(sink)
}

// prefetchDropped reads what compaction needs of n keys of a dropped keyspace, from a name on.
func (ki *keyIndex) prefetchDropped(sp *keyspaceIndex, from []byte, n int) {
	var buf [PrefetchMax]uint64
	var sink uint64
	handles := buf[:0]
	sp.orderedKeys.ascend(from, func(ref uint32) bool {
		handles = append(handles, uint64(ref))
		if n--; len(handles) < PrefetchMax && n > 0 {
			return true
		}
		ki.prefetchCells(handles)
		ki.prefetchValues(handles)
		for _, ref := range handles {
			if c := ki.cell(uint32(ref)); c.collection() {
				sink += ki.elementTrees.Touch(ki.collection(c.handle()).elementTree)
			}
		}
		handles = buf[:0]
		return n > 0
	})
	runtime.KeepAlive(sink)
}

// prefetchRecords is Prefetch for the keys of the next records of a recordBlock.
func (s *Store) prefetchRecords(p *Prefetcher, buf []byte) {
	var ks KeyspaceID
	hashes := p.keyHashes[:0]
	for i := 0; i < PrefetchMax && len(buf) > 0; i++ {
		var record []byte
		if _, record, buf = cutRecord(buf); len(record) > 3 && (record[1] == kindPut || record[1] == kindTombstone) {
			d := decoder{input: record[3:]}
			ks = KeyspaceID(d.number(math.MaxUint32))
			hashes = append(hashes, s.keyHasher.name(d.bytes()))
		}
	}
	s.View().PrefetchHashes(p, ks, hashes)
}
