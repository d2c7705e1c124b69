package mvcc

import (
	"bytes"
	"fmt"
	"testing"
)

// The simulations change deadlines too, but seldom several times for one long value. With hashes
// alone they do.
func TestSharedValuesAgainstModel(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			m := &changeSim{sim: newSim(t, 200+seed), bound: map[uint32]KeyspaceID{}, seen: map[KeyspaceID]bool{}}
			m.onlyHashes = true
			shared := 0
			for range 6 {
				for range 50 {
					m.request()
					shared = max(shared, len(m.s.valueRecords))
				}
				m.check()
				m.disturb()
				m.checkAllRevisions()
				m.checkRows()
			}
			if shared == 0 {
				t.Error("no record has shared a value")
			}
			m.checkNothingLeaks()
		})
	}
}

// A dead record may stay in its chunk after the value that it refers to was deleted.
func TestDeadlineOutlivesItsValueRecord(t *testing.T) {
	s, o := openChunked(t, chunkRecords, 2)
	defer func() { s.Close() }()
	key, page := []byte("h"), bytes.Repeat([]byte("p"), 2*chunkBytes)
	change := func(do func(tx *Tx, ref KeyHandle)) uint64 {
		return apply(t, s, func(tx *Tx) {
			it, _ := tx.Lookup(tx.Keyspace(0), key)
			do(tx, it.KeyHandle)
		})
	}
	apply(t, s, func(tx *Tx) { tx.Make(tx.Keyspace(0), key, KeyAttrs{Type: Hash}) })
	change(func(tx *Tx, ref KeyHandle) { tx.PutElement(ref, Element{Name: []byte("f"), Value: page}) })
	renewed := change(func(tx *Tx, ref KeyHandle) {
		tx.SetElementDeadline(ref, Element{Name: []byte("f"), Value: page, DeadlineMillis: 1})
		tx.SetElementDeadline(ref, Element{Name: []byte("f"), Value: page, DeadlineMillis: 2})
		tx.PutElement(ref, Element{Name: []byte("other")})
	})
	for _, step := range []struct {
		layout string
		value  []byte
	}{{"1-0 2-0 [3-0x 3-1 3-2]", page}, {"1-0 4-0 [3-0x 3-1x 3-2]", []byte("short")}} {
		if len(step.value) < len(page) {
			renewed = change(func(tx *Tx, ref KeyHandle) { tx.PutElement(ref, Element{Name: []byte("f"), Value: step.value}) })
		}
		compact(t, s, renewed)
		s = reopen(t, s, o)
		apply(t, s, func(tx *Tx) {
			it, _ := tx.Lookup(tx.Keyspace(0), key)
			if got, err := tx.LoadElement(tx.Find(&it, []byte("f"))); err != nil || !bytes.Equal(got, step.value) {
				t.Errorf("the value is %.20q (%v), want %.20q", got, err, step.value)
			}
		})
		if got := layoutOf(t, s); got != step.layout {
			t.Errorf("the rows are %s, want %s", got, step.layout)
		}
	}
}
