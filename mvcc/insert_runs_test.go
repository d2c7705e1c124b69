package mvcc

import (
	"fmt"
	"slices"
	"testing"
)

func addMembers(tx *Tx, key string, names ...string) {
	it, exists := tx.Lookup(1, []byte(key))
	if !exists {
		it = tx.Make(1, []byte(key), KeyAttrs{Type: Set})
	}
	for _, name := range names {
		tx.PutElement(it.KeyHandle, Element{Name: []byte(name)})
	}
}

func TestInsertsShareAnOldVersionButCountAsChanges(t *testing.T) {
	s := newStore(t)
	for round := range 3 {
		apply(t, s, func(tx *Tx) {
			for i := range 1000 {
				addMembers(tx, "s", fmt.Sprint(round, ":", i))
			}
			var mark Savepoint
			tx.MarkIn(&mark)
			addMembers(tx, "s", "x", "y")
			addMembers(tx, "other", "x", "y")
			tx.Rollback(mark)
		})
	}
	if s.oldVersions.len != 3 {
		t.Errorf("3 requests have left %d old versions", s.oldVersions.len)
	}
	for compacted := range uint64(4) {
		if compacted > 0 {
			compact(t, s, compacted)
		}
		want := int(3-compacted) * 1000
		if h := s.History(); h.VersionCount != want || h.DiskBytes != int64(want)*recordOverhead {
			t.Errorf("compacted to %d, the history is %+v, want %d versions of %d bytes", compacted, h, want, recordOverhead)
		}
	}
}

// Each pair of revisions is a window, also within a run and between two runs.
func TestElementChangesOfRuns(t *testing.T) {
	s := newStore(t)
	apply(t, s, func(tx *Tx) { addMembers(tx, "s", "a", "b", "c") })
	apply(t, s, func(tx *Tx) {
		addMembers(tx, "s", "d", "e", "a", "f", "g")
		addMembers(tx, "other", "x")
		addMembers(tx, "s", "h", "i")
	})
	names := map[Revision]string{{1, 1}: "a", {1, 2}: "b", {1, 3}: "c",
		{2, 0}: "d", {2, 1}: "e", {2, 2}: "a", {2, 3}: "f", {2, 4}: "g", {2, 7}: "h", {2, 8}: "i"}
	var revisions []Revision
	for i := range 20 {
		revisions = append(revisions, Revision{uint64(1 + i/10), uint32(i % 10)})
	}
	it := must3(s.View().Lookup(1, []byte("s")))
	for i, from := range revisions {
		var want []string
		for _, to := range revisions[i:] {
			if names[to] != "" {
				want = append(want, names[to])
			}
			for _, newestFirst := range []bool{false, true} {
				var got []string
				s.View().ElementChanges(it, from, to, newestFirst, func(e *ElementEvent) bool {
					got = append(got, string(e.Name))
					return true
				})
				if newestFirst {
					slices.Reverse(got)
				}
				if !slices.Equal(got, want) {
					t.Fatalf("the changes at %v..%v (newest first: %t) are %v, want %v", from, to, newestFirst, got, want)
				}
			}
		}
	}
}
