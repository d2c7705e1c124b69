package mvcc

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestBatchStaysSmall: Pebble panics at a batch of 4 GB, and an entry of a few kilobytes can reach
// that by copying a large collection often.
func TestBatchStaysSmall(t *testing.T) {
	s := newStore(t)
	s.o.pebbleBatchBytesMax = 20_000
	b := s.Begin()
	s.Lock()
	for i := range 100 {
		tx := b.Tx()
		it := tx.Make(1, fmt.Append(nil, "hash", i), KeyAttrs{Type: Hash})
		for j := range 50 {
			tx.PutElement(it.KeyHandle, Element{Name: fmt.Append(nil, j), Value: bytes.Repeat([]byte("v"), 100*j)})
		}
		tx.Commit()
	}
	s.Unlock()
	if n := b.Bytes(); n < 10_000_000 {
		t.Errorf("%d bytes written, want more than 10 MB", n)
	}
	if n := b.pebbleBatch.Len() + b.overflowBatch.Len(); n > 2*s.o.pebbleBatchBytesMax {
		t.Errorf("%d bytes in memory, where %d go to Pebble at once", n, s.o.pebbleBatchBytesMax)
	}
	if err := b.Commit(1); err != nil {
		t.Fatal(err)
	}
}

// Pebble copies a small batch into its memtable, but keeps the buffer of a large one.
func TestReusedBatchLeavesEarlierRowsIntact(t *testing.T) {
	mayFlush := make(chan struct{})
	var isOpen atomic.Bool
	s, err := Open(Options{Dir: "store", FS: vfs.NewMem(), MemTableBytes: 1 << 20, BeforeTableWrite: func() {
		if isOpen.Load() {
			<-mayFlush
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	defer close(mayFlush)
	isOpen.Store(true)
	rows := map[Revision][]byte{}
	for i, size := range []int{1000, 600_000, 2000, 600_000, 3000} {
		value := bytes.Repeat([]byte{byte(i + 1)}, size)
		apply(t, s, func(tx *Tx) { tx.Put(1, value[:1], KeyAttrs{Type: String}, value) })
		rows[Revision{Main: s.Revision()}] = value
	}
	for rev, want := range rows {
		if got, err := readRow(s.db, 'v', rev); err != nil || !bytes.Equal(got, want) {
			t.Errorf("the value of %v has changed: %v", rev, err)
		}
	}
}

// TestHistoryCountsBytes: history-max-bytes limits the memory of superseded elements, not their
// number.
func TestHistoryCountsBytes(t *testing.T) {
	s := newStore(t)
	for range 2 {
		apply(t, s, func(tx *Tx) {
			it := tx.Make(1, []byte("hash"), KeyAttrs{Type: Hash})
			for i := range 100 {
				tx.PutElement(it.KeyHandle, Element{Name: fmt.Append(nil, i), Value: bytes.Repeat([]byte("v"), 1000)})
			}
		})
	}
	if n := s.History().DiskBytes; n < 100_000 || n > 200_000 {
		t.Errorf("a superseded hash of 100 kB counts as %d bytes of history", n)
	}
}

// TestResetForNewLogWithinABatch: rows of an unfinished batch are not part of the base of the new
// log.
func TestResetForNewLogWithinABatch(t *testing.T) {
	o := Options{Dir: "store", FS: vfs.NewMem(), pebbleBatchBytesMax: 1}
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	apply(t, s, func(tx *Tx) { tx.Put(1, []byte("a"), KeyAttrs{Type: String}, []byte("1")) })
	b := s.Begin()
	s.Lock()
	for range 100 {
		tx := b.Tx()
		tx.Put(1, []byte("a"), KeyAttrs{Type: String}, bytes.Repeat([]byte("2"), 1000))
		tx.Commit()
	}
	s.Unlock()
	if err := errors.Join(s.Flush(), s.Close()); err != nil {
		t.Fatal(err)
	}
	if err := ResetForNewLog(o, 1000, func(map[string][]byte) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if s, err = Open(o); err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if it, ok := s.View().Lookup(1, []byte("a")); !ok || it.ValueLen != 1 {
		t.Errorf("the key has %d bytes, of a batch that was never applied", it.ValueLen)
	}
}
