package mvcc

import (
	"cmp"
	"sync"
)

// blockCache is Pebble's cache of disk blocks. Its capacity is fixed when the store is opened, and
// a reservation makes it smaller.
type blockCache struct {
	cache opaqueCache

	mu                 sync.Mutex
	reservedBytes      int64
	releaseReservation func() // ends the reservation; nil if there is none
}

// cacheCapacity returns the size of Pebble's cache. Pebble subtracts its memtables from that, of
// which there are usually two.
func (o *Options) cacheCapacity(blockBytes int64) int64 {
	return cmp.Or(blockBytes, cacheBytesDefault) + 2*int64(cmp.Or(o.MemTableBytes, memTableBytesDefault))
}

// SetCacheBytes changes Options.BlockCacheBytes. The cache cannot grow beyond its initial size or
// the default, whichever is larger. Any goroutine may call it.
func (s *Store) SetCacheBytes(bytes int64) {
	c := &s.blockCache
	if c.cache == nil { // the store is in memory
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	reserved := max(0, c.cache.MaxSize()-s.o.cacheCapacity(bytes))
	if reserved == c.reservedBytes {
		return
	}
	if c.releaseReservation != nil {
		c.releaseReservation()
	}
	c.reservedBytes, c.releaseReservation = reserved, c.cache.Reserve(int(reserved))
}
