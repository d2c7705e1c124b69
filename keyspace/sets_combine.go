package keyspace

import (
	"slices"

	"github.com/redoubt-db/redoubt/mvcc"
)

// SetCombiner calls fn once for each member of a combination of sets, until fn returns false.
type SetCombiner func(sets []SetReader, fn func(name []byte) bool)

// Inter finds the members that all sets have. It walks over the smallest set.
func Inter(sets []SetReader, fn func(name []byte) bool) {
	sets = distinct(sets)
	slices.SortStableFunc(sets, func(a, b SetReader) int { return a.Len() - b.Len() })
	sets[0].All(func(name []byte) bool {
		for i := range sets[1:] {
			if !sets[i+1].Has(name) {
				return true
			}
		}
		return fn(name)
	})
}

// distinct returns a copy of sets without those that were named before.
func distinct(sets []SetReader) []SetReader {
	seen := map[mvcc.Revision]bool{}
	return slices.DeleteFunc(slices.Clone(sets), func(m SetReader) bool {
		duplicate := m.usesLinearAlgorithms && seen[m.collection.ID]
		seen[m.collection.ID] = true
		return duplicate
	})
}

// diffLookups is the number of sets in which a difference always looks up each member of the first
// set. It scans any further sets that are smaller than the first. So the work is proportional to
// the sum of the sizes, and not to their product.
const diffLookups = 4

// Diff finds the members of the first set that no other set has.
func Diff(sets []SetReader, fn func(name []byte) bool) {
	others := slices.DeleteFunc(distinct(sets[1:]), func(m SetReader) bool { return !m.keyExists })
	slices.SortStableFunc(others, func(a, b SetReader) int { return b.Len() - a.Len() })
	excluded := map[string]bool{}
	for n := len(others); sets[0].usesLinearAlgorithms && n > diffLookups && others[n-1].Len() < sets[0].Len(); n-- {
		others[n-1].each(func(name []byte) bool {
			if sets[0].Has(name) {
				excluded[string(name)] = true
			}
			return true
		})
		others = others[:n-1]
	}
	sets[0].All(func(name []byte) bool {
		if excluded[string(name)] {
			return true
		}
		for i := range others {
			if others[i].Has(name) {
				return true
			}
		}
		return fn(name)
	})
}

// unionLookups is the largest number of sets in which Union looks each member up. If there are
// more, it remembers the members seen.
const unionLookups = 4

// Union finds the members of all sets together. If all are integers, they come in numerical order.
func Union(sets []SetReader, fn func(name []byte) bool) {
	sets = slices.DeleteFunc(distinct(sets), func(m SetReader) bool { return !m.keyExists })
	if slices.ContainsFunc(sets, func(m SetReader) bool { return !m.allIntegers }) {
		unionEach(sets, fn)
		return
	}
	var list [][]byte
	unionEach(sets, func(name []byte) bool {
		list = append(list, name)
		return true
	})
	inOrder(list, fn)
}

func unionEach(sets []SetReader, fn func(name []byte) bool) {
	slices.SortStableFunc(sets, func(a, b SetReader) int { return b.Len() - a.Len() })
	seen := map[string]bool{}
	more := true
	for i := range sets {
		sets[i].each(func(name []byte) bool {
			if i > unionLookups {
				if seen[string(name)] {
					return true
				}
				seen[string(name)] = true
			}
			for j := range min(i, unionLookups+1) {
				if sets[j].Has(name) {
					return true
				}
			}
			more = fn(name)
			return more
		})
		if !more {
			return
		}
	}
}

// CombineNames returns copies of the members of a combination.
func CombineNames(how SetCombiner, sets []SetReader) [][]byte {
	var list [][]byte
	var names byteArena
	how(sets, func(name []byte) bool {
		list = appendYielding(list, names.copy(name))
		return true
	})
	return list
}
