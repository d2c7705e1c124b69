package mvcc

import "testing"

// addPending adds n metadata elements to the stream s, which it creates if necessary.
func addPending(n int) func(*Tx) {
	return func(tx *Tx) {
		it, exists := tx.Lookup(1, []byte("s"))
		if !exists {
			it = tx.Make(1, []byte("s"), KeyAttrs{Type: Stream})
		}
		first := tx.Collection(it).StreamMeta.Len()
		for i := range n {
			tx.PutStreamMeta(&it, Element{OrderKey: uint64(first + i), Name: []byte("group"), Value: []byte("ada")})
		}
	}
}

// pendingCount counts as a command does: by the counts if the stream may have them.
func pendingCount(c Collection) int {
	if !c.HasMetaCounts() {
		return c.StreamMeta.Len()
	}
	counter := func(e Element) (group, consumer []byte, at MetaPosition, n int) {
		return e.Name, e.Value, MetaPosition{Millis: e.OrderKey}, 1
	}
	return c.MetaCounts(counter, []byte("group"))["ada"].Count
}

func streamOf(v View) Collection { return v.Collection(must3(v.Lookup(1, []byte("s")))) }

// A reader of an older version must neither leave its counts to others, nor get theirs.
func TestMetaCountsAreOfTheCurrentVersion(t *testing.T) {
	s := newStore(t)
	apply(t, s, addPending(countedMetaMin))
	pinned, err := s.View().Pin(must3(s.View().Lookup(1, []byte("s"))), noopPause)
	if err != nil {
		t.Fatal(err)
	}
	defer pinned.Release()
	apply(t, s, addPending(1))
	for range 2 {
		got := [...]int{pendingCount(pinned), pendingCount(streamOf(must2(s.At(1)))), pendingCount(streamOf(s.View()))}
		if want := [...]int{countedMetaMin, countedMetaMin, countedMetaMin + 1}; got != want {
			t.Errorf("the pinned, historical and current stream have %v pending entries, want %v", got, want)
		}
	}
}

// Counts are on Go's heap, where ScratchStore.Bytes would miss them.
func TestScratchStoreHasNoMetaCounts(t *testing.T) {
	s := newStore(t)
	apply(t, s, addPending(countedMetaMin))
	if c := streamOf(s.View()); !c.HasMetaCounts() {
		t.Fatal("HasMetaCounts is false in the real store")
	}
	scratch := newStore(t).NewScratchStore(ScratchOptions{})
	defer scratch.Close()
	defer scratch.Detach()
	tx := scratch.Batch.Tx()
	addPending(countedMetaMin)(tx)
	if c := tx.Collection(must3(tx.Lookup(1, []byte("s")))); c.HasMetaCounts() {
		t.Error("HasMetaCounts is true in a scratch store")
	}
}
