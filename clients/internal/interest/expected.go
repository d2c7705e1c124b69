package interest

import "hash/maphash"

// A follower has a write in its log before it can apply it. This file notes, for each cache, the
// last such entry that may invalidate one of its keys. The client may read the key before the entry
// arrives, or afterward:
//
//	1 reads a     entry 7 writes a and b     2 reads the old b
//	              cache 1 expects 7          cache 2 expects 7

const (
	writeBuckets = 4096 // a collision makes one read wait needlessly

	// expectingCachesMax is for how many caches one key is noted, on the goroutine that steps Raft.
	// A key of more caches counts for all.
	expectingCachesMax = 256
)

// expectedWrites has log indexes. They only rise, so nothing is removed when entries are applied.
type expectedWrites struct {
	seed           maphash.Seed // set by the first Join
	indexByBucket  [writeBuckets]uint64
	lastIndex      uint64 // the highest of those
	allCachesIndex uint64
}

func (e *expectedWrites) bucket(key []byte) *uint64 {
	return &e.indexByBucket[maphash.Bytes(e.seed, key)%writeBuckets]
}

// ExpectWrite records that an unapplied entry may change a key. Any must have returned true before.
func (c *ClientCaches[O]) ExpectWrite(index uint64, key []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	last := c.expected.bucket(key)
	*last, c.expected.lastIndex = max(*last, index), max(c.expected.lastIndex, index)
	if i, known := c.trackedKeys.indexByKey[string(key)]; known {
		c.expectAt(c.trackedKeys.entries[i].clients, index)
	}
	for _, n := range c.trackedPrefixes.prefixLengths {
		if n > len(key) {
			break
		}
		if g := c.trackedPrefixes.groupsByPrefix[string(key[:n])]; g != nil {
			c.expectAt(g.clients, index)
		}
	}
}

func (c *ClientCaches[O]) expectAt(ids []CacheID, index uint64) {
	if len(ids) > expectingCachesMax {
		c.expected.allCachesIndex = max(c.expected.allCachesIndex, index)
		return
	}
	for _, id := range ids {
		if cache := c.cachesByID[id]; cache != nil {
			cache.expectedIndex = max(cache.expectedIndex, index)
		}
	}
}

// ExpectAnyWrite records that an unapplied entry may change the keys of any cache.
func (c *ClientCaches[O]) ExpectAnyWrite(index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expected.allCachesIndex = max(c.expected.allCachesIndex, index)
}

// ExpectedIndex returns an index above which no recorded entry invalidates a key of the cache.
func (c *ClientCaches[O]) ExpectedIndex(cache *ClientCache[O]) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return max(cache.expectedIndex, c.expected.allCachesIndex)
}

// track adds a key to a cache. The caller holds c.mu.
func (c *ClientCaches[O]) track(cache *ClientCache[O], key []byte) {
	c.trackedKeys.Add(cache.id, key)
	if c.expected.lastIndex > cache.expectedIndex {
		cache.expectedIndex = max(cache.expectedIndex, *c.expected.bucket(key))
	}
}
