package keyspace

import (
	"math/bits"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/mvcc"
)

// For each key this node remembers when it was used last, and how often. mvcc keeps 31 bits for that: 23 of seconds, and Redis' logarithmic
// counter in 8. So both of Redis' orders, least recently and least frequently used, are available under any policy, and a change of the policy
// loses nothing. The seconds wrap after 97 days: a key unused for longer looks younger than it is.
//
// Nothing of this is in the log or on disk, and no change in apply may depend on it. Reads are counted by the node that answers them, and
// changes by every replica, by log time.
const (
	useClockBits   = 23
	useCounterBits = 8
	useCounterMax  = 1<<useCounterBits - 1
	useCounterNew  = 5 // as in Redis, so that a new key is not the first to be evicted
)

// Policy says which keys are evicted when memory is short. Its values are named after those of maxmemory-policy.
type Policy uint8

const (
	NoEviction Policy = iota + 1
	AllKeysLRU
	AllKeysLFU
	AllKeysRandom
	VolatileLRU
	VolatileLFU
	VolatileRandom
	VolatileTTL
)

// ParsePolicy reads a value of maxmemory-policy. An unknown value evicts nothing.
func ParsePolicy(name string) Policy {
	for p := NoEviction; p <= VolatileTTL; p++ {
		if p.String() == name {
			return p
		}
	}
	return NoEviction
}

func (p Policy) String() string {
	switch p {
	case AllKeysLRU:
		return "allkeys-lru"
	case AllKeysLFU:
		return "allkeys-lfu"
	case AllKeysRandom:
		return "allkeys-random"
	case VolatileLRU:
		return "volatile-lru"
	case VolatileLFU:
		return "volatile-lfu"
	case VolatileRandom:
		return "volatile-random"
	case VolatileTTL:
		return "volatile-ttl"
	}
	return "noeviction"
}

// Volatile reports whether only keys with a private deadline may be evicted.
func (p Policy) Volatile() bool { return p >= VolatileLRU }

// LRU and LFU report how the policy orders keys.
func (p Policy) LRU() bool { return p == AllKeysLRU || p == VolatileLRU }
func (p Policy) LFU() bool { return p == AllKeysLFU || p == VolatileLFU }

// Uses are one node's settings for counting and showing uses. Nil means Redis' defaults. Any goroutine may call its methods.
type Uses struct {
	settings atomic.Pointer[UseSettings]
	since    atomic.Int64
}

// UseSettings are the directives behind Uses.
type UseSettings struct {
	Policy       Policy
	Unshared     bool  // small integers count as objects of their own, as in Redis when maxmemory-policy depends on uses
	LogFactor    int64 // lfu-log-factor
	DecayMinutes int64 // lfu-decay-time; 0 means never
}

// Set replaces the directives.
func (u *Uses) Set(s UseSettings) { u.settings.Store(&s) }

// Begin sets the log time at which this node began to count. Keys without a later use count as used then.
func (u *Uses) Begin(now int64) { u.since.Store(now) }

func (u *Uses) load() UseSettings {
	if u != nil {
		if s := u.settings.Load(); s != nil {
			return *s
		}
	}
	return UseSettings{Policy: NoEviction, LogFactor: 10, DecayMinutes: 1}
}

// use is what the node remembers of a key: the time of the last use, in milliseconds of log time with a precision of a second, and the counter
// at that time.
type use struct {
	at      int64
	counter uint8
}

// usesOf returns what the node remembers of a key. now is the present time.
func (s *Space) usesOf(ref mvcc.Ref, now int64) use {
	word := s.Store.Accessed(ref)
	if word == 0 {
		u := use{at: now, counter: useCounterNew}
		if s.Uses != nil {
			u.at = min(now, s.Uses.since.Load())
		}
		return u
	}
	ago := (uint32(now/1000) - word>>useCounterBits) & (1<<useClockBits - 1)
	return use{at: now - int64(ago)*1000, counter: uint8(word)}
}

// noteUse counts one use of a key. It needs only the store's read lock.
func (s *Space) noteUse(ref mvcc.Ref, now int64, chance uint64) {
	o := s.Uses.load()
	counter := s.usesOf(ref, now).frequency(now, o.DecayMinutes)
	s.remember(ref, use{now, countUse(counter, o.LogFactor, chance^uint64(ref))})
}

// remember stores a use. It never stores 0, which means that there was none.
func (s *Space) remember(ref mvcc.Ref, u use) {
	word := (uint32(u.at/1000)<<useCounterBits | uint32(u.counter)) & (1<<(useClockBits+useCounterBits) - 1)
	s.Store.Access(ref, max(word, 1))
}

// frequency returns the counter after the time since the last use: one less for each decay time, counted in minutes of the clock.
func (u use) frequency(now, decayMinutes int64) uint8 {
	const minute = 60_000
	minutes := now/minute - u.at/minute
	if decayMinutes <= 0 || minutes < decayMinutes { // a key that is in use needs no division
		return u.counter
	}
	return uint8(max(int64(u.counter)-minutes/decayMinutes, 0))
}

// countUse increases a counter with a probability that falls as the counter grows.
func countUse(counter uint8, logFactor int64, chance uint64) uint8 {
	if counter == useCounterMax {
		return counter
	}
	over := uint64(max(int(counter)-useCounterNew, 0))
	r := rng{chance}
	if share, _ := bits.Mul64(r.next(), over*uint64(max(logFactor, 0))+1); share == 0 { // without a division, which would cost each read more than everything else here
		counter++
	}
	return counter
}

// noteChange counts a change as a use. Consecutive changes of one key count once. A new key starts with a new counter.
func (tx *Tx) noteChange(c *mvcc.Change) {
	switch c.Kind {
	case mvcc.ChangePut, mvcc.ChangeElementPut, mvcc.ChangeElementDelete:
	default:
		return
	}
	switch {
	case c.Kind == mvcc.ChangePut && !c.Existed:
		tx.space.remember(c.Ref, use{tx.now, useCounterNew})
	case c.Ref != tx.used:
		tx.space.noteUse(c.Ref, tx.now, c.Rev.Main)
	}
	tx.used = c.Ref
}

// idleMax is the longest idle time that SetIdle can set, in seconds: 90 days. The clock of uses wraps after 97 days, and a key with an older
// time would soon count as just used.
const idleMax = 90 * 24 * 3600

// SetIdle makes a live key look unused for that many seconds, up to idleMax. It is for RESTORE, and works on every node.
func (tx *Tx) SetIdle(key []byte, seconds int64) {
	tx.setUse(key, func(u *use) { u.at = tx.now - 1000*min(seconds, idleMax) })
}

// SetFrequency sets how often a live key was used: see SetIdle.
func (tx *Tx) SetFrequency(key []byte, counter uint8) {
	tx.setUse(key, func(u *use) { u.counter = counter })
}

func (tx *Tx) setUse(key []byte, set func(*use)) {
	tx.track() // otherwise earlier changes would count as a later use
	if it, ok := tx.Lookup(key); ok {
		u := use{tx.now, useCounterNew}
		set(&u)
		tx.space.remember(it.Ref, u)
	}
}

// noteUse counts one use of a present item.
func (v *View) noteUse(it mvcc.Item) {
	if it.Ref != 0 && !v.past && !v.Discreet {
		v.space.noteUse(it.Ref, v.estimate, v.Seed)
	}
}

// IdleTime returns for how many milliseconds the key was not used on this node, in steps of a second. A key not used since the node started
// counts as used at the start.
func (v *View) IdleTime(it mvcc.Item) int64 {
	if it.Ref == 0 || v.replicated {
		return 0
	}
	return v.estimate - v.space.usesOf(it.Ref, v.estimate).at
}

// Frequency returns Redis' logarithmic counter of the key's uses on this node, from 0 to 255.
func (v *View) Frequency(it mvcc.Item) int {
	if it.Ref == 0 {
		return 0
	}
	return int(v.space.usesOf(it.Ref, v.estimate).frequency(v.estimate, v.space.Uses.load().DecayMinutes))
}

// UseSettings returns this node's settings. If the result may be stored, it returns Redis' defaults.
func (v *View) UseSettings() UseSettings {
	if v.replicated {
		return (*Uses)(nil).load()
	}
	return v.space.Uses.load()
}

// MemoryUsage estimates the memory that the item takes now. For an item of the past, it estimates what its name and value would take.
func (v *View) MemoryUsage(it mvcc.Item) int64 {
	if it.Ref == 0 {
		return int64(len(it.Key) + it.Len)
	}
	return v.space.Store.KeyMemory(it.Ref)
}

// KeyMemory returns the memory that a key takes now, or 0 if there is none. It needs the store's
// read lock, and does not count as a use of the key.
func (s *Space) KeyMemory(db uint32, key []byte) int64 {
	mv := s.Store.View()
	it, ok := mv.Lookup(mv.Keyspace(db), key)
	if !ok {
		return 0
	}
	return s.Store.KeyMemory(it.Ref)
}
