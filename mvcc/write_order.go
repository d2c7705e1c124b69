package mvcc

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
)

// SortByRevision sorts elements by their last writes, oldest first. It is stable.
func SortByRevision(list []Element) {
	var buf [64]uint64
	order := writeOrder(buf[:0], list)
	for start := range list { // each cycle of the permutation moves its elements once
		at, first := start, list[start]
		for from := int(order[at]); from != start; at, from = from, int(order[from]) {
			list[at], order[at] = list[from], uint64(at)
		}
		list[at], order[at] = first, uint64(at)
	}
}

// writeOrder appends the indexes of elements in the order of their revisions. It sorts words that
// have a revision and an index, since comparing and moving elements takes five times as long.
func writeOrder(order []uint64, list []Element) []uint64 {
	oldest, newest, subMax := uint64(math.MaxUint64), uint64(0), uint32(0)
	for i := range list {
		oldest, newest, subMax = min(oldest, list[i].RevMain), max(newest, list[i].RevMain), max(subMax, list[i].RevSub)
	}
	order = slices.Grow(order, len(list))[:len(list)]
	indexBits, subBits := bits.Len(uint(len(list))), bits.Len32(subMax)
	if bits.Len64(newest-oldest)+subBits+indexBits > 64 {
		for i := range order {
			order[i] = uint64(i)
		}
		slices.SortStableFunc(order, func(a, b uint64) int {
			return cmp.Or(cmp.Compare(list[a].RevMain, list[b].RevMain), cmp.Compare(list[a].RevSub, list[b].RevSub))
		})
		return order
	}
	for i := range list {
		order[i] = ((list[i].RevMain-oldest)<<subBits|uint64(list[i].RevSub))<<indexBits | uint64(i)
	}
	slices.Sort(order)
	for i := range order {
		order[i] &= 1<<indexBits - 1
	}
	return order
}
