package mvcc

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
)

// Runs of keys come and go, while walks at several revisions record gaps and use them.
func TestWalksMatchModel(t *testing.T) {
	const names, rounds = 3000, 400
	s, rnd := newStore(t), rand.New(rand.NewPCG(1, 2))
	name := func(i int) string { return fmt.Sprintf("%05d", i%names) }
	live, states := map[string]bool{}, map[uint64][]string{}
	change := func(tx *Tx, model map[string]bool, create bool) {
		first, step := rnd.IntN(names), []int{1, 1, 1, 7, names - 1}[rnd.IntN(5)]
		for i := range 1 + rnd.IntN(names>>(2+rnd.IntN(9))) {
			if key := name(first + i*step); create {
				put(key, "v")(tx)
				model[key] = true
			} else {
				tx.Delete(1, []byte(key))
				delete(model, key)
			}
		}
	}
	apply(t, s, func(tx *Tx) { change(tx, live, true) })
	states[s.Revision()] = slices.Sorted(maps.Keys(live))
	for round := range rounds {
		rev := apply(t, s, func(tx *Tx) {
			change(tx, map[string]bool{}, rnd.IntN(4) == 0)
			tx.View().Ascend(1, nil, func(Item) bool { return true })
			tx.Rollback(Savepoint{})
			change(tx, live, rnd.IntN(2) == 0)
		})
		states[rev] = slices.Sorted(maps.Keys(live))
		var readers sync.WaitGroup
		for _, main := range []uint64{rev, rev - rnd.Uint64N(rev-s.Compacted()+1)} {
			from := name(rnd.IntN(names) * rnd.IntN(2))
			readers.Go(func() { checkWalks(t, must2(s.At(main)), from, states[main]) })
		}
		if readers.Wait(); t.Failed() {
			t.Fatalf("in round %d", round)
		}
		if rev > s.Compacted()+40 {
			compact(t, s, rev-20)
			moveSomeCells(s, round)
		}
	}
}

func checkWalks(t *testing.T, v View, from string, want []string) {
	var byName, byHash []string
	v.Ascend(1, []byte(from), func(it Item) bool { byName = append(byName, string(it.Key)); return true })
	if start, _ := slices.BinarySearch(want, from); !slices.Equal(byName, want[start:]) {
		t.Errorf("revision %d has %d keys from %q on, want %d", v.Revision(), len(byName), from, len(want)-start)
	}
	for cursor, first := uint64(0), true; first || cursor != 0; first = false {
		cursor = v.Scan(1, cursor, 50, func(it Item) { byHash = append(byHash, string(it.Key)) })
	}
	if slices.Sort(byHash); !slices.Equal(byHash, want) {
		t.Errorf("a scan of revision %d has %d keys, want %d", v.Revision(), len(byHash), len(want))
	}
}

func TestWalksSkipDeletedKeys(t *testing.T) {
	const names, liveKeys = 20_000, 100
	for layout, survives := range map[string]func(i int) bool{
		"first":     func(i int) bool { return i < liveKeys },
		"last":      func(i int) bool { return i >= names-liveKeys },
		"scattered": func(i int) bool { return i%(names/liveKeys) == 0 },
	} {
		s := newStore(t)
		rev := apply(t, s, func(tx *Tx) {
			for i := range names {
				key := fmt.Sprintf("%05d", i)
				if put(key, "v")(tx); !survives(i) {
					del(key)(tx)
				}
			}
		})
		s.View().Ascend(1, nil, func(Item) bool { return true })
		for _, v := range []View{s.View(), must2(s.At(rev))} {
			if n, next := v.CountStrings(1, nil, nil, 10*liveKeys); n != liveKeys || next != nil {
				t.Errorf("%s: a second walk finds %d keys in %d steps", layout, n, 10*liveKeys)
			}
			shown := 0
			if next := v.Scan(1, 0, liveKeys, func(Item) { shown++ }); shown != liveKeys || next != 0 {
				t.Errorf("%s: a scan for %d keys finds %d", layout, liveKeys, shown)
			}
			for seed := range uint64(100) {
				if !v.visible(v.space(1).pickAt(v.mainRev, seed)) {
					t.Fatalf("%s: a deleted key was drawn", layout)
				}
			}
		}
	}
}
