package mvcc

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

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

// replace checks the open snapshots, and replaces the store by the last one, as a lagging
// member does. Applying the later requests again must give the same chain hashes.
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
