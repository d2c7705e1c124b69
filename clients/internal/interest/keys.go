// Package interest tracks which keys the clients keep in their own caches, and notifies the clients
// when a key changes. TrackedKeys and TrackedPrefixes identify clients by numbers. ClientCaches
// maps the numbers to the owners of the caches. The package does not deal with connections.
package interest

import "slices"

// CacheID is the number of a client's cache. Numbers are never reused: a client that empties its
// cache and begins a new one gets a new number.
type CacheID uint64

// sweepStep is how many keys each Add checks for clients that have left.
const sweepStep = 2

// TrackedKeys maps keys to the clients that have read them and keep them. A key is removed when it
// changes, since its clients then drop it from their caches. An example with clients 1 and 2:
//
//	1 reads a and b, 2 reads b     a: 1, b: 1 2
//	b changes                      a: 1          1 and 2 must be notified
//	1 leaves                       a: 1          a is removed when it changes, or when the sweep reaches it
//	2 leaves                                     no client is left, so all keys are removed at once
type TrackedKeys struct {
	activeCaches   map[CacheID]struct{} // clients that have joined and not left
	indexByKey     map[string]int       // index of each key in entries
	entries        []trackedKey
	keyClientPairs int // number of pairs of a key and a client that keeps it
	sweepIndex     int // index in entries of the next key for the sweep or for Drop
	// sweepKeysLeft is how many keys the sweep still has to check. The sweep restarts when a client
	// leaves. Since keys move within entries, a sweep may miss some. A later sweep finds them.
	sweepKeysLeft int
}

type trackedKey struct {
	key     string
	clients []CacheID // sorted
}

// Join lets a client add keys.
func (k *TrackedKeys) Join(c CacheID) {
	if k.activeCaches == nil {
		k.activeCaches, k.indexByKey = map[CacheID]struct{}{}, map[string]int{}
	}
	k.activeCaches[c] = struct{}{}
}

// Leave removes a client. The sweep removes it from the keys later.
func (k *TrackedKeys) Leave(c CacheID) {
	delete(k.activeCaches, c)
	k.sweepKeysLeft = len(k.entries)
	if len(k.activeCaches) == 0 {
		k.Clear()
	}
}

// Clear removes all keys.
func (k *TrackedKeys) Clear() {
	k.indexByKey, k.entries = map[string]int{}, nil
	k.keyClientPairs = 0
	k.sweepIndex = 0
	k.sweepKeysLeft = 0
}

// Len returns the number of keys.
func (k *TrackedKeys) Len() int { return len(k.entries) }

// Items returns the number of pairs of a key and a client that keeps it.
func (k *TrackedKeys) Items() int { return k.keyClientPairs }

// Add records that a client keeps a key. It does nothing if the client has not joined or has left.
func (k *TrackedKeys) Add(c CacheID, key []byte) {
	if _, active := k.activeCaches[c]; !active {
		return
	}
	k.sweep(sweepStep)
	i, known := k.indexByKey[string(key)]
	if !known {
		name := string(key)
		i = len(k.entries)
		k.indexByKey[name] = i
		k.entries = append(k.entries, trackedKey{key: name})
	}
	at, found := slices.BinarySearch(k.entries[i].clients, c)
	if !found {
		k.entries[i].clients = slices.Insert(k.entries[i].clients, at, c)
		k.keyClientPairs++
	}
}

// Take removes a key and returns the clients that keep it.
func (k *TrackedKeys) Take(key []byte) []CacheID {
	i, known := k.indexByKey[string(key)]
	if !known {
		return nil
	}
	return k.take(i)
}

// Drop removes an arbitrary key, and returns it with the clients that keep it. There must be at
// least one key.
func (k *TrackedKeys) Drop() (key string, by []CacheID) {
	k.wrapCursor()
	key = k.entries[k.sweepIndex].key
	return key, k.take(k.sweepIndex)
}

func (k *TrackedKeys) take(i int) []CacheID {
	by := k.entries[i].clients
	k.remove(i)
	return slices.DeleteFunc(by, k.hasLeft)
}

func (k *TrackedKeys) hasLeft(c CacheID) bool {
	_, active := k.activeCaches[c]
	return !active
}

// remove removes the key at index i of entries, and moves the last key to that index.
func (k *TrackedKeys) remove(i int) {
	k.keyClientPairs -= len(k.entries[i].clients)
	delete(k.indexByKey, k.entries[i].key)
	last := len(k.entries) - 1
	if i != last {
		k.entries[i] = k.entries[last]
		k.indexByKey[k.entries[i].key] = i
	}
	k.entries[last] = trackedKey{}
	k.entries = k.entries[:last]
}

// wrapCursor moves the cursor to the first key if it is beyond the last key.
func (k *TrackedKeys) wrapCursor() {
	if k.sweepIndex >= len(k.entries) {
		k.sweepIndex = 0
	}
}

// sweep continues the sweep: it removes the clients that have left from the next few keys.
func (k *TrackedKeys) sweep(keys int) {
	for ; keys > 0 && k.sweepKeysLeft > 0 && len(k.entries) > 0; keys-- {
		k.sweepKeysLeft--
		k.wrapCursor()
		h := &k.entries[k.sweepIndex]
		before := len(h.clients)
		h.clients = slices.DeleteFunc(h.clients, k.hasLeft)
		k.keyClientPairs -= before - len(h.clients)
		if len(h.clients) == 0 {
			k.remove(k.sweepIndex)
			continue
		}
		k.sweepIndex++
	}
}
