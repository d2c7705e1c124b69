package watches

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/redoubt-db/redoubt/keyspace"
)

func TestIndexFindsWhatAListFinds(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	key := func() (b []byte) {
		for range rng.IntN(4) {
			b = append(b, "\x00abc\xff"[rng.IntN(5)])
		}
		return b
	}
	var x watchIndex
	var list []*watch
	for id := range int64(5000) {
		w := &watch{id: id, keySpan: keyspace.KeySpan{From: key(), To: key(), SingleKey: rng.IntN(3) == 0}}
		if x.add(w); len(list) == 30 {
			x.remove(list[0])
			x.remove(list[0])
			list = list[1:]
		}
		list = append(list, w)
		k := key()
		got, want := x.find(nil, k, 1), slices.DeleteFunc(slices.Clone(list), func(w *watch) bool { return !w.keySpan.Has(k) })
		slices.SortFunc(got, func(a, b *watch) int { return cmp.Compare(a.id, b.id) })
		if !slices.Equal(got, want) || x.watchCount != len(list) {
			t.Fatalf("%d of %d watches on %q, want %d of %d", len(got), x.watchCount, k, len(want), len(list))
		}
	}
}
