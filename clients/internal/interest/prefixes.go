package interest

import (
	"slices"
	"strings"
)

// Prefixes holds the key prefixes that clients subscribe to. A client is notified of each changed
// key with its prefixes, whether it has read the key or not. The changed keys of a prefix are
// collected until the next call of Take. An example with clients 1 and 2:
//
//	1 and 2 subscribe to user:, 2 also to job:
//	user:7, job:1 and user:7 change        user: [user:7] for 1 and 2, job: [job:1] for 2
type Prefixes struct {
	groups        map[string]*group
	lengths       []int       // the different lengths of the prefixes, sorted. Change looks up the first bytes of a key for each length
	countByLength map[int]int // how many prefixes have each length
	changed       []*group    // groups with changed keys
}

type group struct {
	prefix  string
	clients []Client       // sorted
	keys    []Changed      // changed since the last call of Take
	index   map[string]int // index of each key in keys
}

// Changed is a key that has changed.
type Changed struct {
	Key string
	By  Client // the client that changed the key; 0 if that client has no cache, or if several clients changed the key
}

// Len returns the number of prefixes.
func (p *Prefixes) Len() int { return len(p.groups) }

// Add subscribes a client to a prefix.
func (p *Prefixes) Add(c Client, prefix string) {
	g := p.groups[prefix]
	if g == nil {
		if p.groups == nil {
			p.groups, p.countByLength = map[string]*group{}, map[int]int{}
		}
		g = &group{prefix: prefix}
		p.groups[prefix] = g
		p.count(len(prefix), 1)
	}
	if at, found := slices.BinarySearch(g.clients, c); !found {
		g.clients = slices.Insert(g.clients, at, c)
	}
}

// Remove undoes Add.
func (p *Prefixes) Remove(c Client, prefix string) {
	g := p.groups[prefix]
	if g == nil {
		return
	}
	if at, found := slices.BinarySearch(g.clients, c); found {
		g.clients = slices.Delete(g.clients, at, at+1)
	}
	if len(g.clients) == 0 {
		delete(p.groups, prefix)
		p.count(len(prefix), -1)
	}
}

// count notes that there is one prefix more or less of a length.
func (p *Prefixes) count(length, more int) {
	p.countByLength[length] += more
	switch at, found := slices.BinarySearch(p.lengths, length); {
	case !found:
		p.lengths = slices.Insert(p.lengths, at, length)
	case p.countByLength[length] == 0:
		p.lengths = slices.Delete(p.lengths, at, at+1)
		delete(p.countByLength, length)
	}
}

// Change records that a key has changed. by is the client that changed it, or 0 if that client has
// no cache.
func (p *Prefixes) Change(key []byte, by Client) {
	for _, n := range p.lengths {
		if n > len(key) {
			return
		}
		if g := p.groups[string(key[:n])]; g != nil {
			if len(g.keys) == 0 {
				p.changed = append(p.changed, g)
			}
			g.change(key, by)
		}
	}
}

func (g *group) change(key []byte, by Client) {
	if i, known := g.index[string(key)]; known {
		if g.keys[i].By != by {
			g.keys[i].By = 0
		}
		return
	}
	if g.index == nil {
		g.index = map[string]int{}
	}
	name := string(key)
	g.index[name] = len(g.keys)
	g.keys = append(g.keys, Changed{name, by})
}

// Take calls f for each prefix with keys that changed since the last call of Take. f gets the
// clients that subscribe to the prefix, and the changed keys in the order of their first change. f
// may keep the slice keys, but not the slice clients.
func (p *Prefixes) Take(f func(clients []Client, keys []Changed)) {
	for _, g := range p.changed {
		if len(g.clients) > 0 {
			f(g.clients, g.keys)
		}
		g.keys, g.index = nil, nil
	}
	p.changed = p.changed[:0]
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
