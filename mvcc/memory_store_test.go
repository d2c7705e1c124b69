package mvcc

import (
	"bytes"
	"fmt"
	"io"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func newTestMemoryFS(snapshotBytesMax int64) *MemoryFS {
	return NewMemoryFS(func() int64 { return snapshotBytesMax }, nil)
}

func TestKeyTakesTheSameMemoryInEveryMode(t *testing.T) {
	shapes := map[string]func(tx *Tx, key []byte){
		"short string": func(tx *Tx, key []byte) { tx.Put(1, key, KeyAttrs{DeadlineMillis: 1}, noise(1, 100)) },
		"long string":  func(tx *Tx, key []byte) { tx.Put(1, key, KeyAttrs{}, noise(1, 1000)) },
		"patched string": func(tx *Tx, key []byte) {
			tx.Put(1, key, KeyAttrs{}, noise(1, 3000))
			tx.Patch(1, key, KeyAttrs{}, noise(1, 3000), 5, []byte("patch"))
		},
		"hash": func(tx *Tx, key []byte) {
			it := tx.Make(1, key, KeyAttrs{Type: Hash})
			for i := range 10 {
				tx.PutElement(it.KeyHandle, Element{Name: fmt.Append(nil, i), Value: noise(1, 10)})
			}
		},
	}
	for name, write := range shapes {
		var sizes []DataMemory
		for _, fs := range []vfs.FS{vfs.NewMem(), newTestMemoryFS(1 << 30)} {
			s, err := Open(Options{Dir: "store", FS: fs})
			check(t, err)
			for i := range 1000 {
				apply(t, s, func(tx *Tx) { write(tx, fmt.Append(nil, "key:", i)) })
			}
			compact(t, s, s.Revision())
			sizes = append(sizes, s.DataMemory())
			check(t, s.Close())
		}
		if disk, memory := sizes[0].Size(), sizes[1].Size(); memory < disk || memory > disk+2*logPageBytes {
			t.Errorf("%s: the keys take %d bytes in memory, and %d with a disk", name, memory, disk)
		}
	}
}

func TestUnversionedRowsInMemory(t *testing.T) {
	s, err := Open(Options{Dir: "store", FS: newTestMemoryFS(1 << 30)})
	check(t, err)
	defer s.Close()
	buffer := []byte("stored")
	apply(t, s, func(tx *Tx) {
		for _, name := range []string{"a", "b1", "b2", "c", "d"} {
			tx.batch.StoreMeta(name, buffer)
		}
		tx.PutMeta("empty", nil)
		tx.PutLease(1, []byte("one"))
		tx.PutLease(2, []byte("two"))
	})
	clear(buffer)
	apply(t, s, func(tx *Tx) {
		tx.batch.DropStoredMetas("b", "c")
		tx.DeleteMeta("d")
		tx.DeleteLease(1)
	})
	for _, store := range []*Store{s, copyInMemory(t, s)} {
		rows, err := store.ReadMetas(func(name string) bool { return name[0] != 0 })
		check(t, err)
		store.Leases(func(id uint64, row []byte) bool {
			rows[fmt.Sprint(id)] = row
			return true
		})
		if got, want := fmt.Sprintf("%s", rows), "map[2:two a:stored c:stored empty:]"; got != want {
			t.Errorf("the rows are %s, want %s", got, want)
		}
	}
}

// Such writes supersede nothing, but their records take memory until compaction passes them.
func TestNewKeysInMemoryCountAsHistory(t *testing.T) {
	s, err := Open(Options{Dir: "store", FS: newTestMemoryFS(1 << 30)})
	check(t, err)
	defer s.Close()
	for i := range 5000 {
		apply(t, s, put(fmt.Sprint(i), string(noise(1, 200))))
	}
	const limit = 200 << 10
	compact(t, s, s.RevisionBeforeBytes(limit))
	if got := s.HistoryDiskBytes(); got < limit/2 || got > limit+2*logPageBytes {
		t.Errorf("history takes %d bytes after a compaction to %d", got, limit)
	}
}

func TestDefragmentMovesValuesInMemory(t *testing.T) {
	s, err := Open(Options{Dir: "store", FS: newTestMemoryFS(1 << 30)})
	check(t, err)
	defer s.Close()
	const keys, valueBytes = 4000, 2000
	apply(t, s, func(tx *Tx) {
		for i := range keys {
			tx.Put(tx.Keyspace(0), fmt.Append(nil, i), KeyAttrs{}, noise(uint64(i), valueBytes))
		}
	})
	compact(t, s, apply(t, s, func(tx *Tx) {
		for i := range keys {
			if i%10 != 0 {
				tx.Delete(tx.Keyspace(0), fmt.Append(nil, i))
			}
		}
	}))
	apply(t, s, func(*Tx) {})
	var before, after bytes.Buffer
	write := func(w io.Writer) {
		sn, err := s.Snapshot()
		check(t, err)
		defer sn.Close()
		check(t, sn.WriteTo(w, nil))
	}
	write(&before)
	mapped := s.valueArena.Stats().MappedBytes
	for done := !s.BeginDefragment(1); !done; {
		_, done = s.Defragment(100, func(_, _ KeyHandle) {})
	}
	if got := s.valueArena.Stats().MappedBytes; got > mapped/2 {
		t.Errorf("values take %d bytes, and took %d", got, mapped)
	}
	if write(&after); !bytes.Equal(before.Bytes(), after.Bytes()) {
		t.Error("the rows have changed")
	}
}
