package mvcc

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"math/bits"
)

// A chunk is one row with up to chunkRecords records of one batch, in revision order:
//
//	c main(8, big endian) sub(4)   chunkFormat, then for each record its length doubled, plus new, and the record
//
// The row's key is the revision of its first record. Revisions are consecutive, so one bit
// determines the revision of each further record: new is 1 for the first change of the next main
// revision, and 0 for the next change of the same one. It is 0 for the first record. A record
// larger than chunkBytes gets a chunk of its own, so that reading a small record never reads
// megabytes along with it.
const (
	chunkFormat  = 1
	chunkRecords = 64   // the width of [recordChunk.newMainRevBits] and [recordChunk.freedRecordBits]
	chunkBytes   = 4096 // only a chunk with a single record can be larger
)

// recordChunk is the in-memory summary of a chunk on disk: which revisions it contains, and which
// of them compaction has freed.
type recordChunk struct {
	firstRevMain    uint64 // the revision of its first record
	firstRevSub     uint32
	recordCount     uint8 // number of records
	flags           uint8
	newMainRevBits  uint64 // bit i: record i starts a new main revision
	freedRecordBits uint64 // bit i: record i has been freed, and is deleted with the chunk
}

const (
	chunkShadows = 1 << iota // one of its records may only be deleted after older ones: see shadows
	chunkDeleted             // it is no longer on disk
)

func (c *recordChunk) first() Revision { return Revision{c.firstRevMain, c.firstRevSub} }

// allDead reports whether nothing in the chunk is needed any more.
func (c *recordChunk) allDead() bool {
	return bits.OnesCount64(c.freedRecordBits) == int(c.recordCount)
}

// above returns 1 if the chunk begins above rev, else 0.
func (c *recordChunk) above(rev Revision) int {
	_, borrow := bits.Sub64(uint64(rev.Sub), uint64(c.firstRevSub), 0)
	_, borrow = bits.Sub64(rev.Main, c.firstRevMain, borrow)
	return int(borrow)
}

// indexOf returns the index of the record with that revision, or -1 if the chunk does not contain
// it.
//
//	3-7 3-8 4-0 4-1 5-0   has newMainRevBits 00101, lowest bit first; 4-1 comes right after the first set bit
func (c *recordChunk) indexOf(rev Revision) int {
	up := rev.Main - c.firstRevMain
	if up > uint64(bits.OnesCount64(c.newMainRevBits)) {
		return -1
	}
	if up > 0 && rev.Sub == 0 && c.newMainRevBits == 1<<c.recordCount-2 { // usually each record has its own main revision
		return int(up)
	}
	left := c.newMainRevBits
	start := 0
	sub := rev.Sub
	if up == 0 {
		if sub < c.firstRevSub {
			return -1
		}
		sub -= c.firstRevSub
	} else {
		for ; up > 1; up-- {
			left &= left - 1
		}
		start = bits.TrailingZeros64(left)
		left &= left - 1
	}
	end := min(bits.TrailingZeros64(left), int(c.recordCount))
	if uint64(sub) >= uint64(end-start) {
		return -1
	}
	return start + int(sub)
}

// extend adds a record to the chunk. It returns false if the record's revision does not follow the
// last one.
func (c *recordChunk) extend(last, rev Revision, record []byte) bool {
	switch {
	case rev == Revision{last.Main, last.Sub + 1}:
	case rev == Revision{last.Main + 1, 0}:
		c.newMainRevBits |= 1 << c.recordCount
	default:
		return false
	}
	c.recordCount++
	c.noteShadowing(record)
	return true
}

func (c *recordChunk) noteShadowing(record []byte) {
	if shadows(record) {
		c.flags |= chunkShadows
	}
}

// shadows reports whether a record hides earlier ones, as a tombstone, a binding and the removal of
// an element do. A version also hides its predecessor, but it is deleted only when a later record,
// or one of these, hides both.
func shadows(record []byte) bool {
	return record[1] != kindPut && record[1] != kindElement && record[1] != kindStreamMeta
}

// appendToChunk appends a record to the value of a chunk's row.
func appendToChunk(dst, record []byte, opens bool) []byte {
	head := uint64(len(record)) << 1
	if opens {
		head++
	}
	return append(binary.AppendUvarint(dst, head), record...)
}

// chunkReader reads the records in the value of a chunk's row.
type chunkReader struct {
	unread           []byte
	rev              Revision // of the record that next returned
	recordsRead      int      // records returned
	startsNewMainRev bool     // that record starts a new main revision
	corrupt          bool
}

func readChunk(first Revision, row []byte) chunkReader {
	if len(row) < 2 || row[0] != chunkFormat {
		return chunkReader{corrupt: true}
	}
	return chunkReader{unread: row[1:], rev: first}
}

// next returns the next record, which aliases the row. It returns false at the end, or if the row
// is damaged.
func (r *chunkReader) next() ([]byte, bool) {
	if len(r.unread) == 0 {
		return nil, false
	}
	head, n := binary.Uvarint(r.unread)
	size := head >> 1
	if n <= 0 || size < 3 || size > uint64(len(r.unread)-n) || r.recordsRead == chunkRecords || !r.step(head&1 == 1) {
		r.unread, r.corrupt = nil, true
		return nil, false
	}
	record := r.unread[n : n+int(size) : n+int(size)]
	r.unread = r.unread[n+int(size):]
	r.recordsRead++
	return record, true
}

func (r *chunkReader) step(opens bool) bool {
	r.startsNewMainRev = opens
	switch {
	case r.recordsRead == 0:
		return !opens
	case opens:
		r.rev = Revision{r.rev.Main + 1, 0}
		return r.rev.Main != 0
	}
	r.rev.Sub++
	return r.rev.Sub != 0
}

// err returns errRecord if the chunk ended in the middle of a record.
func (r *chunkReader) err() error {
	if r.corrupt {
		return fmt.Errorf("%w: chunk of %d records", errRecord, r.recordsRead)
	}
	return nil
}

// add adds the reader's current record to the summary.
func (c *recordChunk) add(r *chunkReader, record []byte) {
	if r.startsNewMainRev {
		c.newMainRevBits |= 1 << c.recordCount
	}
	c.recordCount++
	c.noteShadowing(record)
}

// truncateChunk returns the row without the records above main: a prefix that has at least the
// first record.
func truncateChunk(first Revision, row []byte, main uint64) ([]byte, error) {
	r := readChunk(first, row)
	for {
		end := len(row) - len(r.unread)
		if _, ok := r.next(); !ok {
			return row, r.err()
		}
		if r.rev.Main > main {
			return row[:end], nil
		}
	}
}

// chunkWriter packs records with consecutive revisions into the rows of chunks.
type chunkWriter struct {
	writeRow func(key, value []byte) error
	// isSparse means that other rows have records between these. A chunk then stays within a main
	// revision, and a record without neighbors gets an r row, as in Batch.closeChunk.
	isSparse bool

	chunk   recordChunk
	lastRev Revision
	rowBuf  []byte
	keyBuf  [rowKeyLen]byte
}

func newChunkWriter(out *bufio.Writer) *chunkWriter {
	return &chunkWriter{writeRow: func(key, value []byte) error { return writeRow(out, key, value) }}
}

func (w *chunkWriter) add(rev Revision, record []byte) error {
	fits := w.chunk.recordCount > 0 && w.chunk.recordCount < chunkRecords && len(w.rowBuf)+len(record) <= chunkBytes
	mayFollow := !w.isSparse || rev.Main == w.lastRev.Main
	if fits && mayFollow && w.chunk.extend(w.lastRev, rev, record) {
		w.rowBuf, w.lastRev = appendToChunk(w.rowBuf, record, rev.Main != w.lastRev.Main), rev
		return nil
	}
	err := w.flush()
	w.chunk, w.lastRev = recordChunk{firstRevMain: rev.Main, firstRevSub: rev.Sub, recordCount: 1}, rev
	w.chunk.noteShadowing(record)
	w.rowBuf = appendToChunk(append(w.rowBuf[:0], chunkFormat), record, false)
	return err
}

func (w *chunkWriter) flush() error {
	c := w.chunk
	w.chunk.recordCount = 0
	switch {
	case c.recordCount == 0:
		return nil
	case c.recordCount == 1 && w.isSparse && c.flags&chunkShadows == 0:
		r := readChunk(c.first(), w.rowBuf)
		record, _ := r.next()
		return w.writeRow(appendRowKey(w.keyBuf[:0], 'r', c.first()), record)
	}
	return w.writeRow(appendRowKey(w.keyBuf[:0], 'c', c.first()), w.rowBuf)
}
