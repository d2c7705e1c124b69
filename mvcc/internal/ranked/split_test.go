package ranked

import (
	"fmt"
	"testing"
)

// TestSplitOfLargeTree splits at every kind of place: in a leaf, between leaves, and near both
// ends; with and without a clone of the whole.
func TestSplitOfLargeTree(t *testing.T) {
	const n = 30_000
	for _, at := range []int{-1, 0, 1, 2, 61, 62, 5000, n / 2, n - 1000, n - 1, n, n + 1} {
		for _, cloned := range []bool{false, true} {
			w := newWorld(false)
			w.add(Make(Positional), &model{layout: Positional})
			e := Entry{OrderKey: 1 << 63, Value: make([]byte, 20)}
			for i := range n {
				e.OrderKey, e.RevMain = e.OrderKey+1, e.RevMain+1
				e.Value = e.Value[:i%20]
				w.models[0].list = append(w.models[0].list, e)
				w.f.Push(w.roots[0], true, &e)
			}
			if cloned {
				w.add(w.f.Clone(*w.roots[0]), w.models[0].clone())
			}
			wrong := w.split(0, at, false)
			if wrong == "" {
				wrong = w.finish()
			}
			if wrong != "" {
				t.Errorf("split at %d of %d, cloned: %t: %s", at, n, cloned, wrong)
			}
		}
	}
}

func BenchmarkSplit(b *testing.B) {
	const n = 1_000_000
	for _, keep := range []int{1000, n / 2} {
		b.Run(fmt.Sprint("keep", keep), func(b *testing.B) {
			f := newWorld(false).f
			whole, e := Make(Positional), Entry{OrderKey: 1 << 63, Value: []byte("0123456789")}
			for range n {
				e.OrderKey, e.RevMain = e.OrderKey+1, e.RevMain+1
				f.Push(&whole, true, &e)
			}
			for b.Loop() {
				r := f.Clone(whole)
				front := f.Split(&r, n-keep)
				f.Release(&front)
				f.Release(&r)
			}
		})
	}
}
