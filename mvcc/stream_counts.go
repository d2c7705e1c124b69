package mvcc

import (
	"sync"

	"github.com/google/btree"
)

// Monitors ask how many entries each consumer of a stream has pending, and a new worker asks for
// its own. Both take a walk over the stream's metadata. So the first such read keeps each
// consumer's share, and each later change updates that. The shares exist only in memory: records
// would add a write to each delivery and acknowledgment, also for streams that nobody monitors.

// countedMetaMin is the number of metadata elements from which a stream may have counts.
const countedMetaMin = 64

// MetaCounter returns how much a metadata element adds to the count of a group's consumer, and its
// position among the elements of that group.
type MetaCounter func(e Element) (group, consumer []byte, at MetaPosition, n int)

// MetaPosition is a stream ID.
type MetaPosition struct{ Millis, Seq uint64 }

func (p MetaPosition) less(o MetaPosition) bool {
	return p.Millis < o.Millis || p.Millis == o.Millis && p.Seq < o.Seq
}

// MetaShare is one consumer's part of a stream's metadata.
type MetaShare struct {
	Count     int
	positions opaqueTree // of MetaPosition
}

// Len returns the number of the consumer's elements.
func (s *MetaShare) Len() int { return treeOf[MetaPosition](s.positions).Len() }

// Ascend calls fn with the positions of the consumer's elements, until fn returns false. It begins
// with the last one at or before from.
func (s *MetaShare) Ascend(from MetaPosition, fn func(MetaPosition) bool) {
	treeOf[MetaPosition](s.positions).DescendLessOrEqual(from, func(at MetaPosition) bool {
		from = at
		return false
	})
	treeOf[MetaPosition](s.positions).AscendGreaterOrEqual(from, fn)
}

// streamCounts has the sums of a MetaCounter over one stream.
type streamCounts struct {
	counter MetaCounter
	byGroup map[string]map[string]*MetaShare // Invariant: no count is zero, and no group is empty.
	nodes   opaqueFreeList                   // of MetaPosition
}

// streamCountCache has the counts of a store's streams, by Collection.ID.
type streamCountCache struct {
	mu       sync.Mutex // for the map, to which concurrent readers add; the store's lock protects the counts
	byStream map[Revision]*streamCounts
}

// HasMetaCounts reports whether MetaCounts may be called: the collection is the current version of
// a stream with much metadata, and neither pinned nor in a scratch store. It does not depend on
// earlier reads.
func (c *Collection) HasMetaCounts() bool {
	meta := &c.StreamMeta
	return meta.pin == nil && meta.forest == c.store.elementTrees && c.store.scratch == nil && meta.Len() >= countedMetaMin
}

// MetaCounts returns the shares of a group that are not empty, by consumer. All calls must pass the
// same counter. The map belongs to the store, and is valid as long as the collection.
func (c *Collection) MetaCounts(counter MetaCounter, group []byte) map[string]*MetaShare {
	cache := c.store.streamCounts
	cache.mu.Lock()
	defer cache.mu.Unlock()
	counts := cache.byStream[c.ID]
	if counts == nil {
		counts = &streamCounts{counter: counter, byGroup: map[string]map[string]*MetaShare{},
			nodes: btree.NewFreeListG[MetaPosition](btree.DefaultFreeListSize)}
		c.StreamMeta.Ascend(0, func(e *Element) bool {
			counts.add(e, 1)
			return true
		})
		cache.byStream[c.ID] = counts
	}
	return counts.byGroup[string(group)]
}

func (sc *streamCounts) add(e *Element, sign int) {
	group, consumer, at, n := sc.counter(*e)
	if n == 0 {
		return
	}
	byConsumer := sc.byGroup[string(group)]
	if byConsumer == nil {
		byConsumer = map[string]*MetaShare{}
		sc.byGroup[string(group)] = byConsumer
	}
	share := byConsumer[string(consumer)]
	if share == nil {
		share = &MetaShare{positions: newTreeWith(MetaPosition.less, sc.nodes)}
		byConsumer[string(consumer)] = share
	}
	if sign > 0 {
		treeOf[MetaPosition](share.positions).ReplaceOrInsert(at)
	} else {
		treeOf[MetaPosition](share.positions).Delete(at)
	}
	share.Count += sign * n
	if share.Count == 0 {
		delete(byConsumer, string(consumer))
	}
	if len(byConsumer) == 0 {
		delete(sc.byGroup, string(group))
	}
}

// countMetaChange is called before e replaces old in a stream's metadata. e is nil for a removal,
// and old matters only if had is true.
func (m *indexMemory) countMetaChange(k *collectionHeader, e, old *Element, had bool) {
	cache := m.streamCounts
	cache.mu.Lock()
	defer cache.mu.Unlock()
	counts := cache.byStream[m.collectionID(k)]
	if counts == nil {
		return
	}
	if had { // first, since both may have the same position
		counts.add(old, -1)
	}
	if e != nil {
		counts.add(e, 1)
	}
	if m.elementTrees.Len(k.secondaryTree) < countedMetaMin/2 {
		delete(cache.byStream, m.collectionID(k))
	}
}

// dropMetaCounts frees the counts of a collection, if it has any.
func (m *indexMemory) dropMetaCounts(k *collectionHeader) {
	if cache := m.streamCounts; Type(k.keyType).HasMeta() {
		cache.mu.Lock()
		defer cache.mu.Unlock()
		delete(cache.byStream, m.collectionID(k))
	}
}
