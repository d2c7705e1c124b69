package keyspace

import (
	"bytes"
	"sync"

	"github.com/redoubt-db/redoubt/mvcc"
)

// A read that follows writes of the same client, or is part of a transaction, must see the state at
// its position in apply. A long read there would block all other clients. So apply only pins the
// read's keys as they are at that position, and the read runs later on another goroutine. A
// historical view would not work: there is none for the middle of a transaction, its revision may
// be compacted, and it has to rebuild each collection that has changed.

// pinnedReadsMax is how many reads may wait with pinned keys. Further reads run in apply.
const pinnedReadsMax = 4096

// HasPinnedKeys reports whether the view comes from Space.Resume.
func (v *View) HasPinnedKeys() bool { return v.pinnedKeys != nil }

// PinnedKeys is a snapshot of some keys. It must be passed to Space.Resume, or released with Drop.
type PinnedKeys struct {
	LookupsCounted bool // a write has already counted the lookups

	registry *pinRegistry
	db       uint32
	now      int64
	keys     map[string]pinnedKey // those that existed
	pins     pinSet
}

type pinnedKey struct {
	item     mvcc.Item
	elements mvcc.Collection
	value    *mvcc.PinnedValue // nil for a cold string until it is read
	ref      mvcc.Ref          // of a cold string, so that it can become resident
}

// pinRegistry tracks all PinnedKeys, so that they can be released before the store is closed.
type pinRegistry struct {
	mu  sync.Mutex
	all map[*PinnedKeys]bool
}

// PinKeys pins the keys at some positions of args. The view must not be historical. It returns nil
// if there are too many keys or waiting reads, or if a string of a scratch store is cold and the
// view has not loaded it.
func (v *View) PinKeys(args [][]byte, positions []int) *PinnedKeys {
	set := &v.space.pinned
	set.mu.Lock()
	defer set.mu.Unlock()
	if len(positions) >= longMin || len(set.all) >= pinnedReadsMax {
		return nil
	}
	k := &PinnedKeys{registry: set, db: v.db, now: v.now, keys: map[string]pinnedKey{}}
	k.pins.begin(v.space.Store)
	for _, at := range positions {
		if it, ok := v.FindUncounted(args[at]); ok && !k.add(v, it) {
			k.pins.release()
			return nil
		}
	}
	if set.all == nil {
		set.all = map[*PinnedKeys]bool{}
	}
	set.all[k] = true
	return k
}

func (k *PinnedKeys) add(v *View, it mvcc.Item) (ok bool) {
	key, duplicate := k.keys[string(it.Key)]
	switch {
	case duplicate:
		return true
	case it.Cold:
		if value, ok := v.loaded.find(&it); ok {
			key.value = mvcc.PinLoaded(value)
		} else if key.ref = it.Ref; k.pins.disk == nil {
			var err error
			if k.pins.disk, err = v.space.Store.Snapshot(); err != nil {
				return false
			}
		}
	case it.Type.HasValue():
		key.value = v.mv.PinValue(it)
		k.pins.values = append(k.pins.values, key.value)
		it.Cold = true // makes Peek read the pinned value
	default:
		var err error
		if key.elements, err = v.mv.Pin(it, k.pins.pause); err != nil {
			return false
		}
		k.pins.collections = append(k.pins.collections, key.elements)
	}
	it.Key, it.Value, it.Ref = bytes.Clone(it.Key), nil, 0
	key.item = it
	k.keys[string(it.Key)] = key
	return true
}

// Resume returns a view that may pause and has only the pinned keys. The caller must Release it.
// Resume returns false if the keys were dropped.
func (s *Space) Resume(k *PinnedKeys) (View, bool) {
	s.pinned.mu.Lock()
	defer s.pinned.mu.Unlock()
	if !s.pinned.all[k] {
		return View{}, false
	}
	delete(s.pinned.all, k)
	v := s.View(k.db, k.now, k.now, true)
	v.MayPause, v.pinnedKeys, v.pins = true, k, &k.pins
	return v, true
}

// Drop unpins the keys, unless they were dropped or resumed already. It needs no lock. k may be
// nil.
func (k *PinnedKeys) Drop() {
	if k == nil {
		return
	}
	k.registry.mu.Lock()
	defer k.registry.mu.Unlock()
	if k.registry.all[k] {
		delete(k.registry.all, k)
		k.pins.release()
	}
}

// DropPinned unpins the keys of all waiting reads. Call it before the store is closed.
func (s *Space) DropPinned() {
	s.pinned.mu.Lock()
	defer s.pinned.mu.Unlock()
	for k := range s.pinned.all {
		k.pins.release()
	}
	clear(s.pinned.all)
}

// PinnedReads returns how many reads are waiting with pinned keys.
func (s *Space) PinnedReads() int {
	s.pinned.mu.Lock()
	defer s.pinned.mu.Unlock()
	return len(s.pinned.all)
}

// lookupPinned raises no event for a missing key, because the read did that before it was deferred.
func (v *View) lookupPinned(key []byte) (mvcc.Item, bool) {
	k, ok := v.pinnedKeys.keys[string(key)]
	if !v.pinnedKeys.LookupsCounted {
		v.lookups.add(ok)
	}
	return k.item, ok
}

// pinnedString returns the value of a pinned string. It reads a cold one without the lock.
func (v *View) pinnedString(name []byte) *mvcc.PinnedValue {
	key := v.pinnedKeys.keys[string(name)]
	if key.value != nil || key.ref == 0 {
		return key.value
	}
	it := key.item
	v.chargeLoad(&it)
	var value []byte
	var err error
	if v.Unlocked(func() { value, err = v.space.Store.LoadFrom(v.pins.disk, it) }); err != nil {
		panic(&DiskError{err})
	}
	it.Ref, key.value = key.ref, mvcc.PinLoaded(value)
	v.loaded.add(&it, value)
	v.pinnedKeys.keys[string(name)] = key
	return key.value
}
