package mvcc

import "slices"

// bulkLoadKeys groups the handles of a new store's keys by the top bits of their hashes, so that
// each table can be built at once from sorted entries. Looking up each key in its table and
// inserting it would take two cache misses, and twice as long as everything else that a new key
// needs.
type bulkLoadKeys struct {
	byKeyspace   map[KeyspaceID]*bulkLoadKeyspace
	lastUsed     *bulkLoadKeyspace
	hasDuplicate bool // some key was added twice
}

// bulkLoadKeyspace has the entries of a keyspace's table, in blocks.
type bulkLoadKeyspace struct {
	index             *keyspaceIndex
	entriesByRootSlot [1 << rootBits][][]uint64
}

// Number of entries per block. The first block is small, since there may be many databases with few
// keys.
const (
	namesFirst = 16
	namesMax   = 4096
)

func (k *bulkLoadKeys) add(sp *keyspaceIndex, hash uint64, ref uint32) {
	if k.lastUsed == nil || k.lastUsed.index != sp {
		k.lastUsed = k.byKeyspace[sp.id]
		if k.lastUsed == nil {
			k.lastUsed = &bulkLoadKeyspace{index: sp}
			k.byKeyspace[sp.id] = k.lastUsed
		}
	}
	blocks := &k.lastUsed.entriesByRootSlot[hash>>tagBits]
	last := len(*blocks) - 1
	if last < 0 || len((*blocks)[last]) == cap((*blocks)[last]) {
		size := namesFirst
		if last >= 0 {
			size = min(2*cap((*blocks)[last]), namesMax)
		}
		*blocks = append(*blocks, make([]uint64, 0, size))
		last++
	}
	(*blocks)[last] = append((*blocks)[last], entry(uint32(hash), ref))
}

// newCellFor is ensureCell for a key that is assumed to be new. buildTables detects if it was not.
func (ki *keyIndex) newCellFor(r *diskRecord) (sp *keyspaceIndex, ref uint32, c *keyCell, made bool) {
	sp = ki.ensureSpace(r.keyspace)
	ref, c = ki.newCell(r.keyspace, r.key)
	ki.bulkLoadKeys.add(sp, ki.keyHasher.name(r.key), ref)
	return sp, ref, c, true
}

// buildTables fills the tables of all keyspaces.
func (ki *keyIndex) buildTables() {
	var all []uint64
	for _, n := range ki.bulkLoadKeys.byKeyspace {
		for root, blocks := range n.entriesByRootSlot {
			all = all[:0]
			for _, b := range blocks {
				all = append(all, b...)
			}
			n.entriesByRootSlot[root] = nil
			slices.Sort(all)
			ki.bulkLoadKeys.hasDuplicate = ki.bulkLoadKeys.hasDuplicate || ki.hasDuplicateKey(all)
			n.index.hashTable.build(root, all)
		}
	}
}

// hasDuplicateKey reports whether two handles of a sorted list have the same key.
func (ki *keyIndex) hasDuplicateKey(list []uint64) bool {
	for i := 1; i < len(list); i++ {
		for j := i - 1; j >= 0 && list[j]>>32 == list[i]>>32; j-- {
			if string(ki.key(ki.cell(uint32(list[i])))) == string(ki.key(ki.cell(uint32(list[j])))) {
				return true
			}
		}
	}
	return false
}

// build makes one directory of an empty table from its sorted entries. Segments get spare capacity.
func (t *keyHashTable) build(root int, list []uint64) {
	if len(list) == 0 {
		return
	}
	d := &hashDirectory{}
	for len(list)>>d.depthBits > segmentMax*3/4 && d.depthBits < depthMax {
		d.depthBits++
	}
	d.segments = make([]hashSegment, 1<<d.depthBits)
	t.rootDirectories[root] = d
	t.keyCount += len(list)
	for i := range d.segments {
		end := 0
		for end < len(list) && list[end]>>32>>(tagBits-d.depthBits) == uint64(i) {
			end++
		}
		d.segments[i] = t.part(list[:end], d.depthBits)
		list = list[end:]
	}
}
