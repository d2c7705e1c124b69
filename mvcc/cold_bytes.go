package mvcc

import (
	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// Which values are resident differs between members, and changes with each restart. So eviction
// measures the data as if all values were resident. This file counts the memory that cold values
// would take.

// coldValueSizes has the counts of a store.
type coldValueSizes struct {
	totalBytes       int64
	largeStringCount int64 // number of cold large strings, each of which keeps a slot of largePrefix bytes

	// bytesByCollection has the share of each collection with cold values. After a trim it is an
	// estimate, until compaction has visited the removed elements.
	bytesByCollection map[uint32]int64
}

// coldBytes returns how much more memory the cell's string would take if it were resident.
func (c *keyCell) coldBytes() int {
	switch {
	case c.flags&(cellCold|cellDropped) != cellCold || c.valueLen() <= tinyMax:
		return 0
	case c.large():
		return slab.Size(largePrefix+int(c.valueLen())) - largePrefix
	}
	return slab.Size(int(c.valueLen()))
}

// countCold adds the cell's string to the counts if it is cold, or removes it if sign is -1.
func (m *indexMemory) countCold(c *keyCell, sign int64) {
	if !c.cold() {
		return
	}
	m.coldBytes.totalBytes += sign * int64(c.coldBytes())
	if c.large() {
		m.coldBytes.largeStringCount += sign
	}
}

// countColdElement is countCold for an element of a collection.
func (m *indexMemory) countColdElement(handle uint32, e *Element, sign int64) {
	if e.ColdValueLen != 0 {
		m.addColdBytes(handle, sign*ranked.ValueBytes(e.ColdValueLen))
	}
}

func (m *indexMemory) addColdBytes(handle uint32, bytes int64) {
	if bytes == 0 {
		return
	}
	m.coldBytes.totalBytes += bytes
	if bytes += m.coldBytes.bytesByCollection[handle]; bytes == 0 {
		delete(m.coldBytes.bytesByCollection, handle)
	} else {
		m.coldBytes.bytesByCollection[handle] = bytes
	}
}

// moveColdBytes attributes bytes to another collection.
func (m *indexMemory) moveColdBytes(from, to uint32, bytes int64) {
	m.addColdBytes(from, -bytes)
	m.addColdBytes(to, bytes)
}
