package mvcc

import (
	"fmt"
	"testing"
)

// TestDataMemoryAddsUp checks that a key's KeyMemory equals what DataMemory gains when the key is
// created and loses when it is deleted.
func TestDataMemoryAddsUp(t *testing.T) {
	s := newStore(t)
	index := uint64(0)
	run := func(do func(tx *Tx)) {
		index++
		b := s.Begin()
		s.Lock()
		tx := b.Tx()
		do(tx)
		tx.Commit()
		s.Unlock()
		if err := b.Commit(index); err != nil {
			t.Fatal(err)
		}
	}
	const n = 2000
	value := make([]byte, 1000)
	run(func(tx *Tx) {
		for i := range n {
			tx.Put(tx.Keyspace(0), fmt.Appendf(nil, "key:%d", i), KeyAttrs{Type: String}, value)
		}
	})
	full := s.DataMemory()
	if full.HistoryBytes != 0 {
		t.Errorf("nothing is superseded, and %d bytes are of the past", full.HistoryBytes)
	}
	var sum int64
	v := s.View()
	v.Ascend(v.Keyspace(0), nil, func(it Item) bool {
		sum += s.KeyMemory(it.KeyHandle)
		return true
	})
	if sum < full.UsedBytes*95/100 || sum > full.UsedBytes*105/100 {
		t.Errorf("all keys take %d together, the store %d", sum, full.UsedBytes)
	}
	run(func(tx *Tx) {
		for i := range n / 2 {
			tx.Delete(tx.Keyspace(0), fmt.Appendf(nil, "key:%d", i))
		}
	})
	half := s.DataMemory()
	if live := half.UsedBytes - half.HistoryBytes; live < full.UsedBytes*45/100 || live > full.UsedBytes*55/100 {
		t.Errorf("half of %d bytes deleted leaves %d of %d", full.UsedBytes, live, half.UsedBytes)
	}
	run(func(tx *Tx) {
		if err := tx.Compact(2); err != nil {
			t.Fatal(err)
		}
	})
	for s.Garbage() > 0 {
		run(func(tx *Tx) { tx.CompactStep(1000) })
	}
	run(func(tx *Tx) { tx.Flush(0) })
	if m := s.DataMemory(); m.UsedBytes-m.HistoryBytes > full.UsedBytes/50 {
		t.Errorf("a flushed store still has %d bytes of %d that are not of the past", m.UsedBytes-m.HistoryBytes, m.UsedBytes)
	}
}

// TestHistoryOfCollections: the memory of superseded collections counts as history, however large
// their elements are, until it is freed.
func TestHistoryOfCollections(t *testing.T) {
	for _, name := range []string{"%d", "a member of some length, %d"} {
		s := newStore(t)
		const keys, elements = 500, 100
		apply(t, s, func(tx *Tx) {
			for k := range keys {
				it := tx.Make(tx.Keyspace(0), fmt.Append(nil, "key", k), KeyAttrs{Type: Set})
				for e := range elements {
					tx.PutElement(it.KeyHandle, Element{Name: fmt.Appendf(nil, name, e)})
				}
			}
		})
		full := s.DataMemory()
		data := full.UsedBytes - full.HistoryBytes
		check := func(when string, percent int64) {
			t.Helper()
			m := s.DataMemory()
			if live := m.UsedBytes - m.HistoryBytes; live < data*(percent-5)/100 || live > data*(percent+5)/100 {
				t.Errorf("%q, %s: %d of %d bytes are not of the past, want %d %% of %d", name, when, live, m.UsedBytes, percent, data)
			}
		}
		apply(t, s, func(tx *Tx) {
			for k := range keys / 2 {
				tx.Delete(tx.Keyspace(0), fmt.Append(nil, "key", k))
			}
		})
		check("half deleted", 50)
		apply(t, s, func(tx *Tx) { tx.Flush(0) })
		check("all flushed", 0)
		apply(t, s, func(tx *Tx) {
			if err := tx.Compact(3); err != nil {
				t.Fatal(err)
			}
		})
		for s.Garbage() > 0 {
			apply(t, s, func(tx *Tx) { tx.CompactStep(5000) })
			check(fmt.Sprint("garbage ", s.Garbage()), 0)
		}
	}
}
