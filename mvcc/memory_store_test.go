package mvcc

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

func newTestMemoryFS(snapshotBytesMax int64) *MemoryFS {
	return NewMemoryFS(func() int64 { return snapshotBytesMax }, nil)
}

// memorySim is a changeSim whose store is in memory most of the time, and has open snapshots that
// its requests overtake.
type memorySim struct {
	*changeSim
	open []*Snapshot
}

// advance applies requests. Between them, it opens snapshots and lets them take small steps.
func (ms *memorySim) advance(requests int) {
	for range requests {
		ms.request()
		if len(ms.open) < 3 && ms.rnd.IntN(12) == 0 {
			ms.openSnapshot()
		}
		if ms.rnd.IntN(15) == 0 {
			ms.compactAll()
		}
		if ms.s.IsInMemory() && ms.rnd.IntN(10) == 0 {
			ms.s.FreeOwnGarbage(1 + ms.rnd.IntN(50))
		}
		if ms.rnd.IntN(20) == 0 {
			ms.moveValues()
		}
		for _, sn := range ms.open {
			if rows, ok := sn.rows.(*memorySnapshot); ok && ms.rnd.IntN(3) == 0 {
				rows.step(1 + ms.rnd.IntN(6))
			}
		}
	}
}

// openSnapshot sometimes does so during a batch that has compacted, as continuous backup does.
func (ms *memorySim) openSnapshot() {
	b := ms.s.Begin()
	if ms.rnd.IntN(2) == 0 {
		tx := b.Tx()
		_ = tx.Compact(ms.s.currentRev) // it may be compacted already
		tx.CompactStep(1 + ms.rnd.IntN(100))
		tx.Commit()
	}
	sn, err := ms.s.Snapshot()
	check(ms.t, err)
	ms.open = append(ms.open, sn)
	check(ms.t, b.Commit(ms.s.Applied()))
}

// moveValues does to some values what Defragment does to those in sparse chunks.
func (ms *memorySim) moveValues() {
	s := ms.s
	for ref := s.NextKey(0); ref != 0; ref = s.NextKey(ref) {
		if c := s.cell(uint32(ref)); c.hasSlot() && ms.rnd.IntN(2) == 0 {
			s.moveValue(c)
		}
	}
}

// write returns the oldest snapshot as a stream, with its revision. It may end before that of the
// snapshot if isCut.
func (ms *memorySim) write(isCut bool) (stream []byte, main uint64) {
	sn := ms.open[0]
	ms.open = ms.open[1:]
	defer sn.Close()
	info, err := sn.Info()
	check(ms.t, err)
	main = info.Revision
	var out, increment bytes.Buffer
	_, err = sn.WriteIncrement(&increment, info.CompactedRev, nil)
	check(ms.t, err)
	if isCut {
		main -= ms.rnd.Uint64N(main - info.CompactedRev + 1)
		check(ms.t, sn.WriteAt(main, &out, nil))
	} else {
		check(ms.t, sn.WriteTo(&out, nil))
		ms.checkIncrement(out.Bytes(), increment.Bytes())
	}
	checkNothingTwice(ms.t, out.Bytes())
	return out.Bytes(), main
}

// checkIncrement compares an increment with that of a disk which has received the snapshot.
func (ms *memorySim) checkIncrement(stream, increment []byte) {
	o := Options{Dir: "store", FS: vfs.NewMem()}
	check(ms.t, Restore(o, bytes.NewReader(stream), nil))
	s, err := Open(o)
	check(ms.t, err)
	defer s.Close()
	sn, err := s.Snapshot()
	check(ms.t, err)
	defer sn.Close()
	var want bytes.Buffer
	_, err = sn.WriteIncrement(&want, s.Compacted(), nil)
	check(ms.t, err)
	if !bytes.Equal(increment, want.Bytes()) {
		ms.t.Fatalf("the increment has %d bytes, and that of a disk %d other ones", len(increment), want.Len())
	}
}

// checkNothingTwice fails for a row or a record that Pebble would need two deletions for.
func checkNothingTwice(t *testing.T, stream []byte) {
	t.Helper()
	seen := map[string]bool{}
	once := func(key []byte) {
		if seen[string(key)] {
			t.Fatalf("the snapshot has %x twice", key)
		}
		seen[string(key)] = true
	}
	in := snapshotReader{r: bytes.NewReader(stream), checksum: xxhash.New()}
	check(t, in.eachRow(nil, func(key, value []byte) error {
		once(key)
		if key[0] != 'c' {
			return nil
		}
		first, err := rowRevision(key)
		r := readChunk(first, value)
		for _, more := r.next(); more; _, more = r.next() {
			once(appendRowKey(nil, 'r', r.rev))
		}
		return errors.Join(err, r.err())
	}))
}

func (ms *memorySim) newFS(isInMemory bool) vfs.FS {
	if isInMemory {
		fs := newTestMemoryFS(1 << 30)
		fs.runBytes = 20 << 10
		return fs
	}
	return vfs.NewMem()
}

// replace checks the open snapshots, and replaces the store by the last one, as a member does that
// has lagged. The requests since then are applied again, and must give the same chain hashes.
func (ms *memorySim) replace(isInMemory bool) {
	if len(ms.open) == 0 {
		ms.openSnapshot()
	}
	for len(ms.open) > 1 {
		stream, main := ms.write(true)
		ms.checkStream(bytes.NewReader(stream), ms.newFS(ms.rnd.IntN(2) == 0), main)
	}
	stream, _ := ms.write(false)
	check(ms.t, ms.s.Close())
	ms.o.FS = ms.newFS(isInMemory)
	check(ms.t, Restore(ms.o, bytes.NewReader(stream), nil))
	var err error
	ms.s, err = Open(ms.o)
	check(ms.t, err)
	ms.checkRows()
	ms.catchUp()
}

// compareWithOtherMode compares the readers of history with those of a copy in the other mode.
func (ms *memorySim) compareWithOtherMode() {
	sn, err := ms.s.Snapshot()
	check(ms.t, err)
	defer sn.Close()
	var stream bytes.Buffer
	check(ms.t, sn.WriteTo(&stream, nil))
	o := Options{Dir: "copy", FS: ms.newFS(!ms.s.IsInMemory())}
	check(ms.t, Restore(o, &stream, nil))
	other, err := Open(o)
	check(ms.t, err)
	defer other.Close()
	got, want := describeHistory(ms.t, other), describeHistory(ms.t, ms.s)
	for i := range max(len(got), len(want)) {
		if i >= len(got) || i >= len(want) || got[i] != want[i] {
			ms.t.Fatalf("the copy has\n%.300q\nwant\n%.300q", got[i:min(i+1, len(got))], want[i:min(i+1, len(want))])
		}
	}
}

func describeHistory(t *testing.T, s *Store) (lines []string) {
	note := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	first := s.Compacted()
	for main := max(first, 1); main <= s.Revision(); main++ {
		last, lastErr := s.LastOf(main)
		changed, changedErr := s.ChangedUpTo(main)
		keys, isRebound, keysErr := s.KeysChangedAt(main, 0)
		check(t, errors.Join(lastErr, changedErr, keysErr))
		slices.SortFunc(keys, bytes.Compare)
		note("%d ends at %d, %d, with %.20q %t", main, last, changed, slices.CompactFunc(keys, bytes.Equal), isRebound)
	}
	feed := ChangeReader{Store: s, WithOldValues: true}
	_, err := feed.Read(EndOf(first), math.MaxInt, math.MaxInt, func(l *FeedChange) error {
		note("%v: %x %x from %x", l.Rev, xxhash.Sum64(l.Value), xxhash.Sum64(l.Element.Value), xxhash.Sum64(l.OldValue))
		if l.Kind > ChangeDelete || !l.ExistedBefore {
			return nil
		}
		was, err := s.VersionAt(l.Superseded(), l.Rev)
		value, loadErr := s.View().Load(was)
		note("before it %v %d %+v %x", was.ModRev, was.Version, was.KeyAttrs, xxhash.Sum64(value))
		return errors.Join(err, loadErr)
	})
	check(t, err)
	v := s.View()
	for _, db := range v.Databases() {
		v.Ascend(db.Keyspace, nil, func(it Item) bool {
			if it.Type.HasElements() {
				v.ElementHistory(it, EndOf(first), s.Revision(), func(e *ElementEvent) bool {
					note("%.20q %d-%d %d %q %x", it.Key, e.RevMain, e.RevSub, e.ChangeNumber, e.Name, xxhash.Sum64(e.Value))
					return true
				})
			}
			return true
		})
	}
	s.Leases(func(id uint64, row []byte) bool {
		note("lease %d %x", id, row)
		return true
	})
	return lines
}

// checkRetainedValues counts the references to large values again, and what they take.
func checkRetainedValues(t *testing.T, s *Store) {
	t.Helper()
	history := &s.inMemory.values
	referrers := map[Revision]int32{}
	var want valueHistory
	for i := range history.loggedRows.len {
		referrers[history.loggedRows.at(i)]++
	}
	for i := range s.oldVersions.len {
		p := s.oldVersion(s.oldVersions.at(i))
		if p.flags&oldAbsent != 0 {
			continue
		}
		record, slot := s.oldRecord(p)
		if slot != 0 {
			want.historySlotBytes.Add(int64(slab.Size(len(record))))
		}
		if hasLargeValue(record) {
			referrers[decodeOwn(p.from(), record).valueRowRev]++
		}
	}
	slotsOfKeys := map[slab.SlotRef]slotValue{}
	for ref := s.NextKey(0); ref != 0; ref = s.NextKey(ref) {
		if c := s.cell(uint32(ref)); c.large() {
			slotsOfKeys[c.slot()] = s.slotValueOf(c)
		}
	}
	for row, v := range history.byRow {
		ofKey, hasKey := slotsOfKeys[v.slot]
		if v.referrers[byHistory] != referrers[row] || v.ownsSlot == hasKey || hasKey && ofKey != v.slotValue {
			t.Fatalf("the value %+v has %d references, and the key's value is %+v", v, referrers[row], ofKey)
		}
		delete(referrers, row)
		want.count(v, 1)
	}
	sums := func(h *valueHistory) [3]int64 {
		return [...]int64{h.heapBytes.Load(), h.historySlotBytes.Load(), h.snapshotHeapBytes.Load()}
	}
	if len(referrers) > 0 || sums(history) != sums(&want) {
		t.Fatalf("the values %v are missing, and the others count as %v, want %v", referrers, sums(history), sums(&want))
	}
}

var memorySeeds = flag.Uint64("memory-seeds", 12, "how many seeds TestStoreInMemoryAgainstModel runs")

func TestStoreInMemoryAgainstModel(t *testing.T) {
	for seed := range *memorySeeds {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			m := &memorySim{changeSim: &changeSim{sim: newSim(t, seed), bound: map[uint32]KeyspaceID{}, seen: map[KeyspaceID]bool{}}}
			m.onlyHashes = seed%3 == 0 // they have HEXPIRE
			for _, isInMemory := range []bool{true, seed%2 == 0, true} {
				m.advance(30 + m.rnd.IntN(40))
				m.check()
				m.checkRows()
				m.compareWithOtherMode()
				m.replace(isInMemory)
				m.check()
				m.checkAllRevisions()
			}
			m.advance(30)
			for _, sn := range m.open { // unwritten
				sn.Close()
			}
			m.checkRows()
			m.checkNothingLeaks()
		})
	}
}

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
