package mvcc

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Each of these tests guards one condition that no other test checks.

// TestReboundAfterRevision: a database that was flushed at a revision is not flushed after it.
func TestReboundAfterRevision(t *testing.T) {
	s := newStore(t)
	apply(t, s, put("a", "1"))
	flushed := apply(t, s, func(tx *Tx) { tx.Flush(0) })
	apply(t, s, func(tx *Tx) { tx.Put(tx.Keyspace(0), []byte("b"), KeyAttrs{Type: String}, nil) })
	for main, want := range map[uint64]int{flushed - 1: 1, flushed: 0, flushed + 1: 0} {
		if got := s.View().Rebound(0, main); got != want {
			t.Errorf("Rebound(0, %d) = %d, want %d", main, got, want)
		}
	}
}

// TestLastAfterCompaction: once compaction has passed a key's newest change, Last does not return
// the change before it.
func TestLastAfterCompaction(t *testing.T) {
	s := newStore(t)
	apply(t, s, put("a", "1"))
	apply(t, s, put("a", "2"))
	for _, compacted := range []bool{false, true} {
		if compacted { // and nothing is freed yet
			apply(t, s, func(tx *Tx) {
				if err := tx.Compact(2); err != nil {
					t.Fatal(err)
				}
			})
		}
		if last, before, ok := s.View().Last(1, []byte("a")); !ok || last.Main != 2 || before.IsZero() != compacted {
			t.Errorf("compacted %v: the last changes are %v and %v, %v", compacted, last, before, ok)
		}
	}
}

// TestResetForNewLogSkipsRevisions: no view of a revision that the old log may have given to
// something else is left.
func TestResetForNewLogSkipsRevisions(t *testing.T) {
	o := Options{Dir: "store", FS: vfs.NewMem()}
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	apply(t, s, put("a", "1"))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if err := ResetForNewLog(o, 100, func(map[string][]byte) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if s, err = Open(o); err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if s.Revision() != 101 || s.Compacted() != 101 {
		t.Errorf("revision %d, compacted %d, want 101 for both", s.Revision(), s.Compacted())
	}
}

// TestHashHasEverything: all attributes of a key are part of its content hash.
func TestHashHasEverything(t *testing.T) {
	sum := func(it Item) uint64 {
		var h contentHasher
		h.mix(0, it, 0)
		return h.hashSum
	}
	seen := map[uint64]string{sum(Item{}): "nothing"}
	for name, it := range map[string]Item{
		"created": {CreateRev: Revision{Main: 1}}, "created at a place": {CreateRev: Revision{Sub: 1}}, "changed": {ModRev: Revision{
			Main: 1,
		}},
		"changed at a place": {ModRev: Revision{Sub: 1}},
		"version":            {Version: 1}, "deadline": {KeyAttrs: KeyAttrs{DeadlineMillis: 1}}, "lease": {KeyAttrs: KeyAttrs{LeaseID: 1}},
		"type": {KeyAttrs: KeyAttrs{
			Type: 1,
		}},
		"hint": {KeyAttrs: KeyAttrs{EncodingHint: 1}}, "key": {Key: []byte{0}},
	} {
		if other := seen[sum(it)]; other != "" {
			t.Errorf("%s gives the same hash as %s", name, other)
		}
		seen[sum(it)] = name
	}
}

// TestMakeResidentOfAnotherVersion: a value that was read before the key changed does not replace
// the new one, even if that has the same length and is on disk.
func TestMakeResidentOfAnotherVersion(t *testing.T) {
	s := newStore(t)
	old := strings.Repeat("o", 1000)
	apply(t, s, put("a", old))
	was, _ := s.View().Lookup(1, []byte("a"))
	apply(t, s, put("a", strings.Repeat("n", 1000)))
	s.Lock()
	s.Offload(1<<40, 100)
	s.Offload(1<<40, 100)
	is, _ := s.View().Lookup(1, []byte("a"))
	if !is.ValueOnDisk || s.MakeResident(is.KeyHandle, was.ModRev, []byte(old)) {
		t.Errorf("cold %v, and the old value is taken back", is.ValueOnDisk)
	}
	s.Unlock()
}
