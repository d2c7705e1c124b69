package keyspace

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestTimeOfScripts: each call gives a later time, also after a restart. A rollback also resets the
// time.
func TestTimeOfScripts(t *testing.T) {
	s := openSpace(t, vfs.NewMem())
	b := s.Store.Begin()
	expect := func(tx *Tx, want int64) {
		t.Helper()
		if got := tx.Micros(); got != want {
			t.Errorf("Micros() = %d, want %d", got, want)
		}
	}
	s.Store.Lock()
	tx := s.Begin(b, 5, 1)
	expect(tx, 5000)
	mark := tx.Mark()
	expect(tx, 5001)
	tx.Rollback(mark)
	expect(tx, 5001)
	tx.Commit()
	tx = s.Begin(b, 5, 1)
	expect(tx, 5002)
	expect(tx, 5003)
	tx.Abort()
	tx = s.Begin(b, 5, 1)
	expect(tx, 5002)
	tx.Commit()
	s.Store.Unlock()
	if err := b.Commit(1); err != nil {
		t.Fatal(err)
	}
	s = Open(s.Store)
	b = s.Store.Begin()
	s.Store.Lock()
	tx = s.Begin(b, 4, 1)
	expect(tx, 5003)
	tx.Commit()
	s.Store.Unlock()
	if err := b.Commit(2); err != nil {
		t.Fatal(err)
	}
}
