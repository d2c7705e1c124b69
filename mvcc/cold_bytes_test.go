package mvcc

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
)

// checkColdBytes compares the counts of cold values with a visit of all keys and elements.
func checkColdBytes(t *testing.T, s *Store) {
	t.Helper()
	var total, headers int64
	for ref := s.cells.Next(0); ref != 0; ref = s.cells.Next(ref) {
		if c := s.cell(uint32(ref)); c.flags&cellUsed != 0 && c.cold() {
			if total += int64(c.coldBytes()); c.large() {
				headers++
			}
		}
	}
	for ref := s.colls.Next(0); ref != 0; ref = s.colls.Next(ref) {
		k := s.collection(uint32(ref))
		if k.flags&collUsed == 0 {
			continue
		}
		var own int64
		s.forest.Ascend(k.root, 0, func(e *Element) bool {
			own += ranked.ValueBytes(e.Cold)
			return true
		})
		total += own
		if counted := s.cold.byCollection[uint32(ref)]; layout(Type(k.typ)) == ranked.Hashed && counted != own {
			t.Fatalf("collection %v has %d cold bytes, but %d are counted", k.id(), own, counted)
		}
	}
	if total != s.cold.total || headers != s.cold.headers {
		t.Fatalf("%d cold bytes and %d headers, but %d and %d are counted", total, headers, s.cold.total, s.cold.headers)
	}
}

// The size of the data and of each key is about the same, whether the values are resident,
// offloaded, or left on disk by a restart.
func TestSizeIncludesColdValues(t *testing.T) {
	o := Options{Dir: "store", FS: vfs.NewMem(), HeapMemory: true, MaxMemory: 1}
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { s.Close() }()
	for i := range 200 {
		apply(t, s, put(fmt.Sprint("s", i), strings.Repeat("v", 30*i)))
	}
	apply(t, s, fill("h", 2000))
	compact(t, s, s.Revision())
	sizes := func() (all [3]int64) {
		for i, key := range []string{"s199", "h"} {
			it, _ := s.View().Lookup(1, []byte(key))
			all[i] = s.KeySize(it.Ref)
		}
		all[2] = s.DataMemory().Size()
		return all
	}
	want := sizes()
	check := func(when string) {
		for i, got := range sizes() {
			if got < want[i]*95/100 || got > want[i]*105/100 {
				t.Errorf("%s: size %d is %d, was %d", when, i, got, want[i])
			}
		}
	}
	offloadAll(s)
	if m := s.DataMemory(); m.Used > want[2]/8 || m.Offloadable != 0 {
		t.Errorf("after offloading: %+v", m)
	}
	check("offloaded")
	s = reopen(t, s, o)
	check("restarted")
	apply(t, s, func(tx *Tx) { tx.Flush(0) })
	if m := s.DataMemory(); m.Size()-m.History > want[2]/100 {
		t.Errorf("after a flush: %+v", m)
	}
	apply(t, s, func(tx *Tx) { tx.Put(2, []byte("k"), Attr{Type: String}, nil) })
	compact(t, s, s.Revision())
	if m := s.DataMemory(); m.Cold != 0 || len(s.cold.byCollection) != 0 {
		t.Errorf("after compaction: %+v", m)
	}
}
