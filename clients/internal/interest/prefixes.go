package interest

import (
	"slices"
	"strings"
)

// TrackedPrefixes holds the key prefixes that clients subscribe to. A client is notified of each
// changed key with its prefixes, whether it has read the key or not. The changed keys of a prefix
// are collected until the next call of Take. An example with clients 1 and 2:
//
//	1 and 2 subscribe to user:, 2 also to job:
//	user:7, job:1 and user:7 change        user: [user:7] for 1 and 2, job: [job:1] for 2
type TrackedPrefixes struct {
	groupsByPrefix map[string]*prefixGroup
	prefixLengths  []int          // the different lengths of the prefixes, sorted. Change looks up the first bytes of a key for each length
	countByLength  map[int]int    // how many prefixes have each length
	changedGroups  []*prefixGroup // groups with changed keys
}

type prefixGroup struct {
	prefix      string
	clients     []CacheID      // sorted
	changedKeys []ChangedKey   // changed since the last call of Take
	indexByKey  map[string]int // index of each key in changedKeys
}

// ChangedKey is a key that has changed.
type ChangedKey struct {
	Key       string
	ChangedBy CacheID // the client that changed the key; 0 if that client has no cache, or if several clients changed the key
}

// Len returns the number of prefixes.
func (p *TrackedPrefixes) Len() int { return len(p.groupsByPrefix) }

// Add subscribes a client to a prefix.
func (p *TrackedPrefixes) Add(c CacheID, prefix string) {
	g := p.groupsByPrefix[prefix]
	if g == nil {
		if p.groupsByPrefix == nil {
			p.groupsByPrefix, p.countByLength = map[string]*prefixGroup{}, map[int]int{}
		}
		g = &prefixGroup{prefix: prefix}
		p.groupsByPrefix[prefix] = g
		p.count(len(prefix), 1)
	}
	if at, found := slices.BinarySearch(g.clients, c); !found {
		g.clients = slices.Insert(g.clients, at, c)
	}
}

// Remove undoes Add.
func (p *TrackedPrefixes) Remove(c CacheID, prefix string) {
	g := p.groupsByPrefix[prefix]
	if g == nil {
		return
	}
	if at, found := slices.BinarySearch(g.clients, c); found {
		g.clients = slices.Delete(g.clients, at, at+1)
	}
	if len(g.clients) == 0 {
		delete(p.groupsByPrefix, prefix)
		p.count(len(prefix), -1)
	}
}

// count notes that there is one prefix more or less of a length.
func (p *TrackedPrefixes) count(length, more int) {
	p.countByLength[length] += more
	switch at, found := slices.BinarySearch(p.prefixLengths, length); {
	case !found:
		p.prefixLengths = slices.Insert(p.prefixLengths, at, length)
	case p.countByLength[length] == 0:
		p.prefixLengths = slices.Delete(p.prefixLengths, at, at+1)
		delete(p.countByLength, length)
	}
}

// Change records that a key has changed. by is the client that changed it, or 0 if that client has
// no cache.
func (p *TrackedPrefixes) Change(key []byte, by CacheID) {
	for _, n := range p.prefixLengths {
		if n > len(key) {
			return
		}
		if g := p.groupsByPrefix[string(key[:n])]; g != nil {
			if len(g.changedKeys) == 0 {
				p.changedGroups = append(p.changedGroups, g)
			}
			g.change(key, by)
		}
	}
}

func (g *prefixGroup) change(key []byte, by CacheID) {
	if i, known := g.indexByKey[string(key)]; known {
		if g.changedKeys[i].ChangedBy != by {
			g.changedKeys[i].ChangedBy = 0
		}
		return
	}
	if g.indexByKey == nil {
		g.indexByKey = map[string]int{}
	}
	name := string(key)
	g.indexByKey[name] = len(g.changedKeys)
	g.changedKeys = append(g.changedKeys, ChangedKey{name, by})
}

// Take calls f for each prefix with keys that changed since the last call of Take. f gets the
// clients that subscribe to the prefix, and the changed keys in the order of their first change. f
// may keep the slice keys, but not the slice clients.
func (p *TrackedPrefixes) Take(f func(clients []CacheID, keys []ChangedKey)) {
	for _, g := range p.changedGroups {
		if len(g.clients) > 0 {
			f(g.clients, g.changedKeys)
		}
		g.changedKeys, g.indexByKey = nil, nil
	}
	p.changedGroups = p.changedGroups[:0]
}

// Overlap returns the first string in others that is a prefix of the string prefix, or that begins
// with it. A client that subscribed to both would be notified of the same key twice.
func Overlap(prefix string, others []string) (other string, found bool) {
	for _, o := range others {
		if strings.HasPrefix(prefix, o) || strings.HasPrefix(o, prefix) {
			return o, true
		}
	}
	return "", false
}

// Overlapping returns those prefixes of a list that overlap with another one in it. In sorted
// order, the strings that begin with a prefix follow it directly, so it need not compare all pairs.
func Overlapping(list []string) map[string]bool {
	found, shortest := map[string]bool{}, ""
	for i, prefix := range slices.Sorted(slices.Values(list)) {
		if i > 0 && strings.HasPrefix(prefix, shortest) {
			found[prefix], found[shortest] = true, true
		} else {
			shortest = prefix
		}
	}
	return found
}
