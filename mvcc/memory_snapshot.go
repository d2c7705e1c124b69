package mvcc

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
)

var (
	errSnapshotRevoked = fmt.Errorf("%w: too much of the data was replaced meanwhile, and there is no memory to keep it", ErrCompacted)
	errSnapshotUsed    = errors.New("mvcc: this snapshot of a store in memory has only its increments left")
)

// valuePieceBytes is how much of a pinned value is copied at a time.
const valuePieceBytes = 64 << 10

// memorySnapshot is the snapshotRows of a store in memory. It has the same format as on disk:
//
//	up to the compacted revision   the base: what a view of that revision sees. See memory_base.go
//	at that revision               also the tombstones and bindings of the log
//	after it                       the whole log
type memorySnapshot struct {
	logReader
	store       *Store
	state       storeStateRow
	unversioned unversionedRows
	pages       recordLog // those that the store had

	mu          sync.Mutex // locked after the store's lock
	hasEnded    bool       // it is closed or revoked, and keeps nothing
	base        baseWalk
	loggedRows  []Revision // the values that its log needs and the store's does not; each has a reference
	pinnedBytes int64      // of the pages that the store has freed, and of base
}

func (s *Store) snapshotInMemory() *memorySnapshot {
	m := s.inMemory
	m.mu.Lock()
	defer m.mu.Unlock()
	sn := &memorySnapshot{store: s, state: m.state, unversioned: m.rows.clone()}
	m.log.copyTo(&sn.pages)
	sn.logReader = logReader{&sn.pages, &m.values, func(Revision) bool { return sn.isOver() }}
	m.openSnapshotCount.Add(1)
	m.snapshots.Store(new(append(slices.Clone(*m.snapshots.Load()), sn)))
	return sn
}

func (sn *memorySnapshot) isOver() bool {
	sn.mu.Lock()
	defer sn.mu.Unlock()
	return sn.hasEnded
}

func (sn *memorySnapshot) Close() error {
	sn.end()
	sn.store.inMemory.openSnapshotCount.Add(-1)
	return nil
}

// end lets go of everything. It needs no lock, and may be repeated.
func (sn *memorySnapshot) end() {
	m := sn.store.inMemory
	m.mu.Lock()
	others := slices.DeleteFunc(slices.Clone(*m.snapshots.Load()), func(other *memorySnapshot) bool { return other == sn })
	m.snapshots.Store(&others)
	m.mu.Unlock()

	sn.mu.Lock()
	sn.hasEnded = true
	sn.pages.drop()
	for _, row := range sn.loggedRows {
		sn.values.releaseForSnapshot(row)
	}
	sn.loggedRows = nil
	sn.mu.Unlock()
	sn.dropBase()
}

// retainIfLogged keeps a value if the snapshot's log has a change that wrote or superseded it.
func (sn *memorySnapshot) retainIfLogged(row, change Revision) {
	if change.Main <= sn.state.compactedRev || change.Main > sn.state.revision {
		return
	}
	sn.mu.Lock()
	defer sn.mu.Unlock()
	if !sn.hasEnded {
		sn.values.retainAgain(row)
		sn.loggedRows = append(sn.loggedRows, row)
	}
}

// countFreedPage charges a page of the store's log to the newest snapshot that keeps it.
func (m *memoryStore) countFreedPage(page *logPage) {
	for _, sn := range slices.Backward(*m.snapshots.Load()) {
		if page.firstRev.Main <= sn.state.revision && page.lastRev.Main >= sn.state.compactedRev {
			sn.mu.Lock()
			sn.pinnedBytes += int64(cap(page.records))
			sn.mu.Unlock()
			return
		}
	}
}

// revokeCostlySnapshot ends the oldest snapshot if all together keep too much of what the store has
// freed. It keeps more than the others. It needs Lock.
func (s *Store) revokeCostlySnapshot() {
	m := s.inMemory
	snapshots := *m.snapshots.Load()
	if len(snapshots) == 0 {
		return
	}
	s.sweep()
	pinned := m.values.snapshotHeapBytes.Load()
	if !s.elementTrees.HasGarbage() { // or the trees of a snapshot that has ended would count
		pinned += s.readersBytes()
	}
	for _, sn := range snapshots {
		sn.mu.Lock()
		pinned += sn.pinnedBytes
		sn.mu.Unlock()
	}
	if pinned > m.snapshotBytesMax() {
		snapshots[0].end()
		s.sweep()
	}
}

// dropBase lets go of what only writeAll needs.
func (sn *memorySnapshot) dropBase() {
	sn.mu.Lock()
	defer sn.mu.Unlock()
	sn.releaseParts(sn.base.parts)
	for _, part := range sn.base.parts {
		sn.pinnedBytes -= part.pinnedBytes
	}
	for _, c := range sn.base.collections {
		if c != nil {
			sn.pinnedBytes -= c.bytes
			c.release(sn.store)
		}
	}
	sn.base = baseWalk{isDropped: true}
}

func (sn *memorySnapshot) hasBase() bool {
	sn.mu.Lock()
	defer sn.mu.Unlock()
	return !sn.base.isDropped
}

func (sn *memorySnapshot) readMeta(name string) ([]byte, error) {
	return slices.Clone(sn.unversioned.get("m" + name)), nil
}

func (sn *memorySnapshot) eachUnversioned(fn func(key, value []byte) error) error {
	return sn.unversioned.eachRow("l", "n", fn)
}

func (sn *memorySnapshot) load(it Item) ([]byte, error) { return sn.store.load(it) }

func (sn *memorySnapshot) writeAll(out *bufio.Writer, stop <-chan struct{}, cut *snapshotCut) error {
	err := sn.writeRows(out, stop, cut)
	if errors.Is(err, ErrCompacted) && sn.isOver() {
		return errSnapshotRevoked
	}
	return err
}

func (sn *memorySnapshot) writeRows(out *bufio.Writer, stop <-chan struct{}, cut *snapshotCut) error {
	first, last := sn.state.compactedRev, sn.state.revision
	if cut != nil {
		last = cut.mainRev
	}
	err := sn.eachUnversioned(func(key, value []byte) error {
		if value, wanted := cut.filter(key, value); wanted {
			return writeRow(out, key, value)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := sn.writeBase(out, stop); err != nil {
		return err
	}
	chunks := newChunkWriter(out)
	err = sn.eachRecord(first, first, func(rev Revision, record []byte) error {
		if record[1] == kindTombstone || record[1] == kindBind {
			return chunks.add(rev, record)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := chunks.flush(); err != nil {
		return err
	}
	if err := writeRecords(sn, out, first, last); err != nil {
		return err
	}
	return sn.writeValues(out, first, last)
}

func (sn *memorySnapshot) writeValues(out *bufio.Writer, from, to uint64) error {
	return sn.eachRecord(from+1, to, func(rev Revision, record []byte) error {
		if record[1] != kindPut || record[2]&flagRow == 0 {
			return nil
		}
		r := decodeOwn(rev, record)
		return sn.writeValue(out, r.valueVersion(rev))
	})
}

// writeValue writes the rows from which a version of a large value is read.
func (sn *memorySnapshot) writeValue(out *bufio.Writer, version valueVersion) error {
	now, later, err := sn.values.pin(version)
	if err != nil {
		return err
	}
	defer now.Release()
	if len(later) > 0 || version.patchCost != 0 {
		value, _, err := sn.values.load(version)
		if err != nil {
			return err
		}
		return writePatchedValue(out, version.row, value, int(version.patchCost))
	}
	head := appendBytes(out.AvailableBuffer(), appendRowKey(make([]byte, 0, rowKeyLen), 'v', version.row))
	_, err = out.Write(binary.AppendUvarint(head, uint64(version.length)))
	for at := 0; at < version.length && err == nil; at += valuePieceBytes {
		size := min(valuePieceBytes, version.length-at)
		piece := slices.Grow(out.AvailableBuffer(), size)[:size]
		now.Read(piece, at)
		_, err = out.Write(piece)
	}
	return err
}

// writePatchedValue writes a value as a v row and patches of exactly a cost. The real patches are
// gone, but their cost is part of the record, and decides when the value is written again.
//
// The new patches take the bytes from the end of the value, and skip runs of zeros that are longer
// than a patch costs. So each byte is written once, and the gaps of a bitmap not at all.
func writePatchedValue(out *bufio.Writer, row Revision, value []byte, cost int) error {
	const rowMin = inlineMax + 1
	end := trimZeros(value, rowMin)
	if cost == 0 {
		end = len(value) // nothing else would give it its length
	}
	for number := uint32(0); cost > 0; number++ {
		start := runStart(value[:end], rowMin)
		if rest := cost - (end - start) - patchCost; rest < patchCost { // no further patch fits
			start = end - (cost - patchCost)
		}
		head := binary.AppendUvarint(nil, uint64(start))
		key := appendPatchKey(nil, row, Revision{Sub: number})
		out.Write(binary.AppendUvarint(appendBytes(nil, key), uint64(len(head)+end-start)))
		out.Write(head)
		if _, err := out.Write(value[start:end]); err != nil {
			return err
		}
		cost -= end - start + patchCost
		end = trimZeros(value[:max(start, rowMin)], rowMin)
	}
	return writeRow(out, appendRowKey(nil, 'v', row), value[:end])
}

// trimZeros returns the length of b without its last zeros, but at least lengthMin.
func trimZeros(b []byte, lengthMin int) int {
	end := len(b)
	for end-sparsePage >= lengthMin && isZero(b[end-sparsePage:end]) {
		end -= sparsePage
	}
	for end > lengthMin && b[end-1] == 0 {
		end--
	}
	return end
}

// runStart returns where the last part of b begins in which no more than patchCost zeros follow
// each other, but at least startMin.
func runStart(b []byte, startMin int) int {
	start := len(b)
	for at := start - 1; at >= startMin && start-at <= patchCost+1; at-- {
		if b[at] != 0 {
			start = at
		}
	}
	return start
}
