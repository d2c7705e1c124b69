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
	Policy          EvictionPolicy
	SamplesPerDB    int    // keys sampled per database for each evicted key
	NowMillis       int64  // this node's estimate of log time
	RandomSeed      uint64 // for random choices
	BytesToFree     int64  // to be freed
	KeysMax         int    // number of keys at most
	PreferLargeKeys bool   // under an LRU or LFU policy, large keys are evicted sooner
}

// EvictionVictim is a key chosen for eviction.
type EvictionVictim struct {
	DB        uint32
	Key       []byte // a copy
	KeyHandle mvcc.KeyHandle
	ModRev    uint64 // the revision seen
	SizeBytes int64  // its size: see mvcc.Store.KeySize
}

// Evictor chooses keys. It belongs to one node, and to one goroutine at a time.
type Evictor struct {
	candidates        []evictionCandidate       // the best candidate last
	pendingVictimRevs map[mvcc.KeyHandle]uint64 // victims that are not evicted yet, with the revisions seen
	nextDB            int                       // the database from which the random policies take the next key
}

type evictionCandidate struct {
	score     int64
	db        uint32
	keyHandle mvcc.KeyHandle
	modRev    uint64
}

// victimSelection is the state of one call of Choose.
type victimSelection struct {
	*Evictor
	space           *Space
	o               EvictOptions
	lfuDecayMinutes int64
	random          rng
	view            mvcc.View
	dbs             []mvcc.DatabaseBinding
	victims         []EvictionVictim
	victimBytes     int64
}

// Choose picks keys that free the requested number of bytes, or fewer if there are not enough keys.
// It does not pick them again until Release is called for them. It needs the store's read lock.
func (e *Evictor) Choose(s *Space, o EvictOptions) []EvictionVictim {
	c := victimSelection{Evictor: e, space: s, o: o, lfuDecayMinutes: s.AccessTracking.load().LFUDecayMinutes, random: rng{o.RandomSeed},
		view: s.Store.View()}
	for _, b := range c.view.Databases() {
		if c.count(b.Keyspace) > 0 && !s.exemptFromEviction(o.Policy, b.Database) {
			c.dbs = append(c.dbs, b)
		}
	}
	if e.pendingVictimRevs == nil {
		e.pendingVictimRevs = map[mvcc.KeyHandle]uint64{}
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
func (e *Evictor) Release(victims []EvictionVictim) {
	for _, v := range victims {
		delete(e.pendingVictimRevs, v.KeyHandle)
	}
}

// Evictable reports whether the policy allows any key to be evicted. It needs the store's read
// lock.
func (s *Space) Evictable(p EvictionPolicy) bool {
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
func (c *victimSelection) count(ks mvcc.KeyspaceID) int {
	if !c.o.Policy.Volatile() {
		return c.view.Len(ks)
	}
	if q := c.space.keyDeadlines.queuesByKeyspace[ks]; q != nil {
		return q.Len()
	}
	return 0
}

func (c *victimSelection) enough() bool {
	return c.victimBytes >= c.o.BytesToFree || len(c.victims) >= c.o.KeysMax
}

// addVictim makes a key a victim, unless it has changed since it was seen or is a victim already.
func (c *victimSelection) addVictim(db uint32, ref mvcc.KeyHandle, mod uint64) bool {
	_, it, ok := c.space.Store.ByRef(ref)
	if !ok || it.ModRev.Main != mod || c.ineligible(it) || c.space.exemptFromEviction(c.o.Policy, db) {
		return false
	}
	v := EvictionVictim{DB: db, Key: slices.Clone(it.Key), KeyHandle: ref, ModRev: mod, SizeBytes: c.space.Store.KeySize(ref)}
	c.victims = append(c.victims, v)
	c.victimBytes += v.SizeBytes
	c.pendingVictimRevs[ref] = mod
	return true
}

func (c *victimSelection) ineligible(it mvcc.Item) bool {
	mod, chosen := c.pendingVictimRevs[it.KeyHandle]
	return chosen && mod == it.ModRev.Main || !c.space.slotTable.ServesKey(it.Key)
}

// chooseBySampling picks victims among sampled keys, in the order of the policy.
func (c *victimSelection) chooseBySampling() {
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
func (c *victimSelection) takeBestCandidate() bool {
	for n := len(c.candidates); n > 0; n-- {
		best := c.candidates[n-1]
		c.candidates = c.candidates[:n-1]
		if c.addVictim(best.db, best.keyHandle, best.modRev) {
			return true
		}
	}
	return false
}

// sample puts some keys of each database into the pool.
func (c *victimSelection) sample() {
	for _, b := range c.dbs {
		for range c.o.SamplesPerDB {
			if it, ok := c.pick(b.Keyspace); ok {
				c.consider(b.Database, it)
			}
		}
	}
}

// consider puts a key into the pool if it is among the best candidates.
func (c *victimSelection) consider(db uint32, it mvcc.Item) {
	if c.ineligible(it) {
		return
	}
	k := evictionCandidate{c.score(it), db, it.KeyHandle, it.ModRev.Main}
	if slices.ContainsFunc(c.candidates, func(o evictionCandidate) bool { return o.keyHandle == k.keyHandle && o.modRev == k.modRev }) {
		return
	}
	at, _ := slices.BinarySearchFunc(c.candidates, k, func(a, b evictionCandidate) int { return cmp.Compare(a.score, b.score) })
	if len(c.candidates) < poolMax {
		c.candidates = slices.Insert(c.candidates, at, k)
	} else if at > 0 {
		copy(c.candidates, c.candidates[1:at])
		c.candidates[at-1] = k
	}
}

// score returns a number that is higher the sooner the key should be evicted.
func (c *victimSelection) score(it mvcc.Item) int64 {
	u := c.space.accessInfoOf(it.KeyHandle, c.o.NowMillis)
	switch lfu := c.o.Policy.LFU(); {
	case lfu && c.o.PreferLargeKeys:
		// The counter grows with the square root of the number of accesses.
		uses := max(0, int64(u.frequency(c.o.NowMillis, c.lfuDecayMinutes))-lfuCounterInitial) + 1
		return c.space.Store.KeySize(it.KeyHandle) * lfuCounterMax / (uses * uses)
	case lfu:
		return lfuCounterMax - int64(u.frequency(c.o.NowMillis, c.lfuDecayMinutes))
	case c.o.PreferLargeKeys:
		return c.space.Store.KeySize(it.KeyHandle) * ((c.o.NowMillis-u.lastAccessMillis)/1000 + 1)
	}
	return c.o.NowMillis - u.lastAccessMillis
}

// pick returns a random key that is evictable under the policy. It may be a victim already.
func (c *victimSelection) pick(ks mvcc.KeyspaceID) (it mvcc.Item, ok bool) {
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
	c.space.keyDeadlines.queuesByKeyspace[ks].Due(math.MaxInt64, func(_ int64, ref mvcc.KeyHandle) bool {
		if at--; at < 0 {
			_, it, ok = c.space.Store.ByRef(ref)
		}
		return at >= 0
	})
	return it, ok
}

// isVolatile reports whether a key has a deadline of its own. Keys of a shared lease are deleted
// together or not at all.
func isVolatile(it mvcc.Item) bool { return it.LeaseID == 0 && it.DeadlineMillis != 0 }

// scanCandidates considers keys in order. It is the fallback when random samples find only keys
// that are victims already.
func (c *victimSelection) scanCandidates() {
	for _, b := range c.dbs {
		c.inOrder(b, func(it mvcc.Item) bool {
			c.consider(b.Database, it)
			return len(c.candidates) < poolMax
		})
	}
}

// inOrder calls fn with the evictable keys that are not victims yet. Under a volatile policy they
// are ordered by deadline.
func (c *victimSelection) inOrder(b mvcc.DatabaseBinding, fn func(mvcc.Item) bool) {
	if !c.o.Policy.Volatile() {
		c.view.Ascend(b.Keyspace, nil, func(it mvcc.Item) bool { return c.ineligible(it) || fn(it) })
		return
	}
	c.space.keyDeadlines.queuesByKeyspace[b.Keyspace].Due(math.MaxInt64, func(_ int64, ref mvcc.KeyHandle) bool {
		_, it, ok := c.space.Store.ByRef(ref)
		return !ok || c.ineligible(it) || fn(it)
	})
}

// chooseRandom takes random keys, from each database in turn.
func (c *victimSelection) chooseRandom() {
	for tries := 0; !c.enough(); {
		b := c.dbs[c.nextDB%len(c.dbs)]
		c.nextDB++
		if it, ok := c.pick(b.Keyspace); ok && c.addVictim(b.Database, it.KeyHandle, it.ModRev.Main) {
			tries = 0
		} else if tries++; tries > pickTries*len(c.dbs) {
			c.candidates = c.candidates[:0]
			if c.scanCandidates(); !c.takeBestCandidate() {
				return
			}
			tries = 0
		}
	}
}

// chooseByDeadline takes the keys with the earliest deadlines.
func (c *victimSelection) chooseByDeadline() {
	var list []evictionCandidate
	for _, b := range c.dbs {
		left, bytes := c.o.KeysMax, int64(0)
		c.inOrder(b, func(it mvcc.Item) bool {
			list = append(list, evictionCandidate{it.DeadlineMillis, b.Database, it.KeyHandle, it.ModRev.Main})
			left, bytes = left-1, bytes+c.space.Store.KeySize(it.KeyHandle)
			return left > 0 && bytes < c.o.BytesToFree
		})
	}
	slices.SortStableFunc(list, func(a, b evictionCandidate) int { return cmp.Compare(a.score, b.score) })
	for i := 0; i < len(list) && !c.enough(); i++ {
		c.addVictim(list[i].db, list[i].keyHandle, list[i].modRev)
	}
}

// Evict deletes a key that was chosen, unless it changed since revision mod. It reports whether it
// did.
func (tx *Tx) Evict(key []byte, mod uint64) bool {
	it, ok := tx.Lookup(key)
	if !ok || it.ModRev.Main != mod {
		return false
	}
	tx.storeTx.Delete(tx.keyspace, key)
	tx.space.EvictedKeyCount++
	tx.Notify(ClassEvicted, "evicted", key)
	return true
}
