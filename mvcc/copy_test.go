package mvcc

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestCopyBesideOpenBatch: a walk leaves out an element that an open batch has changed. So the copy is
// not whole at the newest published revision.
func TestCopyBesideOpenBatch(t *testing.T) {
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
			it = tx.Make(tx.Keyspace(0), key, Attr{Type: Hash})
		}
		tx.PutElement(it.Ref, Element{Name: []byte("f"), Value: []byte(value)})
		tx.Commit()
		return b
	}
	if err := write("old").Commit(1); err != nil {
		t.Fatal(err)
	}
	open := write("new")
	p, err := s.Copy(Place{Revision: s.Revision()}, Choice{Databases: 1})
	if err != nil || p.orders != 1 || p.Next.Revision != 1 || p.WholeAt != 2 {
		t.Errorf("the page has %d orders up to revision %d, and is whole at %d: %v; want 1, 1 and 2", p.orders, p.Next.Revision, p.WholeAt, err)
	}
	if err := open.Commit(2); err != nil {
		t.Fatal(err)
	}
}
