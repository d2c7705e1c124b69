package mvcc

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// Revisions that are far apart do not fit into a word with an index.
func TestSortByRevisionAgainstStableSort(t *testing.T) {
	rng := rand.New(rand.NewPCG(4, 4))
	for range 2000 {
		list, mainBits, subBits := make([]Element, rng.IntN(200)), rng.IntN(64), rng.IntN(32)
		for i := range list {
			list[i] = Element{OrderKey: uint64(i), RevMain: 7 + rng.Uint64N(1<<mainBits), RevSub: rng.Uint32N(1 << subBits)}
		}
		want := slices.Clone(list)
		slices.SortStableFunc(want, func(a, b Element) int { return Revision{a.RevMain, a.RevSub}.Compare(Revision{b.RevMain, b.RevSub}) })
		SortByRevision(list)
		if !slices.EqualFunc(list, want, func(a, b Element) bool { return a.OrderKey == b.OrderKey }) {
			t.Fatalf("with %d and %d bits, the order is %v, want %v", mainBits, subBits, list, want)
		}
	}
}
