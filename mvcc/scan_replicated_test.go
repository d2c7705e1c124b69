package mvcc

import (
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestScanReplicated: what a scan shows, and where it continues, depends neither on the order in
// which keys were made nor on deleted keys. The first two names have equal hashes with this seed.
func TestScanReplicated(t *testing.T) {
	names := []string{"k1568484", "k1651251"}
	for i := range 300 {
		names = append(names, fmt.Sprint("n", i))
	}
	scans := func(prepare func(tx *Tx, ks KeyspaceID)) (list []string) {
		s, err := Open(Options{Dir: "store", FS: vfs.NewMem(), KeyHashSeed: 1})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		b := s.Begin()
		s.Lock()
		tx := b.Tx()
		prepare(tx, tx.Keyspace(0))
		tx.Commit()
		for cursor, from := uint64(0), true; from || cursor != 0; from = false {
			cursor = s.View().ScanReplicated(1, cursor, 5, func(it Item) { list = append(list, string(it.Key)) })
			list = append(list, fmt.Sprint("cursor ", cursor))
		}
		s.Unlock()
		if err := b.Commit(1); err != nil {
			t.Fatal(err)
		}
		return list
	}
	put := func(tx *Tx, ks KeyspaceID, name string) { tx.Put(ks, []byte(name), KeyAttrs{Type: String}, nil) }
	want := scans(func(tx *Tx, ks KeyspaceID) {
		for _, name := range names {
			put(tx, ks, name)
		}
	})
	got := scans(func(tx *Tx, ks KeyspaceID) {
		for i := range 2000 {
			put(tx, ks, fmt.Sprint("gone", i))
		}
		for _, name := range slices.Backward(names) {
			put(tx, ks, name)
		}
		for i := range 2000 {
			tx.Delete(ks, fmt.Append(nil, "gone", i))
		}
	})
	if !slices.Equal(got, want) {
		t.Errorf("%q\nwant %q", got, want)
	}
	if at := slices.Index(want, names[0]); want[at+1] != names[1] {
		t.Errorf("names of equal hashes are apart: %q", want)
	}
}
