package mvcc

import (
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// TestTablesOfDeadChunksAreMerged writes chunks that live for a few flushes, as in a small cache.
func TestTablesOfDeadChunksAreMerged(t *testing.T) {
	const flushes, lifetime = 3 * levelZeroTablesMax, 4
	s, err := Open(Options{FS: vfs.NewMem(), Dir: "data", MemTableBytes: 256 << 10})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for i := range uint64(flushes) {
		b := s.Begin()
		for sub := range uint32(10) {
			finish(b.newRow('c', Revision{i + lifetime, sub}, 1000))
			b.remove('c', Revision{i, sub})
		}
		if err := errors.Join(b.Commit(i), s.Flush()); err != nil {
			t.Fatal(err)
		}
	}
	process.Eventually(t, func() error {
		tables, err := s.tablesFrom(nil)
		if len(tables) > levelZeroTablesMax+10 {
			return fmt.Errorf("the rows of %d flushes take %d tables", lifetime, len(tables))
		}
		return err
	})
}
