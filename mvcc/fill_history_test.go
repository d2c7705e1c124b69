package mvcc

import (
	"bytes"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// The model of a filled store is one that has applied the same history.
func TestFillHistoryAgainstModel(t *testing.T) {
	model, filled, rnd := newStore(t), newStore(t), rand.New(rand.NewPCG(1, 1))
	var changed [][]byte
	err := filled.FillHistory(func(l *HistoryLoader) (_, _ uint64, err error) {
		l.SetMeta("source", []byte("model"))
		for range 600 {
			key := []byte(simKeys[rnd.IntN(len(simKeys))])
			changed = append(changed, key)
			apply(t, model, func(tx *Tx) {
				if rev := tx.Revision(); rnd.IntN(4) == 0 && tx.Delete(1, key) {
					err = errors.Join(err, l.Delete(0, key, rev))
					return
				}
				_, it, _ := tx.ByRef(tx.Put(1, key, KeyAttrs{Type: String, LeaseID: rnd.Uint64N(2)}, simValue(rnd)))
				err = errors.Join(err, l.Put(0, &it))
			})
		}
		return model.Revision(), 0, err
	})
	if err != nil || string(filled.Meta("source")) != "model" {
		t.Fatalf("FillHistory = %v, with the row %q", err, filled.Meta("source"))
	}
	for i, key := range changed {
		main := uint64(i + 1)
		if got, want := contentHash(t, filled, main), contentHash(t, model, main); got != want {
			t.Fatalf("revision %d has the hash %x, want %x", main, got, want)
		}
		if keys, _, err := filled.KeysChangedAt(main, 0); err != nil || !slices.EqualFunc(keys, [][]byte{key}, bytes.Equal) {
			t.Fatalf("revision %d has changed %q, %v; want %q", main, keys, err, key)
		}
	}
}

func TestFillHistoryRefusesTheImpossible(t *testing.T) {
	for _, c := range []struct {
		create, mod, newest, compacted uint64
		want                           error
	}{
		{6, 6, 6, 6, nil}, {6, 6, math.MaxInt64, 0, nil},
		{0, 6, 6, 0, ErrHistory}, {7, 6, 7, 0, ErrHistory}, {5, 5, 6, 0, ErrHistory},
		{6, 6, 5, 0, ErrHistory}, {6, 6, 6, 7, ErrHistory}, {6, 6, math.MaxInt64 + 1, 0, ErrHistory},
	} {
		err := newStore(t).FillHistory(func(l *HistoryLoader) (_, _ uint64, _ error) {
			put := func(create, mod uint64) error {
				return l.Put(0, &Item{Key: []byte{byte(mod)}, CreateRev: Revision{Main: create}, ModRev: Revision{Main: mod}, Version: 1})
			}
			return c.newest, c.compacted, errors.Join(put(5, 5), put(c.create, c.mod))
		})
		if !errors.Is(err, c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
