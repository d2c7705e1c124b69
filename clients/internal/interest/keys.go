// Package interest tracks which keys the clients keep in their own caches, and notifies the clients when a key changes. Keys and Prefixes identify clients
// by numbers. Caches maps the numbers to the owners of the caches. The package does not deal with connections.
package interest

import "slices"

// Client is the number of a client's cache. Numbers are never reused: a client that empties its cache and begins a new one gets a new number.
type Client uint64

// sweepStep is how many keys each Add checks for clients that have left.
const sweepStep = 2

// Keys maps keys to the clients that have read them and keep them. A key is removed when it changes, since its clients then drop it from their caches.
// An example with clients 1 and 2:
//
//	1 reads a and b, 2 reads b     a: 1, b: 1 2
//	b changes                      a: 1          1 and 2 must be notified
//	1 leaves                       a: 1          a is removed when it changes, or when the sweep reaches it
//	2 leaves                                     no client is left, so all keys are removed at once
type Keys struct {
	here  map[Client]struct{} // clients that have joined and not left
	place map[string]int      // index of each key in list
	list  []kept
	items int // number of pairs of a key and a client that keeps it
	hand  int // index in list of the next key for the sweep or for Drop
	// sweep is how many keys the sweep still has to check. It restarts when a client leaves. Since keys move within list, a sweep may miss some. A later
	// sweep finds them.
	sweep int
}

type kept struct {
	key string
	by  []Client // sorted
}

// Join lets a client add keys.
func (k *Keys) Join(c Client) {
	if k.here == nil {
		k.here, k.place = map[Client]struct{}{}, map[string]int{}
	}
	k.here[c] = struct{}{}
}

// Leave removes a client. The sweep removes it from the keys later.
func (k *Keys) Leave(c Client) {
	delete(k.here, c)
	k.sweep = len(k.list)
	if len(k.here) == 0 {
		k.Clear()
	}
}

// Clear removes all keys.
func (k *Keys) Clear() {
	k.place, k.list = map[string]int{}, nil
	k.items, k.hand, k.sweep = 0, 0, 0
}

// Len returns the number of keys.
func (k *Keys) Len() int { return len(k.list) }

// Items returns the number of pairs of a key and a client that keeps it.
func (k *Keys) Items() int { return k.items }

// Add records that a client keeps a key. It does nothing if the client has not joined or has left.
func (k *Keys) Add(c Client, key []byte) {
	if _, here := k.here[c]; !here {
		return
	}
	k.clean(sweepStep)
	i, known := k.place[string(key)]
	if !known {
		name := string(key)
		i = len(k.list)
		k.place[name] = i
		k.list = append(k.list, kept{key: name})
	}
	at, there := slices.BinarySearch(k.list[i].by, c)
	if !there {
		k.list[i].by = slices.Insert(k.list[i].by, at, c)
		k.items++
	}
}

// Keeps reports whether a client keeps a key.
func (k *Keys) Keeps(c Client, key []byte) bool {
	i, known := k.place[string(key)]
	if !known {
		return false
	}
	_, keeps := slices.BinarySearch(k.list[i].by, c)
	return keeps
}

// Remove undoes Add.
func (k *Keys) Remove(c Client, key []byte) {
	i, known := k.place[string(key)]
	if !known {
		return
	}
	at, keeps := slices.BinarySearch(k.list[i].by, c)
	switch {
	case !keeps:
	case len(k.list[i].by) == 1:
		k.remove(i)
	default:
		k.list[i].by = slices.Delete(k.list[i].by, at, at+1)
		k.items--
	}
}

// Take removes a key and returns the clients that keep it.
func (k *Keys) Take(key []byte) []Client {
	i, known := k.place[string(key)]
	if !known {
		return nil
	}
	return k.take(i)
}

// Drop removes an arbitrary key, and returns it with the clients that keep it. There must be at least one key.
func (k *Keys) Drop() (key string, by []Client) {
	k.turn()
	key = k.list[k.hand].key
	return key, k.take(k.hand)
}

func (k *Keys) take(i int) []Client {
	by := k.list[i].by
	k.remove(i)
	return slices.DeleteFunc(by, k.left)
}

func (k *Keys) left(c Client) bool {
	_, here := k.here[c]
	return !here
}

// remove removes the key at index i of list, and moves the last key to its place.
func (k *Keys) remove(i int) {
	k.items -= len(k.list[i].by)
	delete(k.place, k.list[i].key)
	last := len(k.list) - 1
	if i != last {
		k.list[i] = k.list[last]
		k.place[k.list[i].key] = i
	}
	k.list[last] = kept{}
	k.list = k.list[:last]
}

// turn moves the hand to the first key if it is past the last key.
func (k *Keys) turn() {
	if k.hand >= len(k.list) {
		k.hand = 0
	}
}

// clean continues the sweep: it removes the clients that have left from the next few keys.
func (k *Keys) clean(keys int) {
	for ; keys > 0 && k.sweep > 0 && len(k.list) > 0; keys-- {
		k.sweep--
		k.turn()
		h := &k.list[k.hand]
		before := len(h.by)
		h.by = slices.DeleteFunc(h.by, k.left)
		k.items -= before - len(h.by)
		if len(h.by) == 0 {
			k.remove(k.hand)
			continue
		}
		k.hand++
	}
}
