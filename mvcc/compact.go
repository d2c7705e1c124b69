package mvcc

import "github.com/redoubt-db/redoubt/mvcc/internal/slab"

// Compaction to n has the same meaning as in etcd: views below n are refused, and whatever only
// they could see is removed. Versions superseded at or below n are removed first, then tombstones
// below n (with their key, unless it was recreated), then the keys of keyspaces dropped below n.
//
//	put@1.0 del@2.1 put@3.0 del@3.1   the generations {1.0, 2.1†} {3.0, 3.1†}
//	compact(2)                        {2.1†} {3.0, 3.1†}
//	compact(3)                        {3.1†}
//	compact(4)                        the key is removed
//
// A row is deleted only after every row that it hides, so that a restart at any moment rebuilds the
// same state. Hence the order: all versions up to n, then tombstones, then dropped keyspaces, then
// the rows that dropped them. Queues hold this garbage in order, so the cost of compaction is
// proportional to the amount of garbage.

// Compact sets the compacted revision; views below it are refused from now on. CompactStep frees
// what they could see. Compact takes no revision, and Rollback and Abort do not undo it.
func (tx *Tx) Compact(rev uint64) error {
	s := tx.s
	if rev <= s.compacted {
		return ErrCompacted
	}
	if rev > s.current {
		return ErrFuture
	}
	s.compacted = rev
	s.oldest.Store(rev)
	return nil
}

// CompactStep frees at most max items that the compacted revision has passed, with their rows and
// memory: superseded versions, tombstones, and keys of dropped keyspaces. It returns how many it
// freed; less than max means that none are left. It cannot be undone, so it must be a transaction's
// only work.
func (tx *Tx) CompactStep(max int) (done int) {
	if len(tx.undo) > 0 {
		panic("mvcc: compaction in a transaction that may be undone")
	}
	s, b := tx.s, tx.b
	for ahead := 0; done < max && s.dueOldVersion(); ahead-- {
		if ahead == 0 {
			ahead = s.prefetchOwners()
		}
		if n := b.emptyTrimmed(s.oldVersions.at(0), max-done); n > 0 {
			done += n
			continue
		}
		b.freeOldVersion(s.oldVersions.pop())
		done++
	}
	for ; done < max && len(s.stale) > 0; done++ {
		last := len(s.stale) - 1
		b.remove('r', s.stale[last])
		s.stale = s.stale[:last]
	}
	done += b.emptyCollections(max - done)
	if done == max {
		return done
	}
	for ; done < max && s.tombs.len > 0 && s.tombs.at(0).rev.Main < s.compacted; done++ {
		b.freeTombstone(s.tombs.pop())
	}
	for done < max && s.dueDrop() {
		done += b.emptySpace(max - done)
		done += b.emptyCollections(max - done)
	}
	for ; done < max && s.dueBind(); done++ {
		b.freeBinding(s.binds.pop())
	}
	for done < max && s.toOffload.len > 0 {
		done += s.offloadSpace(max - done)
	}
	return done
}

func (x *index) dueOldVersion() bool {
	return x.oldVersions.len > 0 && x.oldVersion(x.oldVersions.at(0)).toMain <= x.compacted
}

func (x *index) dueDrop() bool {
	return x.drops.len > 0 && x.drops.at(0).rev.Main < x.compacted
}

// dueBind reports whether the oldest superseded binding can be freed. One that dropped a keyspace
// stays until the keyspace is gone.
func (x *index) dueBind() bool {
	if x.binds.len == 0 || x.binds.at(0).to.Main > x.compacted {
		return false
	}
	return x.drops.len == 0 || x.drops.at(0).rev.Compare(x.binds.at(0).from) > 0
}

// freeOldVersion frees the oldest superseded version, and its rows.
func (b *Batch) freeOldVersion(ref uint32) {
	s := b.s
	p := s.oldVersion(ref)
	if p.flags&oldIsElement != 0 {
		b.freeOldElement(ref)
		return
	}
	if c := s.cell(p.owner); c.history == ref {
		c.history = 0
	}
	if p.flags&oldAbsent == 0 {
		b.remove('r', p.from())
	}
	switch p.flags & (oldOwnsRow | oldIsCollection) {
	case oldOwnsRow:
		b.remove('v', p.row())
		if p.flags&oldPatched != 0 {
			b.remove('p', p.row())
		}
	case oldOwnsRow | oldIsCollection:
		e := s.deletedColls.pop()
		s.deletedElementsFreed, s.deletedBytesFreed = e.elements, e.bytes
		s.markUnreachable(p.handle())
	}
	s.index.freeOldVersion(ref)
}

func (x *index) freeOldVersion(ref uint32) {
	p := x.oldVersion(ref)
	x.historyDiskBytes -= unpackSize(p.size)
	x.heap.historySlab.Free(slab.Ref(ref))
}

func (b *Batch) freeTombstone(t tombstone) {
	s := b.s
	b.remove('r', t.rev)
	if c := s.cell(t.ref); c.mod() == t.rev {
		s.removeCell(s.spaces[Keyspace(c.keyspace)], t.ref, c)
	}
}

// emptySpace removes at most max keys of the oldest dropped keyspace, and the keyspace itself after
// its last key.
func (b *Batch) emptySpace(max int) (done int) {
	s := b.s
	sp := s.spaces[s.drops.at(0).ks]
	for ; done < max; done++ {
		ref := sp.tree.takeMin()
		if ref == 0 {
			break
		}
		c := s.cell(ref)
		b.remove('r', c.mod())
		if c.collection() {
			s.releaseDroppedBytes(sp, s.collectionBytes(c.handle()))
			s.markUnreachable(c.handle())
		} else {
			s.releaseDroppedBytes(sp, int64(c.valueBytes()+c.coldBytes()))
		}
		if c.large() && s.valueRow(c) != (Revision{}) {
			b.remove('v', s.valueRow(c))
			if s.patches(c) != 0 {
				b.remove('p', s.valueRow(c))
			}
		}
		s.freeCell(ref)
		sp.live--
		s.dropped--
	}
	// No view reaches the table any more. What is left to free are at most a few entries for each
	// of its parts.
	for done < max {
		if sp.table.drop() < 0 {
			if s.toOffload.len > 0 && s.toOffload.at(0) == sp.id {
				s.toOffload.pop()
				s.offloadFrom = nil
			}
			s.dropElements -= sp.elements
			s.releaseDroppedBytes(sp, sp.bytes)
			delete(s.spaces, sp.id)
			s.drops.pop()
			return done + 1
		}
		done++
	}
	return done
}

func (b *Batch) freeBinding(r oldBinding) {
	b.remove('r', r.from)
	s := b.s
	s.bound[r.database] = s.bound[r.database][1:]
}

// offloadSpace offloads the values of at most max keys of a dropped keyspace, which only historical
// views can reach. It also counts the elements of its collections, which are history now.
// (Maintaining that count for each keyspace would add work to every change of an element.)
func (s *Store) offloadSpace(max int) (done int) {
	sp := s.spaces[s.toOffload.at(0)]
	more := false
	sp.tree.ascend(s.offloadFrom, func(ref uint32) bool {
		c := s.cell(ref)
		if done == max {
			s.offloadFrom = append(s.offloadFrom[:0], s.key(c)...)
			more = true
			return false
		}
		if c.collection() {
			n := s.elementCount(s.collection(c.handle()))
			sp.elements += n
			s.dropElements += n
		} else if c.live() && c.valueLen > tinyMax {
			s.releaseDroppedBytes(sp, int64(c.valueBytes()+c.coldBytes()))
			if !c.cold() {
				s.offloadValue(c)
			}
			s.cold.total -= int64(c.coldBytes())
			c.flags |= cellDropped
		}
		done++
		return true
	})
	if !more {
		s.toOffload.pop()
		s.offloadFrom = s.offloadFrom[:0]
		done = min(done+1, max)
	}
	return done
}

// offloadValue drops a value from memory. The value must be on disk.
func (h *heap) offloadValue(c *cell) {
	n, row, patches := int(c.valueLen), h.valueRow(c), h.patches(c)
	h.freeValue(c)
	h.setCold(c, n, row)
	if c.large() {
		h.setPatches(c, patches)
	}
}

// Garbage returns how many items CompactStep could free now. It needs RLock.
func (s *Store) Garbage() int {
	n := s.oldVersions.before(func(ref uint32) bool { return s.oldVersion(ref).toMain > s.compacted })
	n += len(s.stale) + s.unreachable.len + s.unreachableElements + s.deletedElementsUpTo(s.compacted)
	n += s.tombs.before(func(t tombstone) bool { return t.rev.Main >= s.compacted })
	for i := 0; i < s.drops.len && s.drops.at(i).rev.Main < s.compacted; i++ {
		n += max(1, s.spaces[s.drops.at(i).ks].tree.t.Len())
	}
	if s.dueBind() {
		n += s.binds.before(func(r oldBinding) bool { return r.to.Main > s.compacted })
	}
	for i := range s.toOffload.len {
		n += max(1, s.spaces[s.toOffload.at(i)].tree.t.Len())
	}
	return n
}

// History reports how much history is retained. It needs RLock.
func (s *Store) History() HistoryStats {
	return HistoryStats{
		Versions: s.retainedAfter(s.compacted),
		Bytes: s.historyDiskBytes + int64(s.tombs.len)*recordOverhead + int64(s.dropped)*s.meanKeyBytes() +
			s.deletedBytes - s.deletedBytesFreed + int64(s.dropElements)*elementBytes,
		Oldest: s.compacted,
	}
}

// retainedAfter returns how many superseded versions, tombstones, dropped keys and elements of
// deleted collections would remain after Compact(rev).
func (s *Store) retainedAfter(rev uint64) int {
	n := s.oldVersions.len - s.oldVersions.before(func(ref uint32) bool { return s.oldVersion(ref).toMain > rev })
	n += s.tombs.len - s.tombs.before(func(t tombstone) bool { return t.rev.Main >= rev })
	n += s.dropped + s.dropElements + s.deletedElementsAfter(rev)
	for i := 0; i < s.drops.len && s.drops.at(i).rev.Main < rev; i++ {
		sp := s.spaces[s.drops.at(i).ks]
		n -= sp.live + sp.elements
	}
	return n
}

// meanKeyBytes estimates what a key takes on disk.
func (s *Store) meanKeyBytes() int64 {
	cells, values := s.cells.Stats(), s.values.Stats()
	if cells.Slots == 0 {
		return 0
	}
	return recordOverhead - int64(cellHead) + (cells.Used+values.Used+s.cold.total)/cells.Slots
}

// RevisionBefore returns the lowest revision whose compaction leaves at most keep superseded
// versions, tombstones and dropped keys. That is the compacted revision if the limit is already
// met, and the newest revision if no compaction is enough. It needs RLock.
func (s *Store) RevisionBefore(keep int) uint64 {
	low, high := s.compacted, s.current
	for low < high {
		if mid := low + (high-low)/2; s.retainedAfter(mid) <= keep {
			high = mid
		} else {
			low = mid + 1
		}
	}
	return low
}

// RevisionBeforeBytes is RevisionBefore for a limit on HistoryStats.Bytes. It assumes that all
// versions have the same size.
func (s *Store) RevisionBeforeBytes(limit int64) uint64 {
	h := s.History()
	if h.Bytes <= limit {
		return s.compacted
	}
	return s.RevisionBefore(int(float64(h.Versions) * float64(limit) / float64(h.Bytes)))
}
