package mvcc

import (
	"bufio"
	"cmp"
	"maps"
	"slices"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// The base of a snapshot in memory is what a view of its compacted revision sees. It is taken from
// the index in short steps under RLock: keys in the order of their hashes, and then collections in
// the order of their handles. Writes need not know of that, since they leave old versions.
//
// But compaction may pass that revision meanwhile. Before it frees something that the walk has not
// reached, it takes that itself, with the walk's own code. So each record is taken exactly once,
// which a receiver on disk needs, and a snapshot keeps only what it has yet to write.
//
// Stopping compaction would be simpler. But a key that is written all the time would then fill
// the memory during a slow backup.

const (
	baseItemsPerLock = 512 // keys, collections and elements
	basePartValues   = 64
	basePartBytes    = 256 << 10 // of rows; a larger buffer would be copied under the lock to grow
)

// baseWalk is the progress of a base. The methods that use it need memorySnapshot.mu, and the
// store's lock.
type baseWalk struct {
	isDropped   bool // nothing more is taken
	hasBindings bool
	keyspaces   []KeyspaceID          // those that the walk has yet to finish; nil before its first step
	nextHashes  map[KeyspaceID]uint64 // the keys with lower hashes are taken

	lastCollection uint32                     // the handles up to this one are taken
	collections    map[uint32]*baseCollection // later ones that are being taken; nil for those that are taken

	// valueRecords has the entries of keyIndex.valueRecords that compaction has removed.
	valueRecords map[Revision]Revision

	parts []basePart // taken, and not written yet
}

type basePart struct {
	rows        []byte            // as in the stream
	values      []valueVersion    // each has a reference
	collections []*baseCollection // those that are too large to encode under the lock
	pinnedBytes int64
}

// isFull bounds what a slow writer keeps even if its snapshot is revoked.
func (p *basePart) isFull() bool {
	return len(p.rows) >= basePartBytes || len(p.values) >= basePartValues || len(p.collections) > 0
}

// writeBase walks the index. It holds no lock while it writes.
func (sn *memorySnapshot) writeBase(out *bufio.Writer, stop <-chan struct{}) error {
	defer sn.dropBase()
	for isDone := false; !isDone; {
		if closed(stop) {
			return ErrStopped
		}
		part, isLast, err := sn.nextPart()
		if err != nil {
			return err
		}
		if err := sn.writePart(out, &part); err != nil {
			return err
		}
		isDone = isLast
	}
	return nil
}

// nextPart returns what compaction has taken, or else takes one more step.
func (sn *memorySnapshot) nextPart() (part basePart, isLast bool, err error) {
	sn.store.RLock()
	defer sn.store.RUnlock()
	sn.mu.Lock()
	defer sn.mu.Unlock()
	if sn.hasEnded {
		return basePart{}, false, errSnapshotRevoked
	}
	w := &sn.base
	if w.isDropped {
		return basePart{}, false, errSnapshotUsed
	}
	isWalked := len(w.parts) <= 1 && sn.step(baseItemsPerLock)
	if len(w.parts) > 0 {
		part = w.parts[0]
		w.parts[0] = basePart{}
		w.parts = w.parts[1:]
		sn.pinnedBytes -= part.pinnedBytes
	}
	return part, isWalked && len(w.parts) == 0, nil
}

// step continues the walk for about left items, and reports whether it has taken everything.
func (sn *memorySnapshot) step(left int) bool {
	s, w := sn.store, &sn.base
	sn.takeBindings()
	if w.keyspaces == nil {
		w.keyspaces = slices.AppendSeq([]KeyspaceID{}, maps.Keys(s.keyspacesByID))
		slices.Sort(w.keyspaces)
	}
	for left > 0 && len(w.keyspaces) > 0 {
		steps := sn.takeKeys(s.keyspacesByID[w.keyspaces[0]], left)
		if steps == 0 {
			w.keyspaces = w.keyspaces[1:]
		}
		left -= max(steps, 1)
	}
	for left > 0 && w.lastCollection != allCollections {
		handle := uint32(s.collectionArena.Next(slab.SlotRef(w.lastCollection)))
		if handle == 0 {
			w.lastCollection = allCollections
			break
		}
		steps := sn.takeCollection(handle, left)
		if w.collections[handle] == nil {
			delete(w.collections, handle)
			w.lastCollection = handle
		}
		left -= max(steps, 1)
	}
	return w.lastCollection == allCollections
}

func (sn *memorySnapshot) writePart(out *bufio.Writer, part *basePart) error {
	defer sn.releaseParts([]basePart{*part})
	if _, err := out.Write(part.rows); err != nil {
		return err
	}
	for _, version := range part.values {
		if err := sn.writeValue(out, version); err != nil {
			return err
		}
	}
	for _, c := range part.collections {
		if err := sn.writeLargeCollection(out, c); err != nil {
			return err
		}
	}
	return nil
}

// releaseParts needs no lock.
func (sn *memorySnapshot) releaseParts(parts []basePart) {
	for _, part := range parts {
		for _, version := range part.values {
			sn.values.releaseForSnapshot(version.row)
		}
		for _, c := range part.collections {
			c.release(sn.store)
		}
	}
}

// openPart returns the part to which something of that size is added.
func (sn *memorySnapshot) openPart(bytes int64) *basePart {
	w := &sn.base
	if len(w.parts) == 0 || w.parts[len(w.parts)-1].isFull() {
		w.parts = append(w.parts, basePart{})
	}
	part := &w.parts[len(w.parts)-1]
	part.pinnedBytes += bytes
	sn.pinnedBytes += bytes
	return part
}

// addRow has the signature of chunkWriter.writeRow, and never fails.
func (sn *memorySnapshot) addRow(key, value []byte) error {
	part := sn.openPart(int64(len(key) + len(value)))
	part.rows = appendBytes(appendBytes(ensureCapacity(part.rows, len(key)+len(value)+rowSlack), key), value)
	return nil
}

// takeBindings takes the bindings that are older than the log.
func (sn *memorySnapshot) takeBindings() {
	if sn.base.hasBindings {
		return
	}
	sn.base.hasBindings = true
	s, main := sn.store, sn.state.compactedRev
	chunks := chunkWriter{writeRow: sn.addRow, isSparse: true}
	for _, db := range s.databaseNumbers {
		binding := View{s, main}.Bindings(db, main)[0]
		if binding.SinceRev.IsZero() || binding.SinceRev.Main == main {
			continue
		}
		_ = chunks.add(binding.SinceRev, appendBind(nil, db, binding.Keyspace, 0)) // addRow never fails
	}
	_ = chunks.flush()
}

// takeKeys visits about limit further keys of a keyspace, which may be nil. It returns the steps
// that this took, or 0 if all were taken before.
func (sn *memorySnapshot) takeKeys(sp *keyspaceIndex, limit int) (steps int) {
	s, w, main := sn.store, &sn.base, sn.state.compactedRev
	if sp == nil || w.nextHashes[sp.id] == hashEnd {
		return 0
	}
	if !sp.droppedAtRev.IsZero() && sp.droppedAtRev.Main <= main {
		return 0
	}
	var record []byte
	var lastHash uint64
	nextHash := uint64(hashEnd)
	walk := func(yield func(hash uint64, ref uint32) bool) { sp.ascendHashesAt(main, w.nextHashes[sp.id], yield) }
	s.prefetching(walk, func(hash uint64, ref uint32) bool {
		if steps >= limit && hash != lastHash { // names with the same hash stay together
			nextHash = hash
			return false
		}
		steps++
		lastHash = hash
		c := s.cell(ref)
		if c.modRevMain > main {
			if p := s.unfreedVersionAt(c, main); p != nil {
				sn.takeOldVersion(p)
			}
		} else if c.live() {
			if c.large() {
				sn.values.retain(s.slotValueOf(c), bySnapshot)
			}
			record = s.appendPut(record[:0], c)
			sn.addKey(c.mod(), record)
		}
		return true
	})
	if w.nextHashes == nil {
		w.nextHashes = map[KeyspaceID]uint64{}
	}
	w.nextHashes[sp.id] = nextHash
	return max(steps, 1)
}

// unfreedVersionAt is View.visibleOldVersion for a revision that compaction may have passed. It
// returns nil if the version has been freed.
func (ki *keyIndex) unfreedVersionAt(c *keyCell, main uint64) *oldVersion {
	if c.newestOldVersion == 0 {
		return nil
	}
	oldestEnd := ki.oldVersion(ki.oldVersions.at(0)).to()
	p := ki.oldVersion(c.newestOldVersion)
	for p.fromRevMain > main {
		switch {
		case p.olderVersion == 0 || p.from().Compare(oldestEnd) < 0:
			return nil
		case p.skipLink != 0 && p.skipToRevMain > max(main, oldestEnd.Main):
			p = ki.oldVersion(p.skipLink)
		default:
			p = ki.oldVersion(p.olderVersion)
		}
	}
	if p.flags&oldAbsent != 0 {
		return nil
	}
	return p
}

func (sn *memorySnapshot) takeOldVersion(p *oldVersion) {
	record, _ := sn.store.oldRecord(p)
	if hasLargeValue(record) {
		sn.values.retainAgain(decodeOwn(p.from(), record).valueRowRev)
	}
	sn.addKey(p.from(), record)
}

// addKey adds the record of a key. The caller has retained its large value.
func (sn *memorySnapshot) addKey(rev Revision, record []byte) {
	var key [rowKeyLen]byte
	_ = sn.addRow(appendRowKey(key[:0], 'r', rev), record) // it never fails
	if hasLargeValue(record) {
		r := decodeOwn(rev, record)
		part := sn.openPart(0)
		part.values = append(part.values, r.valueVersion(rev))
	}
}

// takeForSnapshots calls take for each open snapshot of a store in memory, until one has work to
// do. It returns the steps of that work. Compaction frees nothing until that is 0.
func (s *Store) takeForSnapshots(take func(sn *memorySnapshot) (steps int)) int {
	if s.inMemory == nil {
		return 0
	}
	for _, sn := range *s.inMemory.snapshots.Load() {
		steps := 0
		sn.mu.Lock()
		if !sn.base.isDropped {
			steps = take(sn)
		}
		sn.mu.Unlock()
		if steps > 0 {
			return steps
		}
	}
	return 0
}

// beforeFreeingVersion returns the steps, about limit at most, that snapshots have taken for the
// oldest old version. If that is 0, the caller has to free the version of a key at once.
func (s *Store) beforeFreeingVersion(ref uint32, limit int) int {
	p := s.oldVersion(ref)
	return s.takeForSnapshots(func(sn *memorySnapshot) int {
		main := sn.state.compactedRev
		switch {
		case p.toRevMain <= main:
		case p.flags&oldIsElement != 0:
			return sn.takeOldElement(ref, limit)
		case p.flags&oldAbsent == 0 && p.fromRevMain <= main:
			record, _ := s.oldRecord(p)
			r := decodeOwn(p.from(), record)
			if s.keyHasher.name(r.key) >= sn.base.nextHashes[r.keyspace] {
				sn.takeOldVersion(p)
			}
		}
		return 0
	})
}

// beforeEmptyingCollection is beforeFreeingVersion for a collection that no view reaches.
func (s *Store) beforeEmptyingCollection(handle uint32, limit int) int {
	return s.takeForSnapshots(func(sn *memorySnapshot) int {
		if s.freeableRev() == sn.state.compactedRev { // no view of the base reaches it either
			return 0
		}
		return sn.takeCollection(handle, limit)
	})
}

// beforeEmptyingKeyspace is beforeFreeingVersion for a dropped keyspace.
func (s *Store) beforeEmptyingKeyspace(sp *keyspaceIndex, limit int) int {
	return s.takeForSnapshots(func(sn *memorySnapshot) int { return sn.takeKeys(sp, limit) })
}

func (s *Store) beforeFreeingBinding() {
	s.takeForSnapshots(func(sn *memorySnapshot) int {
		sn.takeBindings()
		return 0
	})
}

func (s *Store) beforeFreeingValueRecord(owner, valueRev Revision) {
	s.takeForSnapshots(func(sn *memorySnapshot) int {
		w := &sn.base
		if owner.Main > sn.state.compactedRev {
			return 0
		}
		if w.valueRecords == nil {
			w.valueRecords = map[Revision]Revision{}
		}
		w.valueRecords[owner] = valueRev
		return 0
	})
}

// valueRecordOf is keyIndex.valueRecordOf for an element of the base.
func (sn *memorySnapshot) valueRecordOf(e *Element) Revision {
	return cmp.Or(sn.base.valueRecords[Revision{e.RevMain, e.RevSub}], sn.store.valueRecordOf(e))
}
