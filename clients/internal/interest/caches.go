package interest

import (
	"bytes"
	"hash/maphash"
	"sync"
	"sync/atomic"

	"github.com/google/btree"

	"github.com/redoubt-db/redoubt/mvcc"
)

// ClientCaches tracks which keys the clients of a node keep in their own caches, for CLIENT
// TRACKING. The owner of a cache has type O. Reads add keys with Remember. When a write is applied,
// Changed looks up the clients to notify. The zero value is ready for use once SendInvalidations is
// set, and any goroutine may use it.
type ClientCaches[O comparable] struct {
	// SendInvalidations delivers notices to the owners of the caches. It must not block.
	SendInvalidations func([]Invalidation[O])
	cacheCount        atomic.Int64 // number of caches. While it is 0, a write only has to read this field

	mu                   sync.Mutex // innermost: no other lock is taken while it is held
	cachesByID           map[CacheID]*ClientCache[O]
	idsByOwner           map[O]CacheID
	lastID               CacheID // number of the newest cache
	trackedKeysMax       int     // maximum number of remembered keys; 0 means no limit
	trackedKeys          TrackedKeys
	trackedPrefixes      TrackedPrefixes
	pendingInvalidations []Invalidation[O] // for writes that are applied, but not yet committed to the engine
	expected             expectedWrites
}

// ClientCache describes the cache of one client. It exists from Join to Leave.
type ClientCache[O comparable] struct {
	Owner O
	id    CacheID

	expectedIndex uint64 // see ExpectedIndex; ClientCaches.mu guards it

	// Only the owner's goroutine changes these fields, and it holds ClientCaches.mu while it does
	// so. It reads them without the lock.
	broadcast        bool // the client is notified of all keys with its prefixes, whether it has read them or not
	ignoresOwnWrites bool // the client is not notified of its own writes
	prefixes         prefixSet
	prefixBytes      int // memory of the prefixes
}

const (
	prefixBytes    = 200 // approximate memory of a prefix without its text
	prefixesDegree = 16
)

// Invalidation tells one client that keys have changed.
type Invalidation[O comparable] struct {
	To   *ClientCache[O]
	Keys []string // nil means all keys
}

// dropsPerRead is how many keys a read drops at most while more keys are remembered than the limit
// allows. A read usually adds one key. It may drop more than one, because the limit may have been
// lowered.
const dropsPerRead = 16

// shrinkStep is how many keys Shrink drops at most while it holds the lock.
const shrinkStep = 1000

// Any reports whether there is at least one cache.
func (c *ClientCaches[O]) Any() bool { return c.cacheCount.Load() > 0 }

// Len returns the number of caches.
func (c *ClientCaches[O]) Len() int64 { return c.cacheCount.Load() }

// Join adds a cache for owner.
func (c *ClientCaches[O]) Join(owner O) *ClientCache[O] {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cachesByID == nil {
		c.cachesByID, c.idsByOwner = map[CacheID]*ClientCache[O]{}, map[O]CacheID{}
		c.expected.seed = maphash.MakeSeed()
	}
	c.lastID++
	cache := &ClientCache[O]{Owner: owner, id: c.lastID, prefixes: btree.NewOrderedG[string](prefixesDegree)}
	c.cachesByID[cache.id], c.idsByOwner[owner] = cache, cache.id
	c.trackedKeys.Join(cache.id)
	c.cacheCount.Add(1)
	return cache
}

// prefixSet keeps btree's generics out of ClientCache, or each package that can reach one would
// compile them again.
type prefixSet interface {
	ReplaceOrInsert(string) (string, bool)
	Len() int
	Ascend(btree.ItemIteratorG[string])
	AscendGreaterOrEqual(string, btree.ItemIteratorG[string])
	DescendLessOrEqual(string, btree.ItemIteratorG[string])
}

// Set changes the options of a cache and adds prefixes to it.
func (c *ClientCaches[O]) Set(cache *ClientCache[O], broadcast, noLoop bool, prefixes []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	cache.broadcast, cache.ignoresOwnWrites = broadcast, noLoop
	for _, prefix := range prefixes {
		if _, found := cache.prefixes.ReplaceOrInsert(prefix); !found {
			cache.prefixBytes += prefixBytes + len(prefix)
			c.trackedPrefixes.Add(cache.id, prefix)
			cache.expectedIndex = c.expected.lastIndex
		}
	}
}

// Broadcast reports whether the client is notified of all keys with its prefixes. Only the owner's
// goroutine may call the methods of a ClientCache.
func (cache *ClientCache[O]) Broadcast() bool { return cache.broadcast }

// NoLoop reports whether the client is not notified of its own writes.
func (cache *ClientCache[O]) NoLoop() bool { return cache.ignoresOwnWrites }

// Prefixes returns the client's prefixes, sorted.
func (cache *ClientCache[O]) Prefixes() (list []string) {
	cache.prefixes.Ascend(func(prefix string) bool {
		list = append(list, prefix)
		return true
	})
	return list
}

// Size returns how many prefixes the client has, and their memory.
func (cache *ClientCache[O]) Size() (prefixes, bytes int) {
	return cache.prefixes.Len(), cache.prefixBytes
}

// Overlap returns a prefix of the client that overlaps with a new one. The client's prefixes do not
// overlap with each other, except for the empty one. So only that one and the two neighbours in
// sorted order can.
func (cache *ClientCache[O]) Overlap(prefix string) (other string, found bool) {
	var near []string
	one := func(p string) bool {
		near = append(near, p)
		return false
	}
	cache.prefixes.Ascend(one)
	cache.prefixes.DescendLessOrEqual(prefix, one)
	cache.prefixes.AscendGreaterOrEqual(prefix, one)
	return Overlap(prefix, near)
}

// Leave removes a cache.
func (c *ClientCaches[O]) Leave(cache *ClientCache[O]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, prefix := range cache.Prefixes() {
		c.trackedPrefixes.Remove(cache.id, prefix)
	}
	c.trackedKeys.Leave(cache.id)
	delete(c.cachesByID, cache.id)
	delete(c.idsByOwner, cache.Owner)
	c.cacheCount.Add(-1)
}

// Remember records that a client keeps the keys at the indexes at of a command's arguments. No
// write may be applied between the read of the keys and this call. So the caller holds the store's
// lock for both, or calls Remember before the read.
func (c *ClientCaches[O]) Remember(cache *ClientCache[O], args [][]byte, at []int) {
	c.mu.Lock()
	for _, i := range at {
		if i < len(args) {
			c.track(cache, args[i])
		}
	}
	dropped := c.drop(dropsPerRead)
	c.mu.Unlock()
	c.post(dropped)
}

// RememberKeys is Remember for a list of keys.
func (c *ClientCaches[O]) RememberKeys(cache *ClientCache[O], keys [][]byte) {
	c.mu.Lock()
	for _, key := range keys {
		c.track(cache, key)
	}
	dropped := c.drop(dropsPerRead)
	c.mu.Unlock()
	c.post(dropped)
}

// Invalidate notifies one client that it must not keep these keys; nil stands for all keys.
func (c *ClientCaches[O]) Invalidate(cache *ClientCache[O], keys []string) {
	c.post([]Invalidation[O]{{cache, keys}})
}

// Limit sets the maximum number of remembered keys; 0 means no limit. Limit itself drops no keys:
// Shrink does.
func (c *ClientCaches[O]) Limit(limit int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.trackedKeysMax = int(limit)
}

// Shrink drops some of the keys beyond the limit, and reports whether there are still too many.
func (c *ClientCaches[O]) Shrink() (more bool) {
	c.mu.Lock()
	dropped := c.drop(shrinkStep)
	more = c.trackedKeysMax > 0 && c.trackedKeys.Len() > c.trackedKeysMax
	c.mu.Unlock()
	c.post(dropped)
	return more
}

// drop forgets at most limit of the keys beyond the maximum. It returns notices for the clients
// that cache these keys, since they will not be notified when the keys change.
func (c *ClientCaches[O]) drop(limit int) (list []Invalidation[O]) {
	for ; limit > 0 && c.trackedKeysMax > 0 && c.trackedKeys.Len() > c.trackedKeysMax; limit-- {
		key, by := c.trackedKeys.Drop()
		for _, id := range by {
			if to := c.cachesByID[id]; to != nil {
				list = append(list, Invalidation[O]{to, []string{key}})
			}
		}
	}
	return list
}

// Changed prepares notices for the changes of one applied request. SendNotices sends them. The
// caller holds the store's lock. by is the session that made the changes, whether it has a cache or
// not. It is the zero value if no session on this node made them. now is log time.
func (c *ClientCaches[O]) Changed(changes []mvcc.Change, by O, now int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var last []byte
	var nobody O
	for i := range changes {
		switch change := &changes[i]; {
		case change.Kind == mvcc.ChangeBind:
			c.forgetAll()
		case last != nil && bytes.Equal(last, change.Key): // another element of the same key
		default:
			last = change.Key
			if deadline := change.OldAttrs.DeadlineMillis; change.Kind == mvcc.ChangeDelete && deadline != 0 && deadline <= now {
				c.changedKey(change.Key, nobody) // the key expired: no client has deleted it
			} else {
				c.changedKey(change.Key, by)
			}
		}
	}
}

func (c *ClientCaches[O]) changedKey(key []byte, by O) {
	for _, id := range c.trackedKeys.Take(key) {
		if to := c.cachesByID[id]; to.Owner != by || !to.ignoresOwnWrites {
			c.pendingInvalidations = append(c.pendingInvalidations, Invalidation[O]{to, []string{string(key)}})
		}
	}
	if c.trackedPrefixes.Len() > 0 {
		c.trackedPrefixes.Change(key, c.idsByOwner[by])
	}
}

// forgetAll forgets all keys, and prepares a notice for each client that its whole cache is
// invalid. The caller holds c.mu.
func (c *ClientCaches[O]) forgetAll() {
	c.trackedKeys.Clear()
	c.trackedPrefixes.Take(func([]CacheID, []ChangedKey) {})
	c.pendingInvalidations = c.pendingInvalidations[:0]
	for _, to := range c.cachesByID {
		c.pendingInvalidations = append(c.pendingInvalidations, Invalidation[O]{to, nil})
	}
}

// InvalidateAll notifies all clients that their whole caches are invalid. The caller calls it when
// the state of the node was replaced, or when the node may lack writes of other nodes.
func (c *ClientCaches[O]) InvalidateAll() {
	if !c.Any() {
		return
	}
	c.mu.Lock()
	c.forgetAll()
	c.mu.Unlock()
	c.SendNotices()
}

// SendNotices sends the notices for the writes that were applied since the last call. The caller
// calls it as soon as these writes are committed to the engine.
func (c *ClientCaches[O]) SendNotices() {
	if !c.Any() {
		return
	}
	c.mu.Lock()
	list := c.pendingInvalidations
	c.pendingInvalidations = nil
	c.trackedPrefixes.Take(func(clients []CacheID, keys []ChangedKey) {
		names := make([]string, len(keys))
		for i := range keys {
			names[i] = keys[i].Key
		}
		for _, id := range clients {
			if to := c.cachesByID[id]; !to.ignoresOwnWrites {
				list = append(list, Invalidation[O]{to, names})
			} else if cache := changedByOthers(keys, id); len(cache) > 0 {
				list = append(list, Invalidation[O]{to, cache})
			}
		}
	})
	c.mu.Unlock()
	c.post(list)
}

func (c *ClientCaches[O]) post(list []Invalidation[O]) {
	if len(list) > 0 {
		c.SendInvalidations(list)
	}
}

func changedByOthers(keys []ChangedKey, id CacheID) (names []string) {
	for i := range keys {
		if keys[i].ChangedBy != id {
			names = append(names, keys[i].Key)
		}
	}
	return names
}

// Count returns the number of remembered keys, the number of pairs of a key and a client that keeps
// it, and the number of prefixes.
func (c *ClientCaches[O]) Count() (keys, items, prefixes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.trackedKeys.Len(), c.trackedKeys.Items(), c.trackedPrefixes.Len()
}
