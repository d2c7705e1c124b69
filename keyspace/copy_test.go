package keyspace

import (
	"runtime"
	"testing"

	"github.com/redoubt-db/redoubt/mvcc"
)

// TestCopyAllocatesUndoLogOnce checks that a request with many changes does not copy its undo log
// repeatedly as it grows.
func TestCopyAllocatesUndoLogOnce(t *testing.T) {
	const items, limit = 50_000, 1500 // bytes for each item; with repeated copies it would be twice as much
	r := newRig(t, 1)
	r.pushed(items)
	allocated := func() uint64 {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.TotalAlloc
	}
	r.apply(1000, func(tx *Tx) {
		before := allocated()
		if ok, err := tx.Copy([]byte("l"), 0, []byte("m"), false); !ok || err != nil {
			t.Fatal(ok, err)
		}
		took := (allocated() - before) / items
		if took > limit {
			t.Errorf("a copy takes %d bytes an item, want at most %d", took, limit)
		}
		v := tx.View()
		if c, ok, err := v.Elements([]byte("m"), mvcc.List); !ok || err != nil || c.Len() != items {
			t.Error("the copy is not whole")
		}
	})
}
