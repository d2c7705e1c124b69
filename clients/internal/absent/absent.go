// Package absent follows the missing keys that this node's clients watch.
//
// EXEC proves from history that such a key has not existed since WATCH. But a full cache compacts
// its history within moments. So the node notes the writes to these keys itself, and moves the
// guard of an untouched key to its newest revision when it proposes the transaction:
//
//	WATCH k   at 10            the guard says: absent since 10
//	others    write up to 900  history before 850 is compacted
//	EXEC                       the guard says: absent since 900
//
// Retaining the history instead would let an idle client take memory from the cache. When in doubt,
// a guard stays as it is, and history decides. The package starts no goroutine.
package absent

import (
	"math"
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// Keys are the watched missing keys of a node. The zero value is empty. Any goroutine may use it.
type Keys struct {
	isInUse atomic.Bool

	mu        sync.Mutex      // taken after the store's lock
	byName    map[string]*key // of all databases together
	newestRev uint64          // the last main revision that Changed has seen
}

type key struct {
	name     string
	watchers int
	// Invariant: no revision after this one has written the key.
	untouchedAfterRev uint64
}

// Watcher has the keys of one transaction.
type Watcher struct {
	all      *Keys
	keys     map[*key]struct{}
	isClosed bool
}

// NewWatcher returns a Watcher without keys. It must be closed.
func (k *Keys) NewWatcher() *Watcher { return &Watcher{all: k} }

// Changed takes the changes of a request. Apply calls it with the store's lock held.
func (k *Keys) Changed(changes []mvcc.Change) {
	if !k.isInUse.Load() {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for i := range changes {
		c := &changes[i]
		switch k.newestRev = c.Rev.Main; c.Kind {
		case mvcc.ChangeBind:
			k.touchAll()
		case mvcc.ChangePut, mvcc.ChangeElementPut:
			if watched := k.byName[string(c.Key)]; watched != nil {
				watched.untouchedAfterRev = c.Rev.Main
			}
		}
	}
}

// TouchAll says that keys may have changed without a call of Changed.
func (k *Keys) TouchAll() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.touchAll()
}

func (k *Keys) touchAll() {
	for _, watched := range k.byName {
		watched.untouchedAfterRev = math.MaxUint64
	}
}

func isAbsent(g *keyspace.WatchGuard) bool { return g.ModRev.IsZero() && !g.RequiresExactRev }

// Add follows the keys of the guards that are missing. The caller holds the store's read lock, and
// currentRev is the store's newest revision.
func (w *Watcher) Add(guards []keyspace.WatchGuard, currentRev uint64) {
	k := w.all
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, g := range guards {
		if !isAbsent(&g) || w.isClosed {
			continue
		}
		if !k.isInUse.Swap(true) {
			k.byName = map[string]*key{}
		}
		watched := k.byName[string(g.Key)]
		if watched == nil {
			watched = &key{name: string(g.Key), untouchedAfterRev: currentRev}
			k.byName[watched.name] = watched
		}
		if watched.untouchedAfterRev = min(watched.untouchedAfterRev, currentRev); w.keys == nil {
			w.keys = map[*key]struct{}{}
		}
		if _, has := w.keys[watched]; !has {
			w.keys[watched] = struct{}{}
			watched.watchers++
		}
	}
}

// Advance moves the guards of untouched keys to the newest revision. w may be nil.
func (w *Watcher) Advance(guards []keyspace.WatchGuard) {
	if w == nil {
		return
	}
	k := w.all
	k.mu.Lock()
	defer k.mu.Unlock()
	for i := range guards {
		g := &guards[i]
		if watched := k.byName[string(g.Key)]; watched != nil && isAbsent(g) && watched.untouchedAfterRev <= g.ViewRevision {
			g.ViewRevision = max(g.ViewRevision, k.newestRev)
		}
	}
}

// Close calls Advance, and stops following the keys. w may be nil.
func (w *Watcher) Close(guards []keyspace.WatchGuard) {
	if w == nil {
		return
	}
	w.Advance(guards)
	k := w.all
	k.mu.Lock()
	defer k.mu.Unlock()
	for watched := range w.keys {
		if watched.watchers--; watched.watchers == 0 {
			delete(k.byName, watched.name)
		}
	}
	if w.keys, w.isClosed = nil, true; len(k.byName) == 0 {
		k.byName = nil
		k.isInUse.Store(false)
	}
}
