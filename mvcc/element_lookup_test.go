package mvcc

import (
	"bytes"
	"fmt"
	"testing"
)

// After a rollback, a transaction looks up an element again. The cached path may lead to freed
// memory, even if the collection has the same number of changes as before.
func TestRollbackForgetsLookups(t *testing.T) {
	for fields := range 60 {
		s := newStore(t)
		apply(t, s, func(tx *Tx) {
			it := tx.Make(1, []byte("h"), KeyAttrs{Type: Hash})
			put := func(name string) {
				tx.PutElement(it.KeyHandle, Element{Name: []byte(name), Value: bytes.Repeat([]byte(name[:1]), 100)})
			}
			for i := range fields {
				put(fmt.Sprint("f", i))
			}
			var m Savepoint
			tx.MarkIn(&m)
			put("b")
			put("c")
			tx.Rollback(m)
			put("c")
			tx.MarkIn(&m)
			put("b")
			tx.Rollback(m)
			put("b")
			c := tx.Collection(it)
			for _, name := range []string{"b", "c"} {
				if e, ok := c.Lookup([]byte(name)); !ok || c.Len() != fields+2 || !bytes.Equal(e.Value, bytes.Repeat([]byte(name), 100)) {
					t.Fatalf("of %d fields %s is %q, %t", c.Len(), name, e.Value, ok)
				}
			}
		})
	}
}
