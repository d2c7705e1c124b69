package mvcc

import "sync"

// Monitors ask how many entries each consumer of a stream has pending, which takes a walk over the
// stream's metadata. So the first such read keeps its counts, and each later change updates them.
// They exist only in memory: records would add a write to each delivery and acknowledgment, also
// for streams that nobody monitors.

// countedMetaMin is the number of metadata elements from which a stream may have counts.
const countedMetaMin = 64

// MetaCounter returns how much a metadata element adds to the count of a group's consumer.
type MetaCounter func(e Element) (group, consumer []byte, n int)

// streamCounts has the sums of a MetaCounter over one stream.
type streamCounts struct {
	counter MetaCounter
	// Invariant: no count is zero, and no group is empty. The pointers save a copy of the
	// consumer's name for each update.
	byGroup map[string]map[string]*int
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

// MetaCounts returns the counts of a group that are not zero, by consumer. All calls must pass the
// same counter. The map belongs to the store, and is valid as long as the collection.
func (c *Collection) MetaCounts(counter MetaCounter, group []byte) map[string]*int {
	cache := c.store.streamCounts
	cache.mu.Lock()
	defer cache.mu.Unlock()
	counts := cache.byStream[c.ID]
	if counts == nil {
		counts = &streamCounts{counter: counter, byGroup: map[string]map[string]*int{}}
		c.StreamMeta.Ascend(0, func(e *Element) bool {
			counts.add(e, 1)
			return true
		})
		cache.byStream[c.ID] = counts
	}
	return counts.byGroup[string(group)]
}

func (sc *streamCounts) add(e *Element, sign int) {
	group, consumer, n := sc.counter(*e)
	if n == 0 {
		return
	}
	byConsumer := sc.byGroup[string(group)]
	if byConsumer == nil {
		byConsumer = map[string]*int{}
		sc.byGroup[string(group)] = byConsumer
	}
	count := byConsumer[string(consumer)]
	if count == nil {
		count = new(int)
		byConsumer[string(consumer)] = count
	}
	if *count += sign * n; *count == 0 {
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
	if e != nil {
		counts.add(e, 1)
	}
	if had {
		counts.add(old, -1)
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
