package mvcc

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// putSmall makes a collection of n short elements.
func putSmall(key string, t Type, n int) func(*Tx) {
	return func(tx *Tx) {
		it := tx.Make(1, []byte(key), KeyAttrs{Type: t})
		for i := range n {
			score, text := ScoreBytes(float64(i)), fmt.Appendf(nil, "item%05d", i)
			tx.PutElement(it.KeyHandle, map[Type]Element{
				Hash: {Name: text, Value: text}, Set: {Name: text}, ZSet: {Name: text, Value: score[:]},
				List: {OrderKey: uint64(i), Value: text},
			}[t])
		}
	}
}

// All members must count about the same size for a key, whether or not they have restarted, or they
// would evict at different sizes of the cache.
func TestSizeOfSmallCollections(t *testing.T) {
	const elements, overheadMax = 10, 72 + 10*4
	o := Options{Dir: "store", FS: vfs.NewMem(), UseGoHeap: true}
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { s.Close() }()
	contentBytes := map[Type]int64{Hash: 18 * elements, Set: 9 * elements, ZSet: 17 * elements, List: 9 * elements}
	for typ := range contentBytes {
		apply(t, s, putSmall(fmt.Sprint(typ), typ, elements))
	}
	check := func(when string) {
		for typ, content := range contentBytes {
			it, _ := s.View().Lookup(1, fmt.Append(nil, typ))
			if got := s.collectionBytes(it.collectionHandle); got > content+overheadMax {
				t.Errorf("%s, a collection of type %d takes %d bytes for %d of content", when, typ, got, content)
			}
		}
	}
	check("when it is new")
	s = reopen(t, s, o)
	check("after a restart")
	compact(t, s, s.Revision())
	if history := s.oldVersionArena.Stats().UsedBytes; history != 0 {
		t.Errorf("%d bytes of history remain after compaction", history)
	}
}

// The cursor of a copy is a hash, which a small collection does not store.
func TestCopyResumesInSmallCollection(t *testing.T) {
	const keys, members = 2 * opsPerLock, 30
	s := newStore(t)
	for i := range keys {
		apply(t, s, putSmall(fmt.Sprint(i), ZSet, members))
	}
	ops := 0
	for p := (CopyPage{NextCursor: CopyCursor{Revision: s.Revision()}}); !p.CaughtUp; ops += p.opCount {
		var err error
		if p, err = s.Copy(p.NextCursor, KeyFilter{DatabaseCount: 1}); err != nil || ops > 2*keys*members {
			t.Fatalf("after %d operations: %v", ops, err)
		}
	}
	if want := keys * (1 + members); ops != want {
		t.Errorf("the copy has %d operations, want %d", ops, want)
	}
}

// The revisions of a collection that is old, or has changed often, need a slot of their own.
func TestCollectionWithWideLineage(t *testing.T) {
	s := newStore(t)
	apply(t, s, putSmall("k", Set, 1))
	it, _ := s.View().Lookup(1, []byte("k"))
	k := s.collection(it.collectionHandle)
	const narrowMax = 1<<29 - 1
	s.setNewestChange(k, &collectionChange{rev: k.mod(), collectionID: it.CreateRev, number: narrowMax})
	add := func(tx *Tx) { tx.PutElement(it.KeyHandle, Element{Name: []byte("new")}) }
	for _, step := range []struct {
		request        func(*Tx)
		changes, slots int64
	}{
		{func(tx *Tx) { add(tx); tx.Rollback(Savepoint{}) }, 0, 0},
		{add, 1, 1},
		{func(tx *Tx) { add(tx); add(tx) }, 3, 1},
	} {
		apply(t, s, step.request)
		got, slots := s.collectionLineage(k), s.lineageArena.Stats().UsedSlots
		if want := (lineage{it.CreateRev, uint64(narrowMax + step.changes)}); got != want || slots != step.slots {
			t.Errorf("the lineage is %v in %d slots, want %v in %d", got, slots, want, step.slots)
		}
	}
	compact(t, s, apply(t, s, del("k")))
	if slots := s.lineageArena.Stats().UsedSlots; slots != 0 {
		t.Errorf("%d slots remain of a deleted collection", slots)
	}
}
