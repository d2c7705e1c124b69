package keyspace

import (
	"bytes"
	"fmt"
	"testing"
)

// TestPFAddWritesLittle: an element that changes one register of a dense HyperLogLog does not write
// all 12 KB of it.
func TestPFAddWritesLittle(t *testing.T) {
	const elements, limit = 500, 2000 // bytes for each element
	r, key := newRig(t, 1), []byte("h")
	r.apply(1000, func(tx *Tx) {
		_, err := tx.AddHLL(key, [][]byte{key})
		if ok, dense := tx.MakeHLLDense(key); !ok || dense != nil || err != nil {
			t.Fatal(ok, dense, err)
		}
	})
	before := r.store.MemtableBytesWritten()
	for i := range elements {
		r.apply(1000, func(tx *Tx) {
			if _, err := tx.AddHLL(key, [][]byte{fmt.Append(nil, i)}); err != nil {
				t.Fatal(err)
			}
		})
	}
	if n := (r.store.MemtableBytesWritten() - before) / elements; n > limit {
		t.Errorf("%d bytes are written for an element, want %d at most", n, limit)
	}
	view := r.space.View(0, 1000, 1000, true)
	if n, err := view.CountHLLs([][]byte{key}); err != nil || n < elements*9/10 || n > elements*11/10 {
		t.Errorf("%d elements are counted as %d, %v", elements+1, n, err)
	}
}

func TestHLLCountFollowsChangesAndRollbacks(t *testing.T) {
	r, keys := newRig(t, 1), [][]byte{[]byte("h")}
	wantCount := func(v View, want int) {
		t.Helper()
		if n, err := v.CountHLLs(keys); err != nil || n != int64(want) {
			t.Errorf("the count is %d, %v, want %d", n, err, want)
		}
	}
	add := func(tx *Tx, elements string) {
		if _, err := tx.AddHLL(keys[0], bytes.Fields([]byte(elements))); err != nil {
			t.Error(err)
		}
	}
	for i := range 5 {
		r.apply(1000, func(tx *Tx) {
			mark := tx.Mark()
			add(tx, "a b c")
			wantCount(tx.View(), i+3)
			tx.Rollback(mark)
			add(tx, fmt.Sprint(i))
		})
		for range 2 {
			wantCount(r.space.View(0, 1000, 1000, true), i+1)
		}
	}
}

func TestSelfTestHLL(t *testing.T) {
	for seed := range uint64(3) {
		if err := SelfTestHLL(seed); err != nil {
			t.Error(err)
		}
	}
}
