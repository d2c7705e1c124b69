package mvcc

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestCopyDuringOpenBatch: a walk omits an element that an open batch has changed. So the copy is
// not consistent at the newest published revision.
func TestCopyDuringOpenBatch(t *testing.T) {
	s, err := Open(Options{Dir: "store", FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	key := []byte("h")
	write := func(value string) *Batch {
		b := s.Begin()
		s.Lock()
		defer s.Unlock()
		tx := b.Tx()
		it, ok := tx.Lookup(tx.Keyspace(0), key)
		if !ok {
			it = tx.Make(tx.Keyspace(0), key, KeyAttrs{Type: Hash})
		}
		tx.PutElement(it.KeyHandle, Element{Name: []byte("f"), Value: []byte(value)})
		tx.Commit()
		return b
	}
	if err := write("old").Commit(1); err != nil {
		t.Fatal(err)
	}
	open := write("new")
	p, err := s.Copy(CopyCursor{Revision: s.Revision()}, KeyFilter{DatabaseCount: 1})
	if err != nil || p.opCount != 1 || p.NextCursor.Revision != 1 || p.ConsistentAtRev != 2 {
		t.Errorf("the page has %d orders up to revision %d, and is whole at %d: %v; want 1, 1 and 2",
			p.opCount, p.NextCursor.Revision, p.ConsistentAtRev, err)
	}
	if err := open.Commit(2); err != nil {
		t.Fatal(err)
	}
}
