package mvcc

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// This file manages where records are stored on disk, and how they are removed.
//
// One row per record would cost Pebble an insert, a deletion, and the flush and compaction of both,
// which is more than all the rest of a SET. So the records of a batch are grouped into chunks,
// except for one or two left over, which get their own r rows.
//
// Compaction marks a freed record as dead in memory, and the record stays on disk. When all records
// of a chunk are dead, one deletion removes the chunk. When too many dead records remain, the
// oldest chunks are cleaned: their live records are rewritten as r rows, which happens at most once
// per record, and the chunk is deleted. Records in r rows are deleted one by one.
//
//	r 1-0, c 7-0: 7-0† 8-0 9-0†, c 10-0: 10-0† 11-0† 12-0†, r 13-0     the second chunk is deleted at once,
//	r 1-0, r 8-0, r 13-0                                               and this is left when the first is cleaned
//
// The marks are not stored on disk. Startup reads dead records like live ones, sees that they were
// superseded below the compacted revision, and frees them again. This works as long as the record
// that hides a dead version is still on disk. A version is deleted only when something else hides
// it in turn, so versions are safe. But a tombstone is freed once all versions that it hides are
// freed, although they may still be on disk. Therefore a chunk with such a record (chunkShadows) is
// deleted only when it is the oldest: everything older is then in r rows, which contain no dead
// records. For the same reason such a record is not written to an r row while an older chunk
// exists.
type chunkDirectory struct {
	list              queue[recordChunk] // ordered by revision
	recordCount       int                // number of records in the chunks on disk
	deadRecordCount   int                // dead records that are still on disk
	deletedChunkCount int                // chunks in list that are no longer on disk
}

const (
	deadRecordsMinDefault = 64 << 10 // this many dead records may always stay on disk
	deadPercentMax        = 33       // of all records, beyond that
	// In a full cache every other record is a tombstone, and a live record is soon evicted, so that
	// rewriting it is wasted. A larger share would make startup read too many dead records.
	mostlyValuesDeadPercentMax = 66
	smallChunksMaxDefault      = 64 << 10 // this many chunks may be small
	// beyond that, the mean number of records in a chunk is at least this; a chunk takes 32 bytes
	// of memory
	chunkRecordsMeanMin    = 2
	chunkRecordsMinDefault = 3  // fewer records get their own rows, which use no memory, unless one of them shadows others
	recordsPerClean        = 64 // a batch cleans one chunk, plus one for this many records written and freed
	chunksPerSeek          = 16 // are cleaned together, unless that is more than one in this many
	deletedChunksMin       = 1024
)

func (d *chunkDirectory) push(c recordChunk) {
	d.list.push(c)
	d.recordCount += int(c.recordCount)
}

// searchMax is how many records are searched for at once. The searches are interleaved, so that
// their cache misses overlap.
const searchMax = 16

// search returns for each row the index in list of the last chunk that does not begin above it, or
// 0. It does not branch on the data, since the CPU would mispredict half of those branches.
func (d *chunkDirectory) search(rows []deletedRow) (positions [searchMax]int) {
	for n := d.list.len; n > 1; n -= n >> 1 {
		for i := range rows {
			positions[i] += n >> 1 & (d.list.ref(positions[i]+n>>1).above(rows[i].rev) - 1)
		}
	}
	return positions
}

// containing returns the chunk at an index that search found, and the record's index in that chunk.
// It returns nil if the record is in no chunk.
func (d *chunkDirectory) containing(rev Revision, pos int) (*recordChunk, int) {
	if d.list.len == 0 || d.list.ref(pos).above(rev) == 1 {
		return nil, 0
	}
	c := d.list.ref(pos)
	i := c.indexOf(rev)
	if i < 0 {
		return nil, 0
	}
	return c, i
}

// free marks a record as dead and returns its chunk, or nil if the record has its own row. pos is
// the result of search.
func (d *chunkDirectory) free(rev Revision, pos int) *recordChunk {
	c, i := d.containing(rev, pos)
	if c == nil {
		return nil
	}
	if bit := uint64(1) << i; c.freedRecordBits&bit != 0 {
		panic(fmt.Sprintf("mvcc: record %v is freed twice", rev))
	} else {
		c.freedRecordBits |= bit
	}
	d.deadRecordCount++
	return c
}

// markDeleted removes a chunk that is being deleted from the counts.
func (d *chunkDirectory) markDeleted(c *recordChunk) {
	d.deadRecordCount -= bits.OnesCount64(c.freedRecordBits)
	d.recordCount -= int(c.recordCount)
	c.flags |= chunkDeleted
	d.deletedChunkCount++
}

// trim drops deleted chunks from the front of the list, and from the whole list if there are too
// many.
func (d *chunkDirectory) trim() {
	for d.list.len > 0 && d.list.ref(0).flags&chunkDeleted != 0 {
		d.list.pop()
		d.deletedChunkCount--
	}
	if d.deletedChunkCount < deletedChunksMin || d.deletedChunkCount < d.list.len/2 {
		return
	}
	var list queue[recordChunk]
	for i := range d.list.len {
		if c := d.list.at(i); c.flags&chunkDeleted == 0 {
			list.push(c)
		}
	}
	d.list, d.deletedChunkCount = list, 0
}

// needsCleaning reports whether the oldest chunk has to be cleaned.
func (d *chunkDirectory) needsCleaning(o *Options, isMostlyValues bool) bool {
	small, percent := d.list.len-d.deletedChunkCount, deadPercentMax
	if isMostlyValues {
		percent = mostlyValuesDeadPercentMax
	}
	return d.deadRecordCount > max(o.deadRecordsMin, d.recordCount*percent/100) ||
		small > max(o.smallChunksMax, d.recordCount/chunkRecordsMeanMin)
}

// frontier returns the main revision at which chunks begin.
func (d *chunkDirectory) frontier() uint64 {
	if d.list.len == 0 {
		return math.MaxUint64
	}
	return d.list.ref(0).firstRevMain
}

// addRecord adds a record to the batch's open chunk.
func (b *Batch) addRecord(rev Revision, record []byte) {
	if m := b.store.inMemory; m != nil {
		m.addRecord(rev, record)
		return
	}
	if b.openChunk.recordCount > 0 {
		fits := int(b.openChunk.recordCount) < b.store.o.chunkRecords && len(b.chunkBuf)+len(record) <= chunkBytes
		was := b.openChunk.newMainRevBits
		if fits && b.openChunk.extend(b.lastRevInChunk, rev, record) {
			b.chunkBuf = appendToChunk(b.chunkBuf, record, b.openChunk.newMainRevBits != was)
			b.lastRevInChunk = rev
			return
		}
		b.closeChunk()
	}
	b.openChunk = recordChunk{firstRevMain: rev.Main, firstRevSub: rev.Sub, recordCount: 1}
	b.openChunk.noteShadowing(record)
	b.chunkBuf = appendToChunk(append(b.chunkBuf[:0], chunkFormat), record, false)
	b.lastRevInChunk = rev
}

// closeChunk hands the open chunk to Pebble's batch.
func (b *Batch) closeChunk() {
	if b.openChunk.recordCount == 0 {
		return
	}
	if c := &b.openChunk; int(c.recordCount) < b.store.o.chunkRecordsMin && c.flags&chunkShadows == 0 {
		b.writeRecords(c, b.chunkBuf, (*Batch).newRow)
	} else {
		op := b.newRow('c', c.first(), len(b.chunkBuf))
		copy(op.Value, b.chunkBuf)
		finish(op)
		b.store.chunks.push(*c)
	}
	b.recordCount += int(b.openChunk.recordCount)
	b.openChunk.recordCount = 0
	if cap(b.chunkBuf) > chunkBufReuseMax {
		b.chunkBuf = nil
	}
}

// chunkBufReuseMax is the largest capacity of Batch.chunkBuf that is reused.
const chunkBufReuseMax = 1 << 20

// removeChunk deletes a chunk's row, which was written once.
func (b *Batch) removeChunk(c *recordChunk) {
	op := b.pebbleBatch.SingleDeleteDeferred(rowKeyLen)
	appendRowKey(op.Key[:0], 'c', c.first())
	finish(op)
	b.store.chunks.markDeleted(c)
}

// removeDead marks the records that the batch has freed, and removes dead chunks. Afterwards
// b.rowsToDelete contains only rows.
func (b *Batch) removeDead() {
	q := &b.store.chunks
	b.recordCount += len(b.rowsToDelete)
	rows := b.rowsToDelete[:0]
	for rest := b.rowsToDelete; len(rest) > 0; {
		var firsts [searchMax]deletedRow
		var runs [searchMax][]deletedRow
		n := 0
		for ; n < searchMax && len(rest) > 0; n++ {
			firsts[n] = rest[0]
			runs[n], rest = cutNeighbors(rest)
		}
		positions := q.search(firsts[:n])
		for i, run := range runs[:n] {
			rows = b.markDead(rows, run, positions[i])
		}
	}
	b.rowsToDelete = rows
	b.removeOldestDead()
}

// cutNeighbors splits off the first row, and the following ones that are at most a chunk's records
// away from it. The elements that one command wrote are such neighbors, and share one search.
func cutNeighbors(rows []deletedRow) (run, rest []deletedRow) {
	first, n := rows[0].rev, 1
	for n < len(rows) && rows[n].rev.Main == first.Main && rows[n].rev.Sub-first.Sub+chunkRecords < 2*chunkRecords {
		n++
	}
	return rows[:n], rows[n:]
}

// markDead marks the records of a run. It appends the rows that are in no chunk to rows, and the
// chunks that have died. pos is the result of search for the first row.
func (b *Batch) markDead(rows, run []deletedRow, pos int) []deletedRow {
	q := &b.store.chunks
	for _, g := range run {
		var c *recordChunk
		if g.rowKind == 'r' {
			if c = q.free(g.rev, pos); c == nil && len(run) > 1 {
				pos = q.searchFrom(pos, g.rev)
				c = q.free(g.rev, pos)
			}
		}
		if c == nil {
			rows = append(rows, g)
		} else if c.flags&chunkShadows == 0 && c.allDead() {
			q.markDeleted(c)
			rows = append(rows, deletedRow{'c', c.first()})
		}
	}
	return rows
}

// searchFrom is search for one record whose chunk is near the index pos.
func (d *chunkDirectory) searchFrom(pos int, rev Revision) int {
	for pos > 0 && d.list.ref(pos).above(rev) == 1 {
		pos--
	}
	for pos+1 < d.list.len && d.list.ref(pos+1).above(rev) == 0 {
		pos++
	}
	return pos
}

// removeOldestDead removes the oldest chunks as long as they are dead.
func (b *Batch) removeOldestDead() {
	q := &b.store.chunks
	for q.trim(); q.list.len > 0 && q.list.ref(0).allDead(); q.trim() {
		b.removeChunk(q.list.ref(0))
	}
}

// clean rewrites the live records of the oldest chunks as r rows if too many dead records remain on
// disk. A batch cleans in proportion to its other work, so that no batch takes long, and stops
// after large records.
func (b *Batch) clean() (err error) {
	s, published := b.store, b.store.publishedRev.Load()
	q := &s.chunks
	isMostlyValues := separatesValues(s.db)
	if !q.needsCleaning(&s.o, isMostlyValues) {
		s.deferredCleaning.Store(0)
		return nil
	}
	if s.defersCleaning {
		s.hasSkippedCleaning = true
		return nil
	}
	rows, err := s.db.NewIter(&pebble.IterOptions{LowerBound: []byte{'c'}, UpperBound: []byte{'c' + 1}})
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, rows.Close()) }()
	countMin, countMax := min(chunksPerSeek, q.list.len/chunksPerSeek), 1+b.recordCount/recordsPerClean
	for n := 0; n < countMin || n < countMax && q.needsCleaning(&s.o, isMostlyValues); n++ {
		if q.frontier() > published || b.pebbleBatch.Len() > s.o.pebbleBatchBytesMax {
			break
		}
		c := q.list.ref(0)
		if err := b.rewriteLive(rows, c); err != nil {
			return fmt.Errorf("clean chunk %v: %w", c.first(), err)
		}
		b.removeChunk(c)
		b.removeOldestDead()
	}
	return nil
}

// resumeCleaning ends a compaction step that has max items left, and returns how many it used.
//
// A step defers cleaning if it leaves a dropped keyspace half freed, or collections with most of
// the live records. They are freed in the order of names, so most chunks are partly dead until the
// end, and cleaning would rewrite records that the next steps delete. If cleaning is still needed
// afterwards, it counts as garbage, so that the disk space is returned without further writes.
func (b *Batch) resumeCleaning(max int) (done int) {
	s := b.store
	isLarge := s.unreachableElements > (s.chunks.recordCount-s.chunks.deadRecordCount)/2
	if s.defersCleaning = s.dueDrop() || isLarge; s.defersCleaning {
		return 0
	}
	if s.hasSkippedCleaning {
		s.hasSkippedCleaning = false
		s.deferredCleaning.Store(int64(s.chunks.recordCount))
	}
	done = min(max, int(s.deferredCleaning.Load()))
	s.deferredCleaning.Add(int64(-done))
	b.recordCount += done
	return done
}

func (b *Batch) rewriteLive(rows rowIterator, c *recordChunk) error {
	key := appendRowKey(make([]byte, 0, rowKeyLen), 'c', c.first())
	if !rows.SeekGE(key) || !slices.Equal(rows.Key(), key) {
		return cmp.Or(rows.Error(), errNoRow)
	}
	return b.writeRecords(c, rows.Value(), (*Batch).movedRow)
}

// movedRow begins the new row of a record whose chunk is deleted in the same batch.
func (b *Batch) movedRow(kind byte, rev Revision, length int) *pebble.DeferredBatchOp {
	return beginRow(b.pebbleBatch, kind, rev, length)
}

// writeRecords writes the live records of a chunk as r rows. begin begins each row.
func (b *Batch) writeRecords(
	c *recordChunk, row []byte, begin func(b *Batch, kind byte, rev Revision, length int) *pebble.DeferredBatchOp,
) error {
	r := readChunk(c.first(), row)
	for record, ok := r.next(); ok; record, ok = r.next() {
		if c.freedRecordBits>>(r.recordsRead-1)&1 == 0 {
			op := begin(b, 'r', r.rev, len(record))
			copy(op.Value, record)
			finish(op)
		}
	}
	if r.corrupt || r.recordsRead != int(c.recordCount) {
		return fmt.Errorf("%w: chunk of %d records, where %d were written", errRecord, r.recordsRead, c.recordCount)
	}
	return nil
}

// readRecordRow reads the record of a revision from disk. It returns errNoRow if there is none (any
// more). It needs no lock: a record moves from its chunk to a row of its own in one batch, so it is
// in one of the two. The frontier tells which one to try first.
func (s *Store) readRecordRow(db rowReader, rev Revision) ([]byte, error) {
	if rev.Main >= s.firstChunkedRev.Load() {
		if b, err := readFromChunk(db, rev); !errors.Is(err, errNoRow) {
			return b, err
		}
		return readRow(db, 'r', rev)
	}
	b, err := readRow(db, 'r', rev)
	if errors.Is(err, errNoRow) {
		return readFromChunk(db, rev)
	}
	return b, err
}

// readFromChunk looks in the last chunk that does not begin above rev. That chunk cannot begin more
// than chunkRecords revisions earlier.
func readFromChunk(db rowReader, rev Revision) (b []byte, err error) {
	var low, high [rowKeyLen]byte
	o := pebble.IterOptions{
		LowerBound: appendRowKey(low[:0], 'c', Revision{Main: rev.Main - min(rev.Main, chunkRecords)}),
		UpperBound: append(appendRowKey(high[:0], 'c', rev), 0),
	}
	it, err := db.NewIter(&o)
	if err != nil {
		return nil, err
	}
	defer func() { err = cmp.Or(err, it.Close()) }()
	if !it.Last() {
		return nil, cmp.Or(it.Error(), errNoRow)
	}
	first, err := rowRevision(it.Key())
	if err != nil {
		return nil, err
	}
	r := readChunk(first, it.Value())
	for {
		record, ok := r.next()
		if !ok {
			return nil, cmp.Or(r.err(), errNoRow)
		}
		if r.rev == rev {
			return append([]byte{}, record...), nil
		}
	}
}
