package keyspace

import (
	"bytes"
	"sync"

	"github.com/redoubt-db/redoubt/mvcc"
)

// A read behind writes of its client, or in a transaction, has its place in apply, where a long one would hold up everybody. So apply only
// keeps its keys as they are at that place, and the read runs later on another goroutine. A view of the past would not do: there is none of the
// middle of a transaction, compaction may pass it, and it takes a walk over each collection that has changed.

// keptMax is how many reads may wait with their keys. Further ones run in apply.
const keptMax = 4096

// HasKeptKeys reports whether the view comes from Space.Resume.
func (v *View) HasKeptKeys() bool { return v.kept != nil }

// KeptKeys is some keys as they were at one moment. It ends with Space.Resume or Drop.
type KeptKeys struct {
	Looked bool // a write has counted the look-up already

	set  *keptSet
	db   uint32
	now  int64
	keys map[string]keptKey // those that existed
	held holdings
}

type keptKey struct {
	item     mvcc.Item
	elements mvcc.Collection
	value    *mvcc.HeldValue
}

// keptSet has all that is kept, so that it can end before the store does.
type keptSet struct {
	mu  sync.Mutex
	all map[*KeptKeys]bool
}

// Keep keeps the keys at some positions of args. The view must be of the present. It returns nil if the keys or the waiting reads are too
// many, or if a string is on disk only and the view has not read it.
func (v *View) Keep(args [][]byte, positions []int) *KeptKeys {
	set := &v.space.kept
	set.mu.Lock()
	defer set.mu.Unlock()
	if len(positions) >= longMin || len(set.all) >= keptMax {
		return nil
	}
	k := &KeptKeys{set: set, db: v.db, now: v.now, keys: map[string]keptKey{}}
	k.held.begin(v.space.Store)
	for _, at := range positions {
		if it, ok := v.Glance(args[at]); ok && !k.add(v, it) {
			k.held.release()
			return nil
		}
	}
	if set.all == nil {
		set.all = map[*KeptKeys]bool{}
	}
	set.all[k] = true
	return k
}

func (k *KeptKeys) add(v *View, it mvcc.Item) (ok bool) {
	key, again := k.keys[string(it.Key)]
	switch {
	case again:
		return true
	case it.Cold:
		value, ok := v.loaded.find(&it)
		if !ok {
			return false
		}
		key.value = mvcc.HoldLoaded(value)
	case it.Type == mvcc.String:
		key.value = v.mv.HoldValue(it)
		k.held.values = append(k.held.values, key.value)
		it.Cold = true // so that Peek asks for it
	default:
		var err error
		if key.elements, err = v.mv.Hold(it, k.held.pause); err != nil {
			return false
		}
		k.held.collections = append(k.held.collections, key.elements)
	}
	it.Key, it.Value, it.Ref = bytes.Clone(it.Key), nil, 0
	key.item = it
	k.keys[string(it.Key)] = key
	return true
}

// Resume returns a view that pauses, and has the kept keys only. Release must follow. It returns false if they were dropped.
func (s *Space) Resume(k *KeptKeys) (View, bool) {
	s.kept.mu.Lock()
	defer s.kept.mu.Unlock()
	if !s.kept.all[k] {
		return View{}, false
	}
	delete(s.kept.all, k)
	v := s.View(k.db, k.now, k.now, true)
	v.Pauses, v.kept, v.held = true, k, &k.held
	return v, true
}

// Drop releases the keys, unless that was done or a view has them. It needs no lock. k may be nil.
func (k *KeptKeys) Drop() {
	if k == nil {
		return
	}
	k.set.mu.Lock()
	defer k.set.mu.Unlock()
	if k.set.all[k] {
		delete(k.set.all, k)
		k.held.release()
	}
}

// DropKept drops all that is kept. Call it before the store is closed.
func (s *Space) DropKept() {
	s.kept.mu.Lock()
	defer s.kept.mu.Unlock()
	for k := range s.kept.all {
		k.held.release()
	}
	clear(s.kept.all)
}

// KeptReads returns how many reads wait with their keys.
func (s *Space) KeptReads() int {
	s.kept.mu.Lock()
	defer s.kept.mu.Unlock()
	return len(s.kept.all)
}

// lookupKept raises no event for an absent key, since the read did that before it was put off.
func (v *View) lookupKept(key []byte) (mvcc.Item, bool) {
	k, ok := v.kept.keys[string(key)]
	if !v.kept.Looked {
		v.lookups.add(ok)
	}
	return k.item, ok
}
