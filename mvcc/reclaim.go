package mvcc

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// A compaction removes its input only when all of its output is written. To need little space,
// Reclaim merges one range of keys at a time. But Pebble extends a range to whole tables, and one
// small table of deletions may span all keys. So the tables are first split at the end of the
// range, by excising a key that cannot exist. That writes no table.
//
//	deletions  [1 ........................ 90]     [1 ...... 40] [41 ...... 90]
//	values     [1 20] [21 40] [41 60] [61 90]      [1 20][21 40] [41 60][61 90]

// A step aims at 1/reclaimStepDivisor of the free space. The rest is for the tables that it has to
// take whole, for files that are not deleted yet, and for the Raft log.
const reclaimStepDivisor = 4

// Reclaim frees the disk space of deleted and compacted data. It flushes, and merges tables until
// none contains deleted rows. On its own Pebble does that only after many more writes, and decides
// by the number of deletions rather than by the space that they free. Reclaim may read and write
// the whole store, in steps that fit into what freeBytes returns, and stops at one that does not.
// It may run concurrently with everything except Close, and gives up when ctx is done.
func (s *Store) Reclaim(ctx context.Context, freeBytes func() uint64) error {
	if s.IsInMemory() {
		return nil
	}
	return cmp.Or(s.reclaimLogFiles(ctx, freeBytes), s.reclaimTables(ctx, freeBytes))
}

func (s *Store) reclaimTables(ctx context.Context, freeBytes func() uint64) error {
	flushed, err := s.db.AsyncFlush()
	if err != nil {
		return err
	}
	select {
	case <-flushed:
	case <-ctx.Done():
		return ctx.Err()
	}
	for start := []byte{0}; ; {
		tables, err := s.tablesFrom(start)
		if err != nil {
			return err
		}
		free := freeBytes()
		last, size := nextStep(tables, free/reclaimStepDivisor)
		if size > free-free/reclaimStepDivisor {
			return nil
		}
		if last == nil {
			return s.db.Compact(ctx, start, []byte{0xff}, true)
		}
		gap := pebble.KeyRange{Start: slices.Concat(last, []byte{0}), End: slices.Concat(last, []byte{1})}
		if slices.ContainsFunc(tables, func(t diskTable) bool { return t.continuesAfter(last) }) {
			if err := s.db.Excise(ctx, gap); err != nil {
				return err
			}
		}
		if err := s.db.Compact(ctx, start, gap.Start, true); err != nil {
			return err
		}
		start = gap.End
	}
}

// diskTable describes one of Pebble's tables.
type diskTable struct {
	firstKey, lastKey []byte
	level             int
	sizeBytes         uint64 // without values in blob files, which a merge does not copy
	refersToBlobs     bool
}

func (t diskTable) continuesAfter(key []byte) bool {
	return bytes.Compare(t.firstKey, key) <= 0 && bytes.Compare(key, t.lastKey) < 0
}

// tablesFrom returns the tables that end at start or later, ordered by their ends.
func (s *Store) tablesFrom(start []byte) (tables []diskTable, err error) {
	levels, err := pebbleOf(s.db).SSTables()
	for level, list := range levels {
		for _, t := range list {
			if bytes.Compare(t.Largest.UserKey, start) >= 0 {
				tables = append(tables, diskTable{t.Smallest.UserKey, t.Largest.UserKey, level, t.Size, len(t.GetBlobReferenceFiles()) > 0})
			}
		}
	}
	slices.SortFunc(tables, func(a, b diskTable) int { return bytes.Compare(a.lastKey, b.lastKey) })
	return tables, err
}

// nextStep returns the key at which the first tables of about stepBytes end, and their size. The
// key is nil if these are all tables.
func nextStep(tables []diskTable, stepBytes uint64) (last []byte, size uint64) {
	for _, t := range tables {
		if size += t.sizeBytes; size < stepBytes || !hasFixedLength(t.lastKey) {
			continue
		}
		// A split table takes its space until both parts are rewritten, which those at the bottom
		// may never be. And Pebble could only estimate the garbage in its blob files.
		if !slices.ContainsFunc(tables, func(o diskTable) bool {
			return o.continuesAfter(t.lastKey) && (o.refersToBlobs || o.level > t.level || o.level == t.level && o.sizeBytes > t.sizeBytes)
		}) {
			return t.lastKey, size
		}
	}
	return nil, size
}

// hasFixedLength reports whether no longer key can begin with this one.
func hasFixedLength(key []byte) bool {
	switch key[0] {
	case 'c', 'r', 'v':
		return len(key) == rowKeyLen
	case 'p':
		return len(key) == len(appendPatchKey(nil, Revision{}, Revision{}))
	}
	return false
}
