package keyspace

import (
	"cmp"
	"math"
	"slices"

	"github.com/redoubt-db/redoubt/mvcc"
)

// When memory is short, the proposing node chooses which keys to evict, based on its own access
// statistics. The log entry names the keys with the revisions that the node saw. So every replica
// evicts the same keys, and a key that has changed in the meantime is not evicted.
//
// Keys are chosen as in Redis: a few keys are sampled in each database, a pool keeps the best
// candidates seen so far, and the best of these is evicted. (An LRU list would be exact, but each
// read would have to write to shared memory.) Only volatile-ttl is exact, because deadlines are
// kept in order anyway.

// Limits of the victim selection.
const (
	poolMax         = 16  // candidates kept from one selection to the next
	pickTries       = 8   // rounds of samples without a result before keys are tried in order
	volatileTries   = 256 // keys sampled to find one with a deadline, where few have one
	volatileWalkMax = 1024
)

// EvictOptions say which keys to evict, and how many.
type EvictOptions struct {
	Policy  Policy
	Samples int    // keys sampled per database for each evicted key
	Now     int64  // this node's estimate of log time
	Seed    uint64 // for random choices
	Bytes   int64  // to be freed
	Max     int    // number of keys at most
	BySize  bool   // under an LRU or LFU policy, large keys are evicted sooner
}

// Victim is a key chosen for eviction.
type Victim struct {
	DB    uint32
	Key   []byte // a copy
	Ref   mvcc.Ref
	Mod   uint64 // the revision seen
	Bytes int64  // its size: see mvcc.Store.KeySize
}

// Evictor chooses keys. It belongs to one node, and to one goroutine at a time.
type Evictor struct {
	pool   []candidate         // the best candidate last
	chosen map[mvcc.Ref]uint64 // victims that are not evicted yet, with the revisions seen
	nextDB int                 // the database from which the random policies take the next key
}

type candidate struct {
	score int64
	db    uint32
	ref   mvcc.Ref
	mod   uint64
}

// selection is the state of one call of Choose.
type selection struct {
	*Evictor
	space   *Space
	o       EvictOptions
	decay   int64
	random  rng
	view    mvcc.View
	dbs     []mvcc.DatabaseBinding
	victims []Victim
	bytes   int64
}

// Choose picks keys that free the requested number of bytes, or fewer if there are not enough keys.
// It does not pick them again until Release is called for them. It needs the store's read lock.
func (e *Evictor) Choose(s *Space, o EvictOptions) []Victim {
	c := selection{Evictor: e, space: s, o: o, decay: s.Access.load().DecayMinutes, random: rng{o.Seed}, view: s.Store.View()}
	for _, b := range c.view.Databases() {
		if c.count(b.Keyspace) > 0 && !s.exemptFromEviction(o.Policy, b.Database) {
			c.dbs = append(c.dbs, b)
		}
	}
	if e.chosen == nil {
		e.chosen = map[mvcc.Ref]uint64{}
	}
	if len(c.dbs) == 0 {
		return nil
	}
	switch o.Policy {
	case VolatileTTL:
		c.chooseByDeadline()
	case AllKeysRandom, VolatileRandom:
		c.chooseRandom()
	case AllKeysLRU, AllKeysLFU, VolatileLRU, VolatileLFU:
		c.chooseBySampling()
	}
	return c.victims
}

// Release forgets victims whose request was applied, or never will be.
func (e *Evictor) Release(victims []Victim) {
	for _, v := range victims {
		delete(e.chosen, v.Ref)
	}
}

// Evictable reports whether the policy allows any key to be evicted. It needs the store's read
// lock.
func (s *Space) Evictable(p Policy) bool {
	if p == NoEviction {
		return false
	}
	if p.Volatile() {
		return s.Volatile() > 0
	}
	v := s.Store.View()
	return slices.ContainsFunc(v.Databases(), func(b mvcc.DatabaseBinding) bool {
		return v.Len(b.Keyspace) > 0 && !s.exemptFromEviction(p, b.Database)
	})
}

// count returns how many keys of the keyspace are evictable under the policy.
func (c *selection) count(ks mvcc.Keyspace) int {
	if !c.o.Policy.Volatile() {
		return c.view.Len(ks)
	}
	if q := c.space.keyDeadlines.queues[ks]; q != nil {
		return q.Len()
	}
	return 0
}

func (c *selection) enough() bool { return c.bytes >= c.o.Bytes || len(c.victims) >= c.o.Max }

// addVictim makes a key a victim, unless it has changed since it was seen or is a victim already.
func (c *selection) addVictim(db uint32, ref mvcc.Ref, mod uint64) bool {
	_, it, ok := c.space.Store.ByRef(ref)
	if !ok || it.Mod.Main != mod || c.ineligible(it) || c.space.exemptFromEviction(c.o.Policy, db) {
		return false
	}
	v := Victim{DB: db, Key: slices.Clone(it.Key), Ref: ref, Mod: mod, Bytes: c.space.Store.KeySize(ref)}
	c.victims = append(c.victims, v)
	c.bytes += v.Bytes
	c.chosen[ref] = mod
	return true
}

func (c *selection) ineligible(it mvcc.Item) bool {
	mod, chosen := c.chosen[it.Ref]
	return chosen && mod == it.Mod.Main || !c.space.slots.ServesKey(it.Key)
}

// chooseBySampling picks victims among sampled keys, in the order of the policy.
func (c *selection) chooseBySampling() {
	for tries := 0; !c.enough(); {
		c.sample()
		if c.takeBestCandidate() {
			tries = 0
		} else if tries++; tries > pickTries {
			if c.scanCandidates(); !c.takeBestCandidate() {
				return
			}
			tries = 0
		}
	}
}

// takeBestCandidate takes the best candidate of the pool that still exists.
func (c *selection) takeBestCandidate() bool {
	for n := len(c.pool); n > 0; n-- {
		best := c.pool[n-1]
		c.pool = c.pool[:n-1]
		if c.addVictim(best.db, best.ref, best.mod) {
			return true
		}
	}
	return false
}

// sample puts some keys of each database into the pool.
func (c *selection) sample() {
	for _, b := range c.dbs {
		for range c.o.Samples {
			if it, ok := c.pick(b.Keyspace); ok {
				c.consider(b.Database, it)
			}
		}
	}
}

// consider puts a key into the pool if it is among the best candidates.
func (c *selection) consider(db uint32, it mvcc.Item) {
	if c.ineligible(it) {
		return
	}
	k := candidate{c.score(it), db, it.Ref, it.Mod.Main}
	if slices.ContainsFunc(c.pool, func(o candidate) bool { return o.ref == k.ref && o.mod == k.mod }) {
		return
	}
	at, _ := slices.BinarySearchFunc(c.pool, k, func(a, b candidate) int { return cmp.Compare(a.score, b.score) })
	if len(c.pool) < poolMax {
		c.pool = slices.Insert(c.pool, at, k)
	} else if at > 0 {
		copy(c.pool, c.pool[1:at])
		c.pool[at-1] = k
	}
}

// score returns a number that is higher the sooner the key should be evicted.
func (c *selection) score(it mvcc.Item) int64 {
	u := c.space.accessInfoOf(it.Ref, c.o.Now)
	switch lfu := c.o.Policy.LFU(); {
	case lfu && c.o.BySize:
		// The counter grows with the square root of the number of accesses.
		uses := max(0, int64(u.frequency(c.o.Now, c.decay))-lfuCounterInitial) + 1
		return c.space.Store.KeySize(it.Ref) * lfuCounterMax / (uses * uses)
	case lfu:
		return lfuCounterMax - int64(u.frequency(c.o.Now, c.decay))
	case c.o.BySize:
		return c.space.Store.KeySize(it.Ref) * ((c.o.Now-u.at)/1000 + 1)
	}
	return c.o.Now - u.at
}

// pick returns a random key that is evictable under the policy. It may be a victim already.
func (c *selection) pick(ks mvcc.Keyspace) (it mvcc.Item, ok bool) {
	if !c.o.Policy.Volatile() {
		return c.view.Random(ks, c.random.next())
	}
	n := c.count(ks)
	if n == 0 {
		return mvcc.Item{}, false
	}
	if n > volatileWalkMax || n > c.view.Len(ks)/volatileWalkMax {
		for range volatileTries {
			if it, ok = c.view.Random(ks, c.random.next()); !ok || isVolatile(it) {
				return it, ok
			}
		}
	}
	// Keys with a deadline are few or rare, so pick one among the first of the deadline queue.
	at := int(c.random.next() % uint64(min(n, volatileWalkMax)))
	c.space.keyDeadlines.queues[ks].Due(math.MaxInt64, func(_ int64, ref mvcc.Ref) bool {
		if at--; at < 0 {
			_, it, ok = c.space.Store.ByRef(ref)
		}
		return at >= 0
	})
	return it, ok
}

// isVolatile reports whether a key has a deadline of its own. Keys of a shared lease are deleted
// together or not at all.
func isVolatile(it mvcc.Item) bool { return it.Lease == 0 && it.Deadline != 0 }

// scanCandidates considers keys in order. It is the fallback when random samples find only keys
// that are victims already.
func (c *selection) scanCandidates() {
	for _, b := range c.dbs {
		c.inOrder(b, func(it mvcc.Item) bool {
			c.consider(b.Database, it)
			return len(c.pool) < poolMax
		})
	}
}

// inOrder calls fn with the evictable keys that are not victims yet. Under a volatile policy they
// are ordered by deadline.
func (c *selection) inOrder(b mvcc.DatabaseBinding, fn func(mvcc.Item) bool) {
	if !c.o.Policy.Volatile() {
		c.view.Ascend(b.Keyspace, nil, func(it mvcc.Item) bool { return c.ineligible(it) || fn(it) })
		return
	}
	c.space.keyDeadlines.queues[b.Keyspace].Due(math.MaxInt64, func(_ int64, ref mvcc.Ref) bool {
		_, it, ok := c.space.Store.ByRef(ref)
		return !ok || c.ineligible(it) || fn(it)
	})
}

// chooseRandom takes random keys, from each database in turn.
func (c *selection) chooseRandom() {
	for tries := 0; !c.enough(); {
		b := c.dbs[c.nextDB%len(c.dbs)]
		c.nextDB++
		if it, ok := c.pick(b.Keyspace); ok && c.addVictim(b.Database, it.Ref, it.Mod.Main) {
			tries = 0
		} else if tries++; tries > pickTries*len(c.dbs) {
			c.pool = c.pool[:0]
			if c.scanCandidates(); !c.takeBestCandidate() {
				return
			}
			tries = 0
		}
	}
}

// chooseByDeadline takes the keys with the earliest deadlines.
func (c *selection) chooseByDeadline() {
	var list []candidate
	for _, b := range c.dbs {
		left, bytes := c.o.Max, int64(0)
		c.inOrder(b, func(it mvcc.Item) bool {
			list = append(list, candidate{it.Deadline, b.Database, it.Ref, it.Mod.Main})
			left, bytes = left-1, bytes+c.space.Store.KeySize(it.Ref)
			return left > 0 && bytes < c.o.Bytes
		})
	}
	slices.SortStableFunc(list, func(a, b candidate) int { return cmp.Compare(a.score, b.score) })
	for i := 0; i < len(list) && !c.enough(); i++ {
		c.addVictim(list[i].db, list[i].ref, list[i].mod)
	}
}

// Evict deletes a key that was chosen, unless it changed since revision mod. It reports whether it
// did.
func (tx *Tx) Evict(key []byte, mod uint64) bool {
	it, ok := tx.Lookup(key)
	if !ok || it.Mod.Main != mod {
		return false
	}
	tx.mv.Delete(tx.ks, key)
	tx.space.Evicted++
	tx.Notify(ClassEvicted, "evicted", key)
	return true
}
