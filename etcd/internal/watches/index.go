package watches

import (
	"bytes"

	"github.com/redoubt-db/redoubt/keyspace"
)

// index finds the watches on a key. It stores each watch under the longest common prefix of its
// range. So a key costs one lookup per distinct prefix length, regardless of the number of watches:
//
//	/pods/ up to /pods0    under "/pods/"
//	/a up to /c            under "/"
type index struct {
	len      int
	byPrefix map[string]map[*watch]struct{}
	lengths  map[int]int // how many ranges have a prefix of each length
}

func prefixOf(s keyspace.KeySpan) []byte {
	if s.One {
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

func (x *index) add(w *watch) {
	if x.byPrefix == nil {
		x.byPrefix, x.lengths = map[string]map[*watch]struct{}{}, map[int]int{}
	}
	prefix := string(prefixOf(w.span))
	if x.byPrefix[prefix] == nil {
		x.byPrefix[prefix] = map[*watch]struct{}{}
	}
	x.byPrefix[prefix][w] = struct{}{}
	if x.len++; !w.span.One {
		x.lengths[len(prefix)]++
	}
}

func (x *index) has(w *watch) bool {
	_, ok := x.byPrefix[string(prefixOf(w.span))][w]
	return ok
}

// remove does nothing if the watch is not in the index.
func (x *index) remove(w *watch) {
	if !x.has(w) {
		return
	}
	prefix := string(prefixOf(w.span))
	set := x.byPrefix[prefix]
	if delete(set, w); len(set) == 0 {
		delete(x.byPrefix, prefix)
	}
	if x.len--; w.span.One {
		return
	}
	if x.lengths[len(prefix)]--; x.lengths[len(prefix)] == 0 {
		delete(x.lengths, len(prefix))
	}
}

// find appends the watches that want the changes of a key at a revision, in no order.
func (x *index) find(dst []*watch, key []byte, rev uint64) []*watch {
	look := func(prefix []byte) {
		for w := range x.byPrefix[string(prefix)] {
			if w.next <= rev && w.span.Has(key) {
				dst = append(dst, w)
			}
		}
	}
	look(key)
	for n := range x.lengths {
		if n < len(key) {
			look(key[:n])
		}
	}
	return dst
}

func (x *index) all() (list []*watch) {
	for _, set := range x.byPrefix {
		for w := range set {
			list = append(list, w)
		}
	}
	return list
}
