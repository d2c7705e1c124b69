package mvcc

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
)

// offloadAll drops all that it can from memory.
func offloadAll(s *Store) (freed int64) {
	s.Lock()
	defer s.Unlock()
	for {
		n := s.Offload(1<<40, 100_000) // more than one round, so that recently used values are offloaded too
		if freed += n; n == 0 {
			return freed
		}
	}
}

// noopPause is a Pause for tests in which nobody waits for the lock.
func noopPause() func() { return func() {} }

// Values of elements go to disk and come back. Short values stay in memory, and so do those that
// are not on disk yet.
func TestOffloadElements(t *testing.T) {
	s := newStore(t)
	apply(t, s, fill("h", 4000))
	apply(t, s, func(tx *Tx) {
		it := tx.Make(1, []byte("l"), KeyAttrs{Type: List})
		for i := range 2000 {
			tx.Push(&it, true, Element{OrderKey: 1<<63 + uint64(i), Value: []byte(strings.Repeat("i", i%200))})
		}
	})
	v := s.View()
	hash, list := must3(v.Lookup(1, []byte("h"))), must3(v.Lookup(1, []byte("l")))
	want := text(v.Collection(hash)) + text(v.Collection(list))
	before := s.DataMemory().UsedBytes
	if freed := offloadAll(s); freed < before*7/10 || s.DataMemory().UsedBytes > before-freed || s.MemoryUsed().OffloadableBytes != 0 {
		t.Errorf("%d of %d bytes were cooled, %d are left, of which %d could go",
			freed, before, s.DataMemory().UsedBytes, s.MemoryUsed().OffloadableBytes)
	}
	for _, it := range []Item{hash, list} {
		c := v.Collection(it)
		c.Ascend(0, func(e *Element) bool {
			if cold := e.Len() >= ranked.ColdMin; cold != (e.ColdValueLen > 0) {
				t.Fatalf("an element of %q with a value of %d bytes is cold by %d", it.Key, e.Len(), e.ColdValueLen)
			}
			return true
		})
	}
	if got := text(v.Collection(hash)) + text(v.Collection(list)); got != want {
		t.Errorf("read from disk it is %.200s, want %.200s", got, want)
	}
}

// The values of a batch that is not committed are not on disk yet.
func TestOffloadElementsUncommitted(t *testing.T) {
	s := newStore(t)
	b := s.Begin()
	s.Lock()
	tx := b.Tx()
	fill("h", 300)(tx)
	tx.Commit()
	if freed := s.Offload(1<<40, 1000); freed != 0 {
		t.Errorf("%d bytes were cooled that no disk has", freed)
	}
	s.Unlock()
	if err := b.Commit(1); err != nil {
		t.Fatal(err)
	}
	if freed := offloadAll(s); freed == 0 {
		t.Error("nothing was cooled once it was committed")
	}
}

// A pinned collection keeps its values, even if they are on disk only and compaction frees their
// records.
func TestPinColdValues(t *testing.T) {
	s := newStore(t)
	apply(t, s, fill("h", 4000))
	offloadAll(s)
	s.RLock()
	v := s.View()
	it := must3(v.Lookup(1, []byte("h")))
	want := text(v.Collection(it))
	pinned, err := v.Pin(it, noopPause)
	s.RUnlock()
	if err != nil {
		t.Fatal(err)
	}
	apply(t, s, del("h"))
	compact(t, s, s.currentRev)
	if n := len(diskRecords(t, s)); n > 100 {
		t.Errorf("%d records are left", n)
	}
	if got := text(pinned); got != want {
		t.Errorf("held it is %.200s, want %.200s", got, want)
	}
	pinned.Release()
}

// Slot sizes are rounded up, so offloading a value may free nothing. A reader that pins the
// collection must still find the value.
func TestPinColdValueThatFreedNothing(t *testing.T) {
	const slots = 64 // bytes from one size of a leaf's slot to the next
	s := newStore(t)
	want := map[string]string{}
	for i := range slots {
		key := fmt.Sprint("h", i)
		apply(t, s, func(tx *Tx) {
			it := tx.Make(1, []byte(key), KeyAttrs{Type: Hash})
			tx.PutElement(it.KeyHandle, Element{Name: []byte("cold"), Value: []byte(strings.Repeat("c", ranked.ColdMin))})
			tx.PutElement(it.KeyHandle, Element{Name: []byte("rest"), Value: []byte(strings.Repeat("r", i))})
			for j := range 10 {
				tx.PutElement(it.KeyHandle, Element{Name: fmt.Append(nil, "f", j), Value: []byte(strings.Repeat("f", 50))})
			}
		})
		want[key] = text(s.View().Collection(must3(s.View().Lookup(1, []byte(key)))))
	}
	offloadAll(s)
	for key, want := range want {
		c, err := s.View().Pin(must3(s.View().Lookup(1, []byte(key))), noopPause)
		if err != nil {
			t.Fatal(err)
		}
		if got := text(c); got != want {
			t.Errorf("%s held is %s, want %s", key, got, want)
		}
		c.Release()
	}
}

// A key's earlier collections are offloaded first, since only historical reads need them.
func TestOffloadHistory(t *testing.T) {
	s := newStore(t)
	apply(t, s, fill("h", 4000))
	apply(t, s, del("h"))
	apply(t, s, put("h", "string"))
	if freed := offloadAll(s); freed < 1_000_000 {
		t.Errorf("%d bytes were cooled", freed)
	}
	then := must2(s.At(1))
	want := newStore(t)
	apply(t, want, fill("h", 4000))
	if got, want := text(then.Collection(must3(then.Lookup(1, []byte("h"))))),
		text(want.View().Collection(must3(want.View().Lookup(1, []byte("h"))))); got != want {
		t.Errorf("at 1 it is %.200s, want %.200s", got, want)
	}
}

// Startup loads no more values than fit into the memory limit.
func TestOpenLeavesElementsCold(t *testing.T) {
	o := Options{Dir: "store", FS: vfs.NewMem(), UseGoHeap: true}
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	apply(t, s, fill("h", 4000))
	want := text(s.View().Collection(must3(s.View().Lookup(1, []byte("h")))))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	o.StartupLoadBytesMax = 1
	if s, err = Open(o); err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if n := s.MemoryUsed().OffloadableBytes; n != 0 {
		t.Errorf("a start with no memory for values leaves %d bytes to cool", n)
	}
	if got := text(s.View().Collection(must3(s.View().Lookup(1, []byte("h"))))); got != want {
		t.Errorf("after a start it is %.200s, want %.200s", got, want)
	}
}
