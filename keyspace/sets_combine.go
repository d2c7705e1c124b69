package keyspace

import (
	"iter"
	"slices"

	"github.com/redoubt-db/redoubt/mvcc"
)

// SetCombiner calls fn once for each member of a combination of sets, until fn returns false.
type SetCombiner func(sets []SetReader, fn func(name []byte) bool)

// Inter finds the members that all sets have. It walks over the smallest set.
func Inter(sets []SetReader, fn func(name []byte) bool) {
	sets = distinct(sets)
	slices.SortStableFunc(sets, func(a, b SetReader) int { return a.Len() - b.Len() })
	sets[0].filter(setFilter{sets: sets[1:], wantsMembers: true}, fn)
}

// setFilter passes the names that all its sets have, or that none of them has.
type setFilter struct {
	sets         []SetReader
	wantsMembers bool
	excluded     map[string]bool // names that never pass
}

func (f *setFilter) passes(name []byte) bool {
	if f.excluded[string(name)] {
		return false
	}
	for i := range f.sets {
		if f.sets[i].Has(name) != f.wantsMembers {
			return false
		}
	}
	return true
}

// filter is All for the members that pass.
func (r *SetReader) filter(f setFilter, fn func(name []byte) bool) {
	switch {
	case r.allIntegers && r.sortsAfterFiltering:
		inNumericalOrder(r.filterInHashOrder(f), 0, fn)
	case r.allIntegers || r.hasWriteOrder():
		r.All(func(name []byte) bool { return !f.passes(name) || fn(name) })
	default:
		r.filterInHashOrder(f)(fn)
	}
}

// filterInHashOrder yields the members that pass. All sets have that order, so it can merge them.
func (r *SetReader) filterInHashOrder(f setFilter) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		if !r.keyExists {
			return
		}
		lookups, lens := make([]mvcc.MergeLookup, len(f.sets)), make([]int, len(f.sets))
		for i := range f.sets { // they exist: an absent one would be the smallest, or was removed
			lookups[i], lens[i] = f.sets[i].collection.MergeLookup(r.Len()), f.sets[i].Len()
		}
		r.eachElement(func(e *mvcc.Element) bool {
			if f.excluded[string(e.Name)] {
				return true
			}
			for i := range lookups {
				f.sets[i].chargeLookup(e.Name, lens[i])
				if lookups[i].Has(r.collection.NameHash(e), e.Name) != f.wantsMembers {
					return true
				}
			}
			return yield(e.Name)
		})
	}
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
	sets[0].filter(setFilter{sets: others, excluded: excluded}, fn)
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
	inNumericalOrder(func(yield func([]byte) bool) { unionEach(sets, yield) }, 0, fn)
}

func unionEach(sets []SetReader, fn func(name []byte) bool) {
	slices.SortStableFunc(sets, func(a, b SetReader) int { return b.Len() - a.Len() })
	seen := map[string]bool{} // the members of the sets after the first unionLookups+1
	more := true
	for i := 0; i < len(sets) && more; i++ {
		f := setFilter{sets: sets[:min(i, unionLookups+1)]}
		if i <= unionLookups {
			sets[i].filterInHashOrder(f)(func(name []byte) bool {
				more = fn(name)
				return more
			})
			continue
		}
		sets[i].each(func(name []byte) bool {
			if !seen[string(name)] {
				seen[string(name)] = true
				more = !f.passes(name) || fn(name)
			}
			return more
		})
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
