package mvcc

import (
	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// Which values are resident differs between members, and changes with each restart. So eviction
// measures the data as if all values were resident. This file counts the memory that cold values
// would take.

// coldBytes has the counts of a store.
type coldBytes struct {
	total   int64
	headers int64 // number of cold large strings, each of which keeps a slot of largePrefix bytes

	// byCollection has the share of each collection with cold values. After a trim it is an
	// estimate, until compaction has visited the removed elements.
	byCollection map[uint32]int64
}

// coldBytes returns how much more memory the cell's string would take if it were resident.
func (c *cell) coldBytes() int {
	switch {
	case c.flags&(cellCold|cellDropped) != cellCold || c.valueLen <= tinyMax:
		return 0
	case c.large():
		return slab.Size(largePrefix+int(c.valueLen)) - largePrefix
	}
	return slab.Size(int(c.valueLen))
}

// countCold adds the cell's string to the counts if it is cold, or removes it if sign is -1.
func (h *heap) countCold(c *cell, sign int64) {
	if !c.cold() {
		return
	}
	h.cold.total += sign * int64(c.coldBytes())
	if c.large() {
		h.cold.headers += sign
	}
}

// countColdElement is countCold for an element of a collection.
func (h *heap) countColdElement(handle uint32, e *Element, sign int64) {
	if e.Cold != 0 {
		h.addColdBytes(handle, sign*ranked.ValueBytes(e.Cold))
	}
}

func (h *heap) addColdBytes(handle uint32, bytes int64) {
	if bytes == 0 {
		return
	}
	h.cold.total += bytes
	if bytes += h.cold.byCollection[handle]; bytes == 0 {
		delete(h.cold.byCollection, handle)
	} else {
		h.cold.byCollection[handle] = bytes
	}
}

// moveColdBytes attributes bytes to another collection.
func (h *heap) moveColdBytes(from, to uint32, bytes int64) {
	h.addColdBytes(from, -bytes)
	h.addColdBytes(to, bytes)
}
