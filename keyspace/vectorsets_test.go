package keyspace

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestNearestMatchesEqualsStableSort(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		best := nearestMatches{count: 1 + rng.IntN(12), distanceMax: float32(rng.IntN(12))}
		var want []VectorMatch
		for rank := range rng.IntN(80) {
			m := VectorMatch{rank, float32(rng.IntN(10))}
			if best.accepts(m.Distance) {
				best.add(m)
			}
			if m.Distance <= best.distanceMax {
				want = append(want, m)
			}
		}
		best.trim()
		slices.SortStableFunc(want, func(a, b VectorMatch) int { return cmp.Compare(a.Distance, b.Distance) })
		if want = want[:min(len(want), best.count)]; !slices.Equal(best.matches, want) {
			t.Fatalf("the nearest %d are %v, want %v", best.count, best.matches, want)
		}
	}
}
