package mvcc

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// A third of the values are deleted, all over the store. Less is free than the others take.
func TestReclaimNeedsNoSecondCopy(t *testing.T) {
	const rows, valueBytes, freeBytes = 1200, 50_000, 16 << 20
	key := func(i int) []byte { return appendRowKey(nil, 'v', Revision{Main: uint64(i)}) }
	value := func(i int) []byte {
		b := make([]byte, valueBytes)
		_, _ = rand.NewChaCha8([32]byte{byte(i), byte(i >> 8)}).Read(b) // never fails
		return b
	}
	for _, layout := range []string{"flushed", "merged", "separated"} {
		t.Run(layout, func(t *testing.T) {
			var store atomic.Pointer[Store]
			var exceeded atomic.Int64
			s, err := Open(Options{Dir: "store", FS: vfs.NewMem(), IsDiskScarce: func() bool { return true },
				// Between two steps, Pebble may begin to merge level 0 by itself. That level is
				// bounded by levelZeroTablesMax, but here it is the whole store.
				denseTombstoneRatio: -1,
				BeforeTableWrite: func() {
					if s := store.Load(); s != nil && pebbleOf(s.db).Metrics().Compact.InProgressBytes > freeBytes {
						exceeded.Add(1)
					}
				}})
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			if layout == "separated" {
				err = s.SeparateValues()
			}
			for i := range rows {
				err = errors.Join(err, pebbleOf(s.db).Set(key(i), value(i), pebble.NoSync))
			}
			if err = errors.Join(err, s.db.Flush()); layout == "merged" {
				err = errors.Join(err, s.Reclaim(t.Context(), func() uint64 { return 1 << 40 }))
			}
			for round := range 4 {
				for i := 3 * round; i < rows; i += 12 {
					err = errors.Join(err, pebbleOf(s.db).SingleDelete(key(i), pebble.NoSync))
				}
				err = errors.Join(err, s.db.Flush())
			}
			store.Store(s)
			if err := errors.Join(err, s.Reclaim(t.Context(), func() uint64 { return freeBytes })); err != nil {
				t.Fatal(err)
			}
			process.Await(t, "the space is free", func() bool { // blob files are rewritten afterwards
				return s.DiskUsed() < rows*valueBytes*3/4
			})
			if store.Store(nil); exceeded.Load() > 0 {
				t.Errorf("%d tables were written beyond the free space", exceeded.Load())
			}
			for i := range rows {
				got, err := readRow(s.db, 'v', Revision{Main: uint64(i)})
				if deleted := i%3 == 0; deleted != errors.Is(err, errNoRow) || !deleted && !bytes.Equal(got, value(i)) {
					t.Fatalf("row %d has %d bytes, %v", i, len(got), err)
				}
			}
		})
	}
}
