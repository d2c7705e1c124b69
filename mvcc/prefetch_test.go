package mvcc

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
)

// TestPrefetchChangesNoResult: the cells that PrefetchWrites keeps may be of other keys than those
// that follow, of another keyspace, or freed by a rollback. A map says what look-ups must find.
func TestPrefetchChangesNoResult(t *testing.T) {
	type pos struct {
		ks  KeyspaceID
		key string
	}
	for seed := range uint64(200) {
		r, s := rand.New(rand.NewPCG(seed, 0)), newStore(t)
		some := func() pos { return pos{KeyspaceID(1 + r.IntN(2)), fmt.Sprint("key", r.IntN(4))} }
		apply(t, s, func(tx *Tx) {
			var mark Savepoint
			var ahead Prefetcher
			model, marked := map[pos]bool{}, map[pos]bool{}
			tx.MarkIn(&mark)
			for step := range 60 {
				switch p := some(); r.IntN(6) {
				case 0:
					tx.View().PrefetchWrites(&ahead, p.ks, [][]byte{[]byte(p.key), []byte(some().key), []byte(some().key)})
				case 1:
					tx.Rollback(mark)
					model = maps.Clone(marked)
				case 2, 3:
					tx.Put(p.ks, []byte(p.key), KeyAttrs{Type: String}, []byte(fmt.Sprint(p)))
					model[p] = true
				default:
					if it, ok := tx.Lookup(p.ks, []byte(p.key)); ok != model[p] || ok && string(it.Value) != fmt.Sprint(p) {
						t.Fatalf("seed %d, step %d: %v is %q, %t; want %t", seed, step, p, it.Value, ok, model[p])
					}
				}
			}
		})
	}
}
