package mvcc

import "slices"

// names groups the handles of a new store's keys by the top bits of their hashes, so that each
// table can be built at once from sorted entries. Looking up each key in its table and inserting it
// would take two cache misses, and twice as long as everything else that a new key needs.
type names struct {
	spaces       map[Keyspace]*spaceNames
	last         *spaceNames
	hasDuplicate bool // some key was added twice
}

// spaceNames has the entries of a keyspace's table, in blocks.
type spaceNames struct {
	sp    *space
	roots [1 << rootBits][][]uint64
}

// Number of entries per block. The first block is small, since there may be many databases with few
// keys.
const (
	namesFirst = 16
	namesMax   = 4096
)

func (n *names) add(sp *space, hash uint64, ref uint32) {
	if n.last == nil || n.last.sp != sp {
		if n.last = n.spaces[sp.id]; n.last == nil {
			n.last = &spaceNames{sp: sp}
			n.spaces[sp.id] = n.last
		}
	}
	blocks := &n.last.roots[hash>>tagBits]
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
func (x *index) newCellFor(r *record) (sp *space, ref uint32, c *cell, made bool) {
	sp = x.ensureSpace(r.keyspace)
	ref, c = x.newCell(r.keyspace, r.key)
	x.filling.add(sp, x.hash.name(r.key), ref)
	return sp, ref, c, true
}

// buildTables fills the tables of all keyspaces.
func (x *index) buildTables() {
	var all []uint64
	for _, n := range x.filling.spaces {
		for root, blocks := range n.roots {
			all = all[:0]
			for _, b := range blocks {
				all = append(all, b...)
			}
			n.roots[root] = nil
			slices.Sort(all)
			x.filling.hasDuplicate = x.filling.hasDuplicate || x.hasDuplicateKey(all)
			n.sp.table.build(root, all)
		}
	}
}

// hasDuplicateKey reports whether two handles of a sorted list have the same key.
func (x *index) hasDuplicateKey(list []uint64) bool {
	for i := 1; i < len(list); i++ {
		for j := i - 1; j >= 0 && list[j]>>32 == list[i]>>32; j-- {
			if string(x.key(x.cell(uint32(list[i])))) == string(x.key(x.cell(uint32(list[j])))) {
				return true
			}
		}
	}
	return false
}

// build makes one directory of an empty table from its sorted entries. Segments get spare capacity.
func (t *table) build(root int, list []uint64) {
	if len(list) == 0 {
		return
	}
	d := &directory{}
	for len(list)>>d.depth > segmentMax*3/4 && d.depth < depthMax {
		d.depth++
	}
	d.slots = make([]segment, 1<<d.depth)
	t.root[root] = d
	t.len += len(list)
	for i := range d.slots {
		end := 0
		for end < len(list) && list[end]>>32>>(tagBits-d.depth) == uint64(i) {
			end++
		}
		d.slots[i] = t.part(list[:end], d.depth)
		list = list[end:]
	}
}
