package keyspace

import (
	"bytes"
	"fmt"
	"testing"
)

// A long filter is changed by patches, or as a whole if many items are added at once. Both must
// give the same bytes, also when layers are added.
func TestBloomPatchesEqualWholeWrites(t *testing.T) {
	const items = 3000
	r := newRig(t, 1)
	add := func(key string, o BloomOptions, from, to int) {
		r.apply(1000, func(tx *Tx) {
			f, _ := tx.Bloom([]byte(key))
			if !f.Exists() && f.Create(o) != nil {
				t.Fatal("no filter")
			}
			for i := from; i < to; i++ {
				if _, err := f.Add(fmt.Append(nil, i)); err != nil {
					t.Fatal(err)
				}
			}
			if len(f.changed)*bytesPerBloomPatch > f.Size() {
				t.Errorf("%d changed bytes of %d are in a map, which is slow", len(f.changed), f.Size())
			}
			f.Save()
		})
	}
	for _, o := range []BloomOptions{
		{Capacity: 50_000, ErrorRate: 0.01}, {Capacity: 100, ErrorRate: 0.01, Expansion: 200},
		{Capacity: items - 10, ErrorRate: 0.0001, Expansion: 200}, // a short layer is copied, and a long one is patched
	} {
		add("whole", o, 0, items)
		for i := 0; i < items; i += 2 {
			add("patched", o, i, i+2)
		}
		r.apply(1000, func(tx *Tx) {
			whole, _ := tx.Lookup([]byte("whole"))
			patched, _ := tx.Lookup([]byte("patched"))
			if !bytes.Equal(tx.Value(whole), tx.Value(patched)) || patched.Version < 2*items && o.ErrorRate == 0.01 {
				t.Errorf("%+v: the values differ, or %d versions are too few for patches", o, patched.Version)
			}
			f, _ := tx.Bloom([]byte("patched"))
			falsePositives := 0
			for i := range 2 * items {
				if has := f.Has(fmt.Append(nil, i)); !has && i < items {
					t.Fatalf("%+v: item %d is missing", o, i)
				} else if has && i >= items {
					falsePositives++
				}
			}
			if falsePositives > items/50 {
				t.Errorf("%+v: %d false positives", o, falsePositives)
			}
			tx.Flush()
		})
	}
}
