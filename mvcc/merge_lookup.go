package mvcc

import "bytes"

const (
	mergeWindowLen = 64
	// mergeRatioMax is how many elements a lookup may pass on average before a search is faster.
	mergeRatioMax = 4
)

// MergeLookup looks up names in a Hash, Set or ZSet in the order of their hashes, which is the
// order of a walk over another collection. If the two have similar sizes, it walks along.
type MergeLookup struct {
	collection *Collection
	isSparse   bool
	window     []hashedName // the next elements
	next       int          // index in window
	hasEnded   bool         // no element follows the window
}

type hashedName struct {
	hash uint64
	name []byte
}

// MergeLookup returns a MergeLookup for about n names. It is valid as long as the collection.
func (c *Collection) MergeLookup(n int) MergeLookup {
	return MergeLookup{collection: c, isSparse: c.Len() > n*mergeRatioMax || c.Len() <= mergeWindowLen}
}

// Has reports whether the collection has a name. Its position must not precede that of an earlier
// call.
func (l *MergeLookup) Has(hash uint64, name []byte) bool {
	if l.isSparse {
		_, found := l.collection.Find(hash, name)
		return found
	}
	for {
		for ; l.next < len(l.window); l.next++ {
			if e := &l.window[l.next]; e.hash > hash {
				return false
			} else if e.hash == hash && bytes.Compare(e.name, name) >= 0 {
				return string(e.name) == string(name)
			}
		}
		if l.hasEnded {
			return false
		}
		l.fill(hash, name)
	}
}

// fill reads the window from a position on. It does not pause, since the caller's walk does.
func (l *MergeLookup) fill(hash uint64, name []byte) {
	c := l.collection
	if l.window == nil {
		l.window = make([]hashedName, 0, mergeWindowLen)
	}
	l.window, l.next = l.window[:0], 0
	rank, _ := c.Rank(hash, name)
	c.forest.Ascend(c.root, rank, func(e *Element) bool {
		l.window = append(l.window, hashedName{c.NameHash(e), e.Name})
		return len(l.window) < mergeWindowLen
	})
	l.hasEnded = len(l.window) < mergeWindowLen
}
