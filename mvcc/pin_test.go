package mvcc

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// text is a collection's elements.
func text(c Collection) string {
	var b strings.Builder
	c.Ascend(0, func(e *Element) bool {
		value, err := c.Load(e)
		if err != nil {
			panic(err)
		}
		fmt.Fprintf(&b, "%s=%.20s@%d ", e.Name, value, e.RevMain)
		return true
	})
	return b.String()
}

// fill makes a hash of n fields, some of them long.
func fill(key string, n int) func(*Tx) {
	return func(tx *Tx) {
		it := tx.Make(1, []byte(key), KeyAttrs{Type: Hash})
		for i := range n {
			tx.PutElement(it.KeyHandle, Element{Name: fmt.Append(nil, "f", i), Value: fmt.Append(nil, i, strings.Repeat("v", i%700))})
		}
	}
}

func edit(key string, i int) func(*Tx) {
	return func(tx *Tx) {
		it, _ := tx.Lookup(1, []byte(key))
		tx.PutElement(it.KeyHandle, Element{Name: fmt.Append(nil, "f", i%4000), Value: []byte("changed")})
		tx.DeleteElement(it.KeyHandle, Element{Name: fmt.Append(nil, "f", (i*7)%4000)})
	}
}

// Readers walk over pinned collections while the applier changes, deletes and compacts them. Each
// reader sees the elements as of its call of Pin, and afterwards all memory is freed.
func TestPinDuringApply(t *testing.T) {
	s := newStore(t)
	apply(t, s, fill("h", 4000))
	var readers sync.WaitGroup
	hold := func(v func() (View, error), want string) {
		readers.Go(func() {
			s.RLock()
			defer s.RUnlock()
			view, err := v()
			if err != nil {
				t.Error(err)
				return
			}
			it, ok := view.Lookup(1, []byte("h"))
			if !ok {
				t.Error("no hash")
				return
			}
			if want == "" {
				want = text(view.Collection(it))
			}
			c, err := view.Pin(it, s.Pause())
			if errors.Is(err, ErrCompacted) {
				return
			}
			for range 3 {
				if got := text(c); got != want {
					t.Errorf("the hash held at %d is %.200s, want %.200s", view.Revision(), got, want)
				}
			}
			c.Release()
		})
	}
	first := text(must2(s.At(1)).Collection(must3(must2(s.At(1)).Lookup(1, []byte("h")))))
	for i := range 40 {
		hold(func() (View, error) { return s.View(), nil }, "")
		hold(func() (View, error) { return s.At(1) }, first)
		apply(t, s, edit("h", i))
		if i >= 36 {
			s.Lock()
			s.Offload(1<<30, 300) // part of it, unless a reader has pinned it
			s.Unlock()
		}
	}
	readers.Wait()
	for range 4 {
		hold(func() (View, error) { return s.View(), nil }, "")
	}
	readers.Wait()
	apply(t, s, del("h"))
	compact(t, s, s.currentRev)
	for range 100 { // a few nodes with each
		apply(t, s, func(*Tx) {})
	}
	if n := s.leafArena.Stats().UsedSlots + s.collectionArena.Stats().UsedSlots; n != 0 || s.elementTrees.Heap() > 1<<12 {
		t.Errorf("%d leaves and collections, %d bytes of nodes are left", n, s.elementTrees.Heap())
	}
}

func must3(it Item, ok bool) Item {
	if !ok {
		panic("no such key")
	}
	return it
}

// A historical collection is refused if it is compacted while it is being rebuilt.
func TestPinOfCompactedView(t *testing.T) {
	s := newStore(t)
	apply(t, s, fill("h", 4000))
	apply(t, s, fill("other", 1))
	apply(t, s, edit("h", 1))
	v := must2(s.At(1))
	if _, err := v.Pin(must3(v.Lookup(1, []byte("h"))), func() func() {
		if s.compactedRev == 0 {
			compact(t, s, s.currentRev)
		}
		return noopPause()
	}); !errors.Is(err, ErrCompacted) {
		t.Errorf("a hash of a revision that was compacted meanwhile: %v", err)
	}
}

// Large historical collections are rebuilt one at a time, however many readers want them. A small
// one does not wait.
func TestOneRebuildAtATime(t *testing.T) {
	s := newStore(t)
	apply(t, s, fill("large", largeRebuildMin))
	apply(t, s, fill("small", largeRebuildMin-3))
	apply(t, s, edit("large", 1))
	apply(t, s, edit("small", 1))
	var making, lockWaits atomic.Int64
	hold := func(key string, reader int64) {
		s.RLock()
		defer s.RUnlock()
		v, begun := must2(s.At(2)), false
		c, err := v.Pin(must3(v.Lookup(1, []byte(key))), func() func() {
			s.RUnlock()
			return func() {
				if s.largeRebuildMu.TryLock() { // it does not need the lock
					s.largeRebuildMu.Unlock()
				} else if !begun { // it has waited for the lock
					begun = true
					lockWaits.Add(1)
					making.Store(reader)
				} else if now := making.Load(); now != reader {
					t.Errorf("reader %d makes a collection while %d does", reader, now)
				}
				s.RLock()
			}
		})
		if err != nil {
			t.Error(err)
		}
		c.Release()
	}
	hold("small", 0)
	if n := lockWaits.Load(); n != 0 {
		t.Errorf("a small collection waited for %d turns", n)
	}
	var readers sync.WaitGroup
	for i := range int64(8) {
		readers.Go(func() { hold("large", i+1) })
	}
	readers.Wait()
	if n := lockWaits.Load(); n != 8 {
		t.Errorf("8 readers of a large collection waited for %d turns", n)
	}
}

// A reader of two large historical collections does not wait for itself, and excludes others until
// it has released both.
func TestOneReaderOfLargeRebuilds(t *testing.T) {
	s := newStore(t)
	for _, key := range []string{"a", "b"} {
		apply(t, s, fill(key, largeRebuildMin))
	}
	apply(t, s, edit("a", 1))
	apply(t, s, edit("b", 1))
	v := must2(s.At(2))
	a, err := v.Pin(must3(v.Lookup(1, []byte("a"))), noopPause)
	if err != nil {
		t.Fatal(err)
	}
	b, err := v.Pin(must3(v.Lookup(1, []byte("b"))), noopPause, a)
	if err != nil {
		t.Fatal(err)
	}
	b.Release()
	if s.largeRebuildMu.TryLock() {
		t.Error("others may read a large collection of the past while one is held")
	}
	a.Release()
	if !s.largeRebuildMu.TryLock() {
		t.Error("others may not read a large collection of the past though none is held")
	}
}

// A historical collection that exceeds its memory limit is refused, and leaks nothing.
func TestRebuildTooLarge(t *testing.T) {
	s := newStore(t)
	apply(t, s, fill("h", largeRebuildMin))
	size := s.View().Collection(must3(s.View().Lookup(1, []byte("h")))).Bytes()
	apply(t, s, edit("h", 1))
	apply(t, s, func(tx *Tx) { tx.Delete(1, []byte("h")) })
	v := must2(s.At(1))
	it := must3(v.Lookup(1, []byte("h")))
	for _, c := range []struct {
		bytesMax int64
		want     error
	}{{size / 2, ErrRebuildTooLarge}, {2 * size, nil}} {
		s.o.RebuildBytesMax = c.bytesMax
		if _, err := v.HistoricalCollection(it); !errors.Is(err, c.want) {
			t.Errorf("a collection of %d bytes, where %d are allowed: %v, want %v", size, c.bytesMax, err, c.want)
		}
		pinned, err := v.Pin(it, noopPause)
		if !errors.Is(err, c.want) {
			t.Errorf("Hold of %d bytes, where %d are allowed: %v, want %v", size, c.bytesMax, err, c.want)
		}
		pinned.Release()
		if !s.largeRebuildMu.TryLock() {
			t.Fatal("others may not read a large collection of the past though none is held")
		}
		s.largeRebuildMu.Unlock()
	}
}
