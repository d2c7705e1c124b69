package mvcc

import (
	"math/bits"
	"slices"
)

// A store must open in the memory that it ran in. A third of the records on disk may be dead (see
// chunks.go), so replay compacts as it goes. It writes nothing: records in chunks are only marked,
// and the first batch deletes the other rows, together with anything that hides them.

const (
	replayGarbageStep = 256 // records between two compactions, so that their garbage is still in the CPU's cache

	// undeletedRecordsMax limits the records that replay leaves to the first batch. They had not
	// been freed before the restart either, so the memory for the rest of them is there.
	undeletedRecordsMax = 64 << 10

	replayOffloadSteps = 4 * blockRows // keys that may be visited to make space for one block
)

// freeReplayedGarbage frees what the records so far have superseded below the compacted revision.
func (s *Store) freeReplayedGarbage(p *recordReplayer) {
	b := &s.batch
	for done := replayGarbageStep; done == replayGarbageStep && p.undeletedRecords < undeletedRecordsMax; {
		earlier := len(b.rowsToDelete)
		done = b.freeGarbage(replayGarbageStep)
		remaining := b.rowsToDelete[:earlier]
		for rows := range slices.Chunk(b.rowsToDelete[earlier:], searchMax) {
			positions := s.chunks.search(rows)
			for i, row := range rows {
				if row.rowKind != 'r' {
					remaining = append(remaining, row)
				} else if !s.chunks.freeWithoutDeletion(row.rev, positions[i]) {
					remaining = append(remaining, row)
					p.undeletedRecords++
				}
			}
		}
		b.rowsToDelete = remaining
	}
}

// freeWithoutDeletion is free, unless a row would have to be deleted at once. It reports whether it
// has marked the record.
func (d *chunkDirectory) freeWithoutDeletion(rev Revision, pos int) bool {
	c, _ := d.containing(rev, pos)
	if c == nil || c.flags&chunkShadows == 0 && bits.OnesCount64(c.freedRecordBits) == int(c.recordCount)-1 {
		return false
	}
	d.free(rev, pos)
	return true
}

// makeSpaceForValues offloads earlier values while the data exceeds Options.StartupLoadBytesMax. It
// reports whether the next values may be loaded.
func (s *Store) makeSpaceForValues() bool {
	if s.o.StartupLoadBytesMax <= 0 {
		return true
	}
	data := s.DataMemory()
	excess := data.UsedBytes - s.o.StartupLoadBytesMax
	if s.treesPending && data.OffloadableBytes > 0 { // the values of a BulkLoader are not on disk yet
		excess -= s.Offload(excess, replayOffloadSteps)
	}
	return excess <= 0
}
