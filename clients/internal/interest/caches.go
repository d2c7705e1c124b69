package interest

import (
	"bytes"
	"sync"
	"sync/atomic"

	"github.com/google/btree"

	"github.com/redoubt-db/redoubt/mvcc"
)

// Caches tracks which keys the clients of a node keep in their own caches, for CLIENT TRACKING. The
// owner of a cache has type O. Reads add keys with Remember. When a write is applied, Changed looks
// up the clients to notify. The zero value is ready for use once Post is set, and any goroutine may
// use it.
type Caches[O comparable] struct {
	// Post delivers notices to the owners of the caches. It must not block.
	Post  func([]Notice[O])
	count atomic.Int64 // number of caches. While it is 0, a write only has to read this field

	mu       sync.Mutex // innermost: no other lock is taken while it is held
	byID     map[Client]*Cache[O]
	ids      map[O]Client
	lastID   Client // number of the newest cache
	keysMax  int    // maximum number of remembered keys; 0 means no limit
	keys     Keys
	prefixes Prefixes
	notices  []Notice[O] // for writes that are applied, but not yet committed to the engine
}

// Cache describes the cache of one client. It exists from Join to Leave.
type Cache[O comparable] struct {
	Owner O
	id    Client

	// Only the owner's goroutine changes these fields, and it holds Caches.mu while it does so. It
	// reads them without the lock.
	broadcast bool // the client is notified of all keys with its prefixes, whether it has read them or not
	noLoop    bool // the client is not notified of its own writes
	prefixes  *btree.BTreeG[string]
	bytes     int // memory of the prefixes
}

const (
	prefixBytes    = 200 // approximate memory of a prefix without its text
	prefixesDegree = 16
)

// Notice tells one client that keys have changed.
type Notice[O comparable] struct {
	To   *Cache[O]
	Keys []string // nil means all keys
}

// dropsPerRead is how many keys a read drops at most while more keys are remembered than the limit
// allows. A read usually adds one key. It may drop more than one, because the limit may have been
// lowered.
const dropsPerRead = 16

// shrinkStep is how many keys Shrink drops at most while it holds the lock.
const shrinkStep = 1000

// Any reports whether there is at least one cache.
func (c *Caches[O]) Any() bool { return c.count.Load() > 0 }

// Len returns the number of caches.
func (c *Caches[O]) Len() int64 { return c.count.Load() }

// Join adds a cache for owner.
func (c *Caches[O]) Join(owner O) *Cache[O] {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byID == nil {
		c.byID, c.ids = map[Client]*Cache[O]{}, map[O]Client{}
	}
	c.lastID++
	cache := &Cache[O]{Owner: owner, id: c.lastID, prefixes: btree.NewOrderedG[string](prefixesDegree)}
	c.byID[cache.id], c.ids[owner] = cache, cache.id
	c.keys.Join(cache.id)
	c.count.Add(1)
	return cache
}

// Set changes the options of a cache and adds prefixes to it.
func (c *Caches[O]) Set(cache *Cache[O], broadcast, noLoop bool, prefixes []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	cache.broadcast, cache.noLoop = broadcast, noLoop
	for _, prefix := range prefixes {
		if _, found := cache.prefixes.ReplaceOrInsert(prefix); !found {
			cache.bytes += prefixBytes + len(prefix)
			c.prefixes.Add(cache.id, prefix)
		}
	}
}

// Broadcast reports whether the client is notified of all keys with its prefixes. Only the owner's
// goroutine may call the methods of a Cache.
func (cache *Cache[O]) Broadcast() bool { return cache.broadcast }

// NoLoop reports whether the client is not notified of its own writes.
func (cache *Cache[O]) NoLoop() bool { return cache.noLoop }

// Prefixes returns the client's prefixes, sorted.
func (cache *Cache[O]) Prefixes() (list []string) {
	cache.prefixes.Ascend(func(prefix string) bool {
		list = append(list, prefix)
		return true
	})
	return list
}

// Size returns how many prefixes the client has, and their memory.
func (cache *Cache[O]) Size() (prefixes, bytes int) { return cache.prefixes.Len(), cache.bytes }

// Overlap returns a prefix of the client that overlaps with a new one. The client's prefixes do not
// overlap with each other, except for the empty one. So only that one and the two neighbours in
// sorted order can.
func (cache *Cache[O]) Overlap(prefix string) (other string, found bool) {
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
func (c *Caches[O]) Leave(cache *Cache[O]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, prefix := range cache.Prefixes() {
		c.prefixes.Remove(cache.id, prefix)
	}
	c.keys.Leave(cache.id)
	delete(c.byID, cache.id)
	delete(c.ids, cache.Owner)
	c.count.Add(-1)
}

// Remember records that a client keeps the keys at the indexes at of a command's arguments. No
// write may be applied between the read of the keys and this call. So the caller holds the store's
// lock for both, or calls Remember before the read.
func (c *Caches[O]) Remember(cache *Cache[O], args [][]byte, at []int) {
	c.mu.Lock()
	for _, i := range at {
		if i < len(args) {
			c.keys.Add(cache.id, args[i])
		}
	}
	dropped := c.drop(dropsPerRead)
	c.mu.Unlock()
	c.post(dropped)
}

// RememberKeys is Remember for a list of keys.
func (c *Caches[O]) RememberKeys(cache *Cache[O], keys [][]byte) {
	c.mu.Lock()
	for _, key := range keys {
		c.keys.Add(cache.id, key)
	}
	dropped := c.drop(dropsPerRead)
	c.mu.Unlock()
	c.post(dropped)
}

// Untracked returns those keys at the indexes at of args that are not yet remembered for the
// client.
func (c *Caches[O]) Untracked(cache *Cache[O], args [][]byte, at []int) (keys [][]byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, i := range at {
		if !c.keys.Has(cache.id, args[i]) {
			keys = append(keys, args[i])
		}
	}
	return keys
}

// Forget undoes Remember for the given keys.
func (c *Caches[O]) Forget(cache *Cache[O], keys [][]byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, key := range keys {
		c.keys.Remove(cache.id, key)
	}
}

// Limit sets the maximum number of remembered keys; 0 means no limit. Limit itself drops no keys:
// Shrink does.
func (c *Caches[O]) Limit(limit int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.keysMax = int(limit)
}

// Shrink drops some of the keys beyond the limit, and reports whether there are still too many.
func (c *Caches[O]) Shrink() (more bool) {
	c.mu.Lock()
	dropped := c.drop(shrinkStep)
	more = c.keysMax > 0 && c.keys.Len() > c.keysMax
	c.mu.Unlock()
	c.post(dropped)
	return more
}

// drop forgets at most limit of the keys beyond the maximum. It returns notices for the clients
// that cache these keys, since they will not be notified when the keys change.
func (c *Caches[O]) drop(limit int) (list []Notice[O]) {
	for ; limit > 0 && c.keysMax > 0 && c.keys.Len() > c.keysMax; limit-- {
		key, by := c.keys.Drop()
		for _, id := range by {
			if to := c.byID[id]; to != nil {
				list = append(list, Notice[O]{to, []string{key}})
			}
		}
	}
	return list
}

// Changed prepares notices for the changes of one applied request. SendNotices sends them. The
// caller holds the store's lock. by is the session that made the changes, whether it has a cache or
// not. It is the zero value if no session on this node made them. now is log time.
func (c *Caches[O]) Changed(changes []mvcc.Change, by O, now int64) {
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
			if deadline := change.Old.Deadline; change.Kind == mvcc.ChangeDelete && deadline != 0 && deadline <= now {
				c.changedKey(change.Key, nobody) // the key expired: no client has deleted it
			} else {
				c.changedKey(change.Key, by)
			}
		}
	}
}

func (c *Caches[O]) changedKey(key []byte, by O) {
	for _, id := range c.keys.Take(key) {
		if to := c.byID[id]; to.Owner != by || !to.noLoop {
			c.notices = append(c.notices, Notice[O]{to, []string{string(key)}})
		}
	}
	if c.prefixes.Len() > 0 {
		c.prefixes.Change(key, c.ids[by])
	}
}

// forgetAll forgets all keys, and prepares a notice for each client that its whole cache is
// invalid. The caller holds c.mu.
func (c *Caches[O]) forgetAll() {
	c.keys.Clear()
	c.prefixes.Take(func([]Client, []Changed) {})
	c.notices = c.notices[:0]
	for _, to := range c.byID {
		c.notices = append(c.notices, Notice[O]{to, nil})
	}
}

// InvalidateAll notifies all clients that their whole caches are invalid. The caller calls it when
// the state of the node was replaced, or when the node may lack writes of other nodes.
func (c *Caches[O]) InvalidateAll() {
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
func (c *Caches[O]) SendNotices() {
	if !c.Any() {
		return
	}
	c.mu.Lock()
	list := c.notices
	c.notices = nil
	c.prefixes.Take(func(clients []Client, keys []Changed) {
		names := make([]string, len(keys))
		for i := range keys {
			names[i] = keys[i].Key
		}
		for _, id := range clients {
			if to := c.byID[id]; !to.noLoop {
				list = append(list, Notice[O]{to, names})
			} else if cache := changedByOthers(keys, id); len(cache) > 0 {
				list = append(list, Notice[O]{to, cache})
			}
		}
	})
	c.mu.Unlock()
	c.post(list)
}

func (c *Caches[O]) post(list []Notice[O]) {
	if len(list) > 0 {
		c.Post(list)
	}
}

func changedByOthers(keys []Changed, id Client) (names []string) {
	for i := range keys {
		if keys[i].By != id {
			names = append(names, keys[i].Key)
		}
	}
	return names
}

// Count returns the number of remembered keys, the number of pairs of a key and a client that keeps
// it, and the number of prefixes.
func (c *Caches[O]) Count() (keys, items, prefixes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.keys.Len(), c.keys.Items(), c.prefixes.Len()
}
