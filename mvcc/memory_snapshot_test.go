package mvcc

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A snapshot takes the lock only for its steps, and reads values without it.
func TestSnapshotInMemoryDuringWrites(t *testing.T) {
	s, err := Open(Options{Dir: "store", FS: newTestMemoryFS(1 << 30), UseGoHeap: true})
	check(t, err)
	defer s.Close()
	const keys, valueBytes = 2000, 1500
	page := func(tx *Tx, i int) []byte { return bytes.Repeat([]byte{byte(tx.Revision().Main)}, valueBytes+i%2) }
	apply(t, s, func(tx *Tx) {
		for i := range keys {
			tx.Put(1, fmt.Append(nil, i), KeyAttrs{}, page(tx, i))
		}
	})
	var hashes sync.Map // by revision
	hashes.Store(uint64(1), partHashes(t, s, 1, 0, keys))
	var writer sync.WaitGroup
	var isDone atomic.Bool
	defer writer.Wait()
	defer isDone.Store(true)
	writer.Go(func() {
		for i := 0; !isDone.Load(); i++ {
			b := s.Begin()
			s.Lock()
			tx := b.Tx()
			key := fmt.Append(nil, i*7%keys)
			if it, _ := tx.Lookup(1, key); i%2 == 0 {
				tx.Patch(1, key, KeyAttrs{}, it.Value, i%(valueBytes+100), []byte("patch"))
			} else {
				tx.Put(1, key, KeyAttrs{}, page(tx, i))
			}
			main, _ := tx.Commit()
			sum, err := hashInKeyOrder(s, s.Revision())
			hashes.Store(main-1, sum)
			tx = b.Tx()
			_ = tx.Compact(main - min(main, 5)) // it fails at first
			tx.CompactStep(100)
			tx.Commit()
			s.Unlock()
			if err := errors.Join(err, b.Commit(s.Applied()+1)); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for compared := 0; compared < 3; {
		sn, err := s.Snapshot()
		check(t, err)
		var stream bytes.Buffer
		check(t, sn.WriteTo(&stream, nil))
		sn.Close()
		o := Options{Dir: "copy", FS: newTestMemoryFS(1 << 30)}
		check(t, Restore(o, &stream, nil))
		received, err := Open(o)
		check(t, err)
		if want, ok := hashes.Load(received.Revision()); ok {
			compared++
			if got := contentHash(t, received, received.Revision()); got != want {
				t.Errorf("the snapshot of revision %d has the hash %x, want %x", received.Revision(), got, want)
			}
		}
		check(t, received.Close())
	}
}

// copyInMemory returns a store that has received a snapshot of s.
func copyInMemory(t *testing.T, s *Store) *Store {
	sn, err := s.Snapshot()
	check(t, err)
	defer sn.Close()
	var stream bytes.Buffer
	check(t, sn.WriteTo(&stream, nil))
	if err := sn.WriteTo(io.Discard, nil); err == nil {
		t.Error("the snapshot was written again, although it has let go of what it had written")
	}
	o := Options{Dir: "copy", FS: newTestMemoryFS(1 << 30)}
	check(t, Restore(o, &stream, nil))
	received, err := Open(o)
	check(t, err)
	t.Cleanup(func() { check(t, received.Close()) })
	return received
}

func TestBaseKeepsMemberWithTheNameOfTheAbsentOne(t *testing.T) {
	s, err := Open(Options{Dir: "store", FS: newTestMemoryFS(1 << 30)})
	check(t, err)
	defer s.Close()
	compact(t, s, apply(t, s, func(tx *Tx) {
		it := tx.Make(1, []byte("set"), KeyAttrs{Type: Set})
		for zeros := range 3 {
			tx.PutElement(it.KeyHandle, Element{Name: slices.Concat(absentNamePrefix, make([]byte, zeros))})
		}
		tx.PutElement(it.KeyHandle, Element{Name: []byte("removed")})
		tx.DeleteElement(it.KeyHandle, Element{Name: []byte("removed")})
	}))
	if got, want := contentHash(t, copyInMemory(t, s), 1), contentHash(t, s, 1); got != want {
		t.Errorf("the copy has the hash %x, want %x", got, want)
	}
}

func TestSnapshotInMemoryLeavesOutTheGapsOfABitmap(t *testing.T) {
	s, err := Open(Options{Dir: "store", FS: newTestMemoryFS(1 << 30)})
	check(t, err)
	defer s.Close()
	key := []byte("bitmap")
	apply(t, s, func(tx *Tx) { tx.Put(1, key, KeyAttrs{}, noise(1, 2000)) })
	for _, offset := range []int{32 << 20, 1 << 20, 1<<20 + 100, 5} {
		apply(t, s, func(tx *Tx) {
			it, _ := tx.Lookup(1, key)
			tx.Patch(1, key, KeyAttrs{}, it.Value, offset, []byte{1})
		})
	}
	compact(t, s, s.Revision())
	sn, err := s.Snapshot()
	check(t, err)
	defer sn.Close()
	var stream bytes.Buffer
	check(t, sn.WriteTo(&stream, nil))
	if stream.Len() > 4000 {
		t.Errorf("the snapshot has %d bytes", stream.Len())
	}
	for _, fs := range []vfs.FS{vfs.NewMem(), newTestMemoryFS(1 << 30)} {
		o := Options{Dir: "copy", FS: fs}
		check(t, Restore(o, bytes.NewReader(stream.Bytes()), nil))
		received, err := Open(o)
		check(t, err)
		if got, want := contentHash(t, received, s.Revision()), contentHash(t, s, s.Revision()); got != want {
			t.Errorf("the copy has the hash %x, want %x", got, want)
		}
		check(t, received.Close())
	}
}

func TestSnapshotInMemoryKeepsLimitedGarbage(t *testing.T) {
	const keys, valueBytes = 1000, 2000
	s, err := Open(Options{Dir: "store", FS: newTestMemoryFS(keys * valueBytes * 3 / 4)})
	check(t, err)
	defer s.Close()
	put := func(from, step int) {
		compact(t, s, apply(t, s, func(tx *Tx) {
			for i := from; i < keys; i += step {
				tx.Put(tx.Keyspace(0), fmt.Append(nil, i), KeyAttrs{}, noise(uint64(i), valueBytes))
			}
		}))
		apply(t, s, func(*Tx) {})
	}
	put(0, 1)
	size := s.DataMemory().Size()
	if size < keys*valueBytes || size > keys*valueBytes*5/4 {
		t.Errorf("%d bytes of values take %d", keys*valueBytes, size)
	}
	sn, err := s.Snapshot()
	check(t, err)
	defer sn.Close()
	written, err := s.Snapshot()
	check(t, err)
	for range 5 { // a snapshot keeps only the first versions
		put(0, 2)
	}
	check(t, written.WriteTo(io.Discard, nil))
	written.Close()
	if got := s.DataMemory().Size(); got > size*11/10 {
		t.Errorf("the size has grown from %d to %d", size, got)
	}
	put(1, 2)
	if err := sn.WriteTo(io.Discard, nil); !errors.Is(err, ErrCompacted) {
		t.Errorf("a snapshot beyond its limit: %v, want ErrCompacted", err)
	}
	if used := s.valueArena.Stats().UsedBytes; used > size {
		t.Errorf("values still take %d bytes, want at most %d", used, size)
	}
}

// Otherwise an eviction would free nothing, and a backup would empty a full cache.
func TestWhatSnapshotsKeepIsNoData(t *testing.T) {
	const keys = 40
	key := func(i int) []byte { return fmt.Append(nil, i) }
	putFields := func(tx *Tx, ref KeyHandle, from, to int) {
		for field := from; field < to; field++ {
			tx.PutElement(ref, Element{Name: key(field), Value: noise(tx.Revision().Main, 200)})
		}
	}
	for name, change := range map[string]func(tx *Tx, it Item){
		"deleted":     func(tx *Tx, it Item) { tx.Delete(1, it.Key) },
		"flushed":     func(tx *Tx, _ Item) { tx.Flush(0) },
		"overwritten": func(tx *Tx, it Item) { putFields(tx, it.KeyHandle, 1, 200) },
	} {
		var sizes [2][]int64 // without and with a snapshot
		for withSnapshot := range sizes {
			s, err := Open(Options{Dir: "store", FS: newTestMemoryFS(1 << 30)})
			check(t, err)
			measure := func() { sizes[withSnapshot] = append(sizes[withSnapshot], s.DataMemory().Size()) }
			changeAll := func(change func(tx *Tx, it Item)) {
				for i := range keys {
					apply(t, s, func(tx *Tx) {
						if it, exists := tx.Lookup(tx.Keyspace(0), key(i)); exists {
							change(tx, it)
						}
					})
				}
				compact(t, s, apply(t, s, func(tx *Tx) { tx.Put(2, key(0), KeyAttrs{}, nil) }))
			}
			for i := range keys {
				apply(t, s, func(tx *Tx) {
					putFields(tx, tx.Make(1, key(i), KeyAttrs{Type: Hash}).KeyHandle, 0, 200)
					tx.Put(1, key(keys+i), KeyAttrs{}, noise(1, 20_000))
				})
			}
			changeAll(func(*Tx, Item) {})
			closeSnapshot := func() {}
			if withSnapshot == 1 {
				sn, err := s.Snapshot()
				check(t, err)
				closeSnapshot = sn.Close
			}
			changeAll(func(tx *Tx, it Item) { putFields(tx, it.KeyHandle, 0, 1) })
			for _, sn := range *s.inMemory.snapshots.Load() {
				sn.step(2*keys + keys/2) // it clones some of the hashes while they live
			}
			changeAll(change)
			measure()
			closeSnapshot()
			measure() // the next transactions free it
			check(t, s.Close())
		}
		for i, want := range sizes[0] {
			if got := sizes[1][i]; got > want+2*logPageBytes {
				t.Errorf("%s: the data take %v bytes with a snapshot and after it, and %v without", name, sizes[1], sizes[0])
			}
		}
	}
}

// A write must cost a waiting snapshot about its own size, and not that of a leaf.
func TestSnapshotInMemoryOutlastsScatteredWrites(t *testing.T) {
	const fields, writes = 50_000, 500
	s, err := Open(Options{Dir: "store", FS: newTestMemoryFS(writes * 300)})
	check(t, err)
	defer s.Close()
	var hash KeyHandle
	apply(t, s, func(tx *Tx) {
		hash = tx.Make(1, []byte("hash"), KeyAttrs{Type: Hash}).KeyHandle
		for i := range fields {
			tx.PutElement(hash, Element{Name: fmt.Append(nil, i), Value: []byte("old")})
		}
	})
	main := apply(t, s, put("other", "key"))
	compact(t, s, main)
	want := contentHash(t, s, main)
	sn, err := s.Snapshot()
	check(t, err)
	defer sn.Close()
	for i := range writes {
		compact(t, s, apply(t, s, func(tx *Tx) { tx.PutElement(hash, Element{Name: fmt.Append(nil, i), Value: []byte("new")}) }))
	}
	var stream bytes.Buffer
	check(t, sn.WriteTo(&stream, nil))
	o := Options{Dir: "copy", FS: newTestMemoryFS(1 << 30)}
	check(t, Restore(o, &stream, nil))
	received, err := Open(o)
	check(t, err)
	defer received.Close()
	if got := contentHash(t, received, main); got != want {
		t.Errorf("the copy has the hash %x, want %x", got, want)
	}
}

func TestSnapshotsInMemoryShareOneLimit(t *testing.T) {
	const keys, limit = 2000, 2000 * 300 * 3 / 2
	for _, dropsBases := range []bool{false, true} {
		s, err := Open(Options{Dir: "store", FS: newTestMemoryFS(limit)})
		check(t, err)
		overwrite := func() {
			for i := range keys {
				apply(t, s, put(fmt.Sprint(i), string(noise(1, 250))))
			}
			compact(t, s, s.Revision())
		}
		overwrite()
		var snapshots []*Snapshot
		for i := range 10 {
			sn, err := s.Snapshot()
			check(t, err)
			if dropsBases && i > 0 {
				sn.DropBase()
			}
			snapshots = append(snapshots, sn)
		}
		overwrite()
		usable := 0
		for _, sn := range snapshots {
			if !sn.rows.(*memorySnapshot).isOver() {
				usable++
			}
			sn.Close()
		}
		if want := map[bool]int{false: 1, true: 10}[dropsBases]; usable != want {
			t.Errorf("with dropped bases %t, %d snapshots are left, want %d", dropsBases, usable, want)
		}
		check(t, s.Close())
	}
}
