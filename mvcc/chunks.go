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

// Where records are on disk, and how they are removed.
//
// A row for each record would cost Pebble one insert, one deletion, and the flush and compaction of both: more than all the rest of a SET. So
// the records of a batch are gathered into chunks, except for one or two left over, which get r rows of their own.
//
// Compaction marks a freed record in memory, and the record lingers on disk. When all records of a chunk are dead, one deletion removes the
// chunk. When too many dead records linger, the oldest chunks are cleaned: their live records are written as r rows, which happens once in the
// life of a record, and the chunk is deleted. Records in r rows are deleted one by one.
//
//	r 1-0, c 7-0: 7-0† 8-0 9-0†, c 10-0: 10-0† 11-0† 12-0†, r 13-0     the second chunk goes at once,
//	r 1-0, r 8-0, r 13-0                                               and this is left when the first is cleaned
//
// Marks are not on disk. A start reads lingering records like live ones, sees that they are superseded below the compacted revision, and frees
// them again. This works as long as the record that hides a dead version is still there. A version goes only when something else hides it in
// turn, so it is no problem. But a tombstone is freed when all versions that it hides are freed, though they may still linger. Therefore a
// chunk with such a record (chunkCovers) goes only when it is the oldest: then everything older is in r rows, where nothing lingers. For the
// same reason such a record is not written to an r row while an older chunk exists.
type chunks struct {
	list    queue[chunk] // by revision
	records int          // in chunks on disk
	dead    int          // dead records that linger
	holes   int          // chunks of list that are gone from the disk
}

const (
	lingerMinDefault  = 64 << 10 // dead records that may always linger
	lingerShare       = 3        // beyond that, one dead record may linger for this many records
	chunkMinDefault   = 64 << 10 // so many chunks may be small
	chunkMean         = 2        // beyond that, the mean number of records in a chunk is at least this; a chunk takes 32 bytes of memory
	chunkLeastDefault = 3        // fewer records get rows of their own, which take no memory, unless one of them covers others
	cleanShare        = 64       // a batch cleans one chunk, and one more for this many records written and freed
	holesMin          = 1024
)

func (q *chunks) push(c chunk) {
	q.list.push(c)
	q.records += int(c.n)
}

// searchMax is how many records are searched for at once. Their steps alternate, so the processor waits for their cache misses together.
const searchMax = 16

// search returns for each row the place in list of the last chunk that does not begin above it, or 0. It has no branch on the data, as the
// processor would guess half of them wrong.
func (q *chunks) search(rows []goneRow) (places [searchMax]int) {
	for n := q.list.len; n > 1; n -= n >> 1 {
		for i := range rows {
			places[i] += n >> 1 & (q.list.ref(places[i]+n>>1).above(rows[i].rev) - 1)
		}
	}
	return places
}

// holder returns the chunk at a place that search has found, and the record's number in it. It returns nil if the record is in no chunk.
func (q *chunks) holder(rev Revision, place int) (*chunk, int) {
	if q.list.len == 0 || q.list.ref(place).above(rev) == 1 {
		return nil, 0
	}
	c := q.list.ref(place)
	i := c.place(rev)
	if i < 0 {
		return nil, 0
	}
	return c, i
}

// free marks a record as dead and returns its chunk, or nil if the record has a row of its own. place is as for holder.
func (q *chunks) free(rev Revision, place int) *chunk {
	c, i := q.holder(rev, place)
	if c == nil {
		return nil
	}
	if bit := uint64(1) << i; c.dead&bit != 0 {
		panic(fmt.Sprintf("mvcc: record %v is freed twice", rev))
	} else {
		c.dead |= bit
	}
	q.dead++
	return c
}

// left subtracts a chunk that leaves the disk from the counts.
func (q *chunks) left(c *chunk) {
	q.dead -= bits.OnesCount64(c.dead)
	q.records -= int(c.n)
	c.flags |= chunkGone
	q.holes++
}

// trim forgets the chunks at the front that are gone, and all others that are gone when there are too many.
func (q *chunks) trim() {
	for q.list.len > 0 && q.list.ref(0).flags&chunkGone != 0 {
		q.list.pop()
		q.holes--
	}
	if q.holes < holesMin || q.holes < q.list.len/2 {
		return
	}
	var list queue[chunk]
	for i := range q.list.len {
		if c := q.list.at(i); c.flags&chunkGone == 0 {
			list.push(c)
		}
	}
	q.list, q.holes = list, 0
}

// crowded reports whether the oldest chunk has to be cleaned.
func (q *chunks) crowded(o *Options) bool {
	small := q.list.len - q.holes
	return q.dead > max(o.lingerMin, q.records/lingerShare) || small > max(o.chunkMin, q.records/chunkMean)
}

// frontier returns the main revision at which chunks begin.
func (q *chunks) frontier() uint64 {
	if q.list.len == 0 {
		return math.MaxUint64
	}
	return q.list.ref(0).main
}

// gather adds a record to the batch's open chunk.
func (b *Batch) gather(rev Revision, record []byte) {
	if b.chunk.n > 0 {
		fits := int(b.chunk.n) < b.s.o.chunkRecords && len(b.gathered)+len(record) <= chunkBytes
		was := b.chunk.news
		if fits && b.chunk.extend(b.last, rev, record) {
			b.gathered = appendToChunk(b.gathered, record, b.chunk.news != was)
			b.last = rev
			return
		}
		b.closeChunk()
	}
	b.chunk = chunk{main: rev.Main, sub: rev.Sub, n: 1}
	b.chunk.note(record)
	b.gathered = appendToChunk(append(b.gathered[:0], chunkFormat), record, false)
	b.last = rev
}

// closeChunk hands the open chunk to Pebble's batch.
func (b *Batch) closeChunk() {
	if b.chunk.n == 0 {
		return
	}
	if c := &b.chunk; int(c.n) < b.s.o.chunkLeast && c.flags&chunkCovers == 0 {
		b.writeRecords(c, b.gathered, (*Batch).newRow)
	} else {
		op := b.newRow('c', c.first(), len(b.gathered))
		copy(op.Value, b.gathered)
		finish(op)
		b.s.chunks.push(*c)
	}
	b.wrote += int(b.chunk.n)
	b.chunk.n = 0
	if cap(b.gathered) > gatheredKeptMax {
		b.gathered = nil
	}
}

// gatheredKeptMax is how much room for a chunk one batch leaves to the next.
const gatheredKeptMax = 1 << 20

// removeChunk deletes a chunk's row, which was written once.
func (b *Batch) removeChunk(c *chunk) {
	op := b.db.SingleDeleteDeferred(rowKeyLen)
	appendRowKey(op.Key[:0], 'c', c.first())
	finish(op)
	b.s.chunks.left(c)
}

// removeDead marks the records that the batch has freed, and removes chunks that are dead. What remains in b.gone are rows.
func (b *Batch) removeDead() {
	q := &b.s.chunks
	b.wrote += len(b.gone)
	rows := b.gone[:0]
	for some := range slices.Chunk(b.gone, searchMax) {
		places := q.search(some)
		for i, g := range some {
			if g.kind != 'r' {
				rows = append(rows, g)
			} else if c := q.free(g.rev, places[i]); c == nil {
				rows = append(rows, g)
			} else if c.flags&chunkCovers == 0 && c.allDead() {
				b.removeChunk(c)
			}
		}
	}
	b.gone = rows
	b.removeFront()
}

// removeFront removes the oldest chunks as long as they are dead.
func (b *Batch) removeFront() {
	q := &b.s.chunks
	for q.trim(); q.list.len > 0 && q.list.ref(0).allDead(); q.trim() {
		b.removeChunk(q.list.ref(0))
	}
}

// clean writes the live records of the oldest chunks as r rows if too many dead ones linger. A batch cleans in proportion to its other work,
// so that none takes long, and stops after large records.
func (b *Batch) clean() error {
	s, published := b.s, b.s.published.Load()
	q := &s.chunks
	for left := 1 + b.wrote/cleanShare; left > 0 && q.crowded(&s.o) && q.list.ref(0).main <= published && b.db.Len() <= s.o.rowsAtOnce; left-- {
		c := q.list.ref(0)
		if err := b.copyLiving(c); err != nil {
			return fmt.Errorf("clean chunk %v: %w", c.first(), err)
		}
		b.removeChunk(c)
		b.removeFront()
	}
	return nil
}

func (b *Batch) copyLiving(c *chunk) error {
	var buf [rowKeyLen]byte
	row, closer, err := b.s.db.Get(appendRowKey(buf[:0], 'c', c.first()))
	if err != nil {
		return err
	}
	return cmp.Or(b.writeRecords(c, row, (*Batch).movedRow), closer.Close())
}

// movedRow begins the new row of a record whose old place on disk is deleted in the same batch.
func (b *Batch) movedRow(kind byte, rev Revision, length int) *pebble.DeferredBatchOp {
	return beginRow(b.db, kind, rev, length)
}

// writeRecords writes the live records of a chunk as r rows. begin begins each row.
func (b *Batch) writeRecords(c *chunk, row []byte, begin func(b *Batch, kind byte, rev Revision, length int) *pebble.DeferredBatchOp) error {
	r := readChunk(c.first(), row)
	for record, ok := r.next(); ok; record, ok = r.next() {
		if c.dead>>(r.n-1)&1 == 0 {
			op := begin(b, 'r', r.rev, len(record))
			copy(op.Value, record)
			finish(op)
		}
	}
	if r.bad || r.n != int(c.n) {
		return fmt.Errorf("%w: chunk of %d records, where %d were written", errRecord, r.n, c.n)
	}
	return nil
}

// readRecordRow reads the record of a revision from disk. It returns errNoRow if there is none (any more). It needs no lock: a record moves
// from its chunk to a row of its own in one batch, so it is in one of the two. The frontier tells which one to try first.
func (s *Store) readRecordRow(db pebble.Reader, rev Revision) ([]byte, error) {
	if rev.Main >= s.frontier.Load() {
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

// readFromChunk looks into the last chunk that does not begin above rev. The chunk cannot begin further back than a chunk has records.
func readFromChunk(db pebble.Reader, rev Revision) (b []byte, err error) {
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
