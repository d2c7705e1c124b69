package keyspace

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestSortFirst(t *testing.T) {
	rng := rand.New(rand.NewPCG(5, 1))
	for size := range 40 {
		for n := 0; n <= size; n++ {
			list := rng.Perm(size)
			want := slices.Sorted(slices.Values(list))
			if sortFirst(list, n, cmp.Compare[int]); !slices.Equal(list[:n], want[:n]) {
				t.Fatalf("the first %d of %d are %v", n, size, list[:n])
			}
		}
	}
}
