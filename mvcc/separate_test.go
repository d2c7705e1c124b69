package mvcc

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Damage anywhere in a blob file is reported, by a read, a snapshot and the content check.
func TestDamagedBlobFile(t *testing.T) {
	value := make([]byte, 5000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value)  // never fails
	for _, fromEnd := range []int{0, 1, 20, 3000} { // no damage, the magic number, the footer, the value
		fs, reports := vfs.NewMem(), 0
		o := Options{Dir: "store", FS: fs, UseGoHeap: true, OnCorruption: func(string, error) { reports++ }}
		s, err := Open(o)
		if err != nil {
			t.Fatal(err)
		}
		b := s.Begin()
		tx := b.Tx()
		tx.Put(tx.Keyspace(0), []byte("k"), KeyAttrs{Type: String}, value)
		tx.Commit()
		if err := errors.Join(s.SeparateValues(), b.Commit(1), s.Close()); err != nil {
			t.Fatal(err)
		}
		names, _ := fs.List(o.Dir)
		blobs := slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".blob") })
		if len(blobs) != 1 {
			t.Fatalf("blob files: %v, want one", blobs)
		}
		content, err := fs.UnsafeGetFileDataBuffer(fs.PathJoin(o.Dir, blobs[0]))
		if err == nil && fromEnd > 0 {
			content[len(content)-fromEnd] ^= 1
		}
		if err == nil {
			s, err = Open(o)
		}
		if err != nil {
			t.Fatal(err)
		}
		it, _ := s.View().Lookup(1, []byte("k"))
		got, readErr := s.load(it)
		snapshot, _ := s.Snapshot() // fails only for a scratch store
		snapshotErr := snapshot.WriteTo(io.Discard, nil)
		snapshot.Close()
		check := PartitionHasher{pendingColdItems: []coldItem{{item: it}}}
		check.hasher.view = s.View()
		readErr = errors.Join(readErr, check.Load(1))
		if damaged := fromEnd > 0; (readErr != nil) != damaged || (snapshotErr != nil) != damaged || (reports == 3) != damaged ||
			!damaged && !bytes.Equal(got, value) {
			t.Errorf("byte %d from the end: read %v, snapshot %v, %d reports", fromEnd, readErr, snapshotErr, reports)
		}
		if reports > 0 {
			continue // a damaged store must not be used any more, not even closed
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
}

// Half of the records die. A store rewrites the others, and a cache waits for their eviction. Both
// clean once nearly all are dead.
func TestCacheCleansLater(t *testing.T) {
	for _, isCache := range []bool{false, true} {
		s, err := Open(Options{Dir: "store", FS: vfs.NewMem(), UseGoHeap: true, deadRecordsMin: 1})
		if err == nil && isCache {
			err = s.SeparateValues()
		}
		if err != nil {
			t.Fatal(err)
		}
		deadAfter := func(overwrites int) int {
			for i := range 100 {
				apply(t, s, func(tx *Tx) {
					for j := range 20 {
						key := []byte{byte(overwrites), byte(i), byte(j)}
						for range 1 + overwrites {
							tx.Put(1, key, KeyAttrs{Type: String}, key)
						}
					}
				})
				apply(t, s, func(tx *Tx) {
					_ = tx.Compact(s.Revision()) // that revision is new
					tx.CompactStep(1000)
				})
			}
			return s.chunks.deadRecordCount
		}
		if half, rest := deadAfter(1), deadAfter(9); half == 2000 != isCache || rest > 1000 {
			t.Errorf("cache = %t: %d and then %d dead records are on disk", isCache, half, rest)
		}
		s.Close()
	}
}
