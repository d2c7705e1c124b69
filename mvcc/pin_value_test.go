package mvcc

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
)

// Pinned strings stay unchanged while their key is patched, replaced and offloaded, and while
// patches are rolled back. Afterwards their memory is freed.
func TestPinnedValues(t *testing.T) {
	s, key, chance := newStore(t), []byte("k"), rand.New(rand.NewPCG(1, 2))
	var readers sync.WaitGroup
	var checks []func()
	hold := func() {
		it := must3(s.View().Lookup(1, key))
		h, want, from := s.View().PinValue(it), bytes.Clone(it.Value), chance.IntN(it.ValueLen)
		read := func() {
			got := make([]byte, h.Len()-from)
			if h.Read(got, from); !bytes.Equal(got, want[from:]) {
				t.Errorf("the value held at %v has changed", it.ModRev)
			}
		}
		readers.Go(read)
		checks = append(checks, read, h.Release)
	}
	for i := range 300 {
		apply(t, s, func(tx *Tx) {
			if i%50 == 0 {
				tx.Put(1, key, KeyAttrs{Type: String}, bytes.Repeat([]byte{byte(i)}, 500+i*400))
			}
			var mark Savepoint
			tx.MarkIn(&mark)
			whole, err := tx.Load(must3(tx.Lookup(1, key)))
			if err != nil {
				t.Fatal(err)
			}
			at := []int{chance.IntN(len(whole)), len(whole) - 1, len(whole) + 9}[chance.IntN(3)]
			tx.Patch(1, key, KeyAttrs{Type: String}, whole, at, bytes.Repeat([]byte{byte(i)}, 1+chance.IntN(3000)))
			if hold(); chance.IntN(4) == 0 {
				tx.Rollback(mark)
			}
		})
		if i%70 == 0 {
			s.Offload(1<<30, 300)
		}
	}
	apply(t, s, del("k"))
	compact(t, s, s.currentRev)
	readers.Wait()
	for _, check := range checks {
		check()
	}
	apply(t, s, func(*Tx) {})
	if n := s.valueArena.Stats().UsedSlots; n != 0 {
		t.Errorf("%d values are left", n)
	}
}

// A long walk passes each element once in either direction, and all but the first few without the
// lock.
func TestPinnedWalksNeedNoLock(t *testing.T) {
	const n = 3 * lockedWalkElementsMax
	s := newStore(t)
	apply(t, s, fill("h", n))
	s.RLock()
	defer s.RUnlock()
	c, err := s.View().Pin(must3(s.View().Lookup(1, []byte("h"))), s.Pause())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Release()
	for from, walk := range map[int]func(int, func(*Element) bool){-5: c.Ascend, n + 5: c.Descend} {
		seen, calls, free := map[string]bool{}, 0, 0
		walk(from, func(e *Element) bool {
			if seen[string(e.Name)], calls = true, calls+1; s.mu.TryLock() {
				free++
				s.Unlock()
			}
			return true
		})
		if len(seen) != n || calls != n || free < n-lockedWalkElementsMax {
			t.Errorf("from %d: %d elements in %d calls, %d without the lock; there are %d", from, len(seen), calls, free, n)
		}
	}
}

// A long string has the same hash in pieces, and the same content when it has come back from disk.
func TestLongStringWithoutLock(t *testing.T) {
	s, want := newStore(t), strings.Repeat("0123456", LongString/6)
	apply(t, s, put("k", want))
	offloadAll(s)
	cold := must3(s.View().Lookup(1, []byte("k")))
	s.Lock()
	s.MakeResidentLong(LoadedValue{KeyHandle: cold.KeyHandle, ModRev: cold.ModRev, Value: []byte(want)})
	s.Unlock()
	if it := must3(s.View().Lookup(1, []byte("k"))); !cold.ValueOnDisk || string(it.Value) != want || it.valueRowRev != cold.valueRowRev {
		t.Errorf("cold before: %t; %d bytes of row %v are back, want %d of %v", cold.ValueOnDisk, len(it.Value), it.valueRowRev, len(want),
			cold.valueRowRev)
	}
	h, err := s.PartHasher(s.Revision(), KeyPartition{})
	pauses := 0
	for done := false; !done && err == nil; {
		done, err = h.Step(10, func() func() { return func() { pauses++ } })
	}
	if sum := contentHash(t, s, s.Revision()); err != nil || h.Sum() != sum || pauses == 0 {
		t.Errorf("hash %x with %d pauses, %v; want %x", h.Sum(), pauses, err, sum)
	}
}
