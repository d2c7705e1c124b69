// Package interest tracks which keys the clients keep in their own caches, and notifies the clients
// when a key changes. Keys and Prefixes identify clients by numbers. Caches maps the numbers to the
// owners of the caches. The package does not deal with connections.
package interest

import "slices"

// Client is the number of a client's cache. Numbers are never reused: a client that empties its
// cache and begins a new one gets a new number.
type Client uint64

// sweepStep is how many keys each Add checks for clients that have left.
const sweepStep = 2

// Keys maps keys to the clients that have read them and keep them. A key is removed when it
// changes, since its clients then drop it from their caches. An example with clients 1 and 2:
//
//	1 reads a and b, 2 reads b     a: 1, b: 1 2
//	b changes                      a: 1          1 and 2 must be notified
//	1 leaves                       a: 1          a is removed when it changes, or when the sweep reaches it
//	2 leaves                                     no client is left, so all keys are removed at once
type Keys struct {
	active map[Client]struct{} // clients that have joined and not left
	index  map[string]int      // index of each key in list
	list   []trackedKey
	items  int // number of pairs of a key and a client that keeps it
	cursor int // index in list of the next key for the sweep or for Drop
	// sweepRemaining is how many keys the sweep still has to check. The sweep restarts when a
	// client leaves. Since keys move within list, a sweep may miss some. A later sweep finds them.
	sweepRemaining int
}

type trackedKey struct {
	key     string
	clients []Client // sorted
}

// Join lets a client add keys.
func (k *Keys) Join(c Client) {
	if k.active == nil {
		k.active, k.index = map[Client]struct{}{}, map[string]int{}
	}
	k.active[c] = struct{}{}
}

// Leave removes a client. The sweep removes it from the keys later.
func (k *Keys) Leave(c Client) {
	delete(k.active, c)
	k.sweepRemaining = len(k.list)
	if len(k.active) == 0 {
		k.Clear()
	}
}

// Clear removes all keys.
func (k *Keys) Clear() {
	k.index, k.list = map[string]int{}, nil
	k.items, k.cursor, k.sweepRemaining = 0, 0, 0
}

// Len returns the number of keys.
func (k *Keys) Len() int { return len(k.list) }

// Items returns the number of pairs of a key and a client that keeps it.
func (k *Keys) Items() int { return k.items }

// Add records that a client keeps a key. It does nothing if the client has not joined or has left.
func (k *Keys) Add(c Client, key []byte) {
	if _, active := k.active[c]; !active {
		return
	}
	k.sweep(sweepStep)
	i, known := k.index[string(key)]
	if !known {
		name := string(key)
		i = len(k.list)
		k.index[name] = i
		k.list = append(k.list, trackedKey{key: name})
	}
	at, found := slices.BinarySearch(k.list[i].clients, c)
	if !found {
		k.list[i].clients = slices.Insert(k.list[i].clients, at, c)
		k.items++
	}
}

// Has reports whether a client keeps a key.
func (k *Keys) Has(c Client, key []byte) bool {
	i, known := k.index[string(key)]
	if !known {
		return false
	}
	_, found := slices.BinarySearch(k.list[i].clients, c)
	return found
}

// Remove undoes Add.
func (k *Keys) Remove(c Client, key []byte) {
	i, known := k.index[string(key)]
	if !known {
		return
	}
	at, found := slices.BinarySearch(k.list[i].clients, c)
	switch {
	case !found:
	case len(k.list[i].clients) == 1:
		k.remove(i)
	default:
		k.list[i].clients = slices.Delete(k.list[i].clients, at, at+1)
		k.items--
	}
}

// Take removes a key and returns the clients that keep it.
func (k *Keys) Take(key []byte) []Client {
	i, known := k.index[string(key)]
	if !known {
		return nil
	}
	return k.take(i)
}

// Drop removes an arbitrary key, and returns it with the clients that keep it. There must be at
// least one key.
func (k *Keys) Drop() (key string, by []Client) {
	k.wrapCursor()
	key = k.list[k.cursor].key
	return key, k.take(k.cursor)
}

func (k *Keys) take(i int) []Client {
	by := k.list[i].clients
	k.remove(i)
	return slices.DeleteFunc(by, k.hasLeft)
}

func (k *Keys) hasLeft(c Client) bool {
	_, active := k.active[c]
	return !active
}

// remove removes the key at index i of list, and moves the last key to that index.
func (k *Keys) remove(i int) {
	k.items -= len(k.list[i].clients)
	delete(k.index, k.list[i].key)
	last := len(k.list) - 1
	if i != last {
		k.list[i] = k.list[last]
		k.index[k.list[i].key] = i
	}
	k.list[last] = trackedKey{}
	k.list = k.list[:last]
}

// wrapCursor moves the cursor to the first key if it is beyond the last key.
func (k *Keys) wrapCursor() {
	if k.cursor >= len(k.list) {
		k.cursor = 0
	}
}

// sweep continues the sweep: it removes the clients that have left from the next few keys.
func (k *Keys) sweep(keys int) {
	for ; keys > 0 && k.sweepRemaining > 0 && len(k.list) > 0; keys-- {
		k.sweepRemaining--
		k.wrapCursor()
		h := &k.list[k.cursor]
		before := len(h.clients)
		h.clients = slices.DeleteFunc(h.clients, k.hasLeft)
		k.items -= before - len(h.clients)
		if len(h.clients) == 0 {
			k.remove(k.cursor)
			continue
		}
		k.cursor++
	}
}
