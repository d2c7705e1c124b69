package watches

import (
	"bytes"

	"github.com/redoubt-db/redoubt/keyspace"
)

// watchIndex finds the watches on a key. It stores each watch under the longest common prefix of
// its range. So a key costs one lookup per distinct prefix length, regardless of the number of
// watches:
//
//	/pods/ up to /pods0    under "/pods/"
//	/a up to /c            under "/"
type watchIndex struct {
	watchCount       int
	watchesByPrefix  map[string]map[*watch]struct{}
	countByPrefixLen map[int]int // how many ranges have a prefix of each length
}

func prefixOf(s keyspace.KeySpan) []byte {
	if s.SingleKey {
		return s.From
	}
	n := 0
	for n < len(s.From) && n < len(s.To) && s.From[n] == s.To[n] {
		n++
	}
	if n < len(s.From) && s.From[n] < 0xff && bytes.Equal(s.To[n:], []byte{s.From[n] + 1}) {
		n++
	}
	return s.From[:n]
}

func (i *watchIndex) add(w *watch) {
	if i.watchesByPrefix == nil {
		i.watchesByPrefix, i.countByPrefixLen = map[string]map[*watch]struct{}{}, map[int]int{}
	}
	prefix := string(prefixOf(w.keySpan))
	if i.watchesByPrefix[prefix] == nil {
		i.watchesByPrefix[prefix] = map[*watch]struct{}{}
	}
	i.watchesByPrefix[prefix][w] = struct{}{}
	i.watchCount++
	if !w.keySpan.SingleKey {
		i.countByPrefixLen[len(prefix)]++
	}
}

func (i *watchIndex) has(w *watch) bool {
	_, ok := i.watchesByPrefix[string(prefixOf(w.keySpan))][w]
	return ok
}

// remove does nothing if the watch is not in the index.
func (i *watchIndex) remove(w *watch) {
	if !i.has(w) {
		return
	}
	prefix := string(prefixOf(w.keySpan))
	set := i.watchesByPrefix[prefix]
	if delete(set, w); len(set) == 0 {
		delete(i.watchesByPrefix, prefix)
	}
	i.watchCount--
	if w.keySpan.SingleKey {
		return
	}
	i.countByPrefixLen[len(prefix)]--
	if i.countByPrefixLen[len(prefix)] == 0 {
		delete(i.countByPrefixLen, len(prefix))
	}
}

// find appends the watches that want the changes of a key at a revision, in no order.
func (i *watchIndex) find(dst []*watch, key []byte, rev uint64) []*watch {
	look := func(prefix []byte) {
		for w := range i.watchesByPrefix[string(prefix)] {
			if w.nextRev <= rev && w.keySpan.Has(key) {
				dst = append(dst, w)
			}
		}
	}
	look(key)
	for n := range i.countByPrefixLen {
		if n < len(key) {
			look(key[:n])
		}
	}
	return dst
}

func (i *watchIndex) all() (list []*watch) {
	for _, set := range i.watchesByPrefix {
		for w := range set {
			list = append(list, w)
		}
	}
	return list
}
