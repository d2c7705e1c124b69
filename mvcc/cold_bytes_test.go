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
	for ref := s.cellArena.Next(0); ref != 0; ref = s.cellArena.Next(ref) {
		if c := s.cell(uint32(ref)); c.flags&cellUsed != 0 && c.cold() {
			if total += int64(c.coldBytes()); c.large() {
				headers++
			}
		}
	}
	for ref := s.collectionArena.Next(0); ref != 0; ref = s.collectionArena.Next(ref) {
		k := s.collection(uint32(ref))
		if k.flags&collUsed == 0 {
			continue
		}
		var own int64
		s.elementTrees.Ascend(k.elementTree, 0, func(e *Element) bool {
			own += ranked.ValueBytes(e.ColdValueLen)
			return true
		})
		total += own
		if counted := s.coldBytes.bytesByCollection[uint32(ref)]; layout(Type(k.keyType)) == ranked.Hashed && counted != own {
			t.Fatalf("collection %v has %d cold bytes, but %d are counted", s.collectionID(k), own, counted)
		}
	}
	if total != s.coldBytes.totalBytes || headers != s.coldBytes.largeStringCount {
		t.Fatalf("%d cold bytes and %d headers, but %d and %d are counted",
			total, headers, s.coldBytes.totalBytes, s.coldBytes.largeStringCount)
	}
}

// The size of the data and of each key is about the same, whether the values are resident,
// offloaded, or left on disk by a restart.
func TestSizeIncludesColdValues(t *testing.T) {
	o := Options{Dir: "store", FS: vfs.NewMem(), UseGoHeap: true, StartupLoadBytesMax: 1}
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
			all[i] = s.KeySize(it.KeyHandle)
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
	if m := s.DataMemory(); m.UsedBytes > want[2]/8 || m.OffloadableBytes != 0 {
		t.Errorf("after offloading: %+v", m)
	}
	check("offloaded")
	s = reopen(t, s, o)
	check("restarted")
	apply(t, s, func(tx *Tx) { tx.Flush(0) })
	if m := s.DataMemory(); m.Size()-m.HistoryBytes > want[2]/100 {
		t.Errorf("after a flush: %+v", m)
	}
	apply(t, s, func(tx *Tx) { tx.Put(2, []byte("k"), KeyAttrs{Type: String}, nil) })
	compact(t, s, s.Revision())
	if m := s.DataMemory(); m.ColdBytes != 0 || len(s.coldBytes.bytesByCollection) != 0 {
		t.Errorf("after compaction: %+v", m)
	}
}
