package mvcc

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
)

// An increment takes a copy of a store from one snapshot to a later one. It has rows, not
// operations, so it preserves revisions and knows nothing of data types. Its format is
// incrementMagic, then rows as in a snapshot, and a zero in place of a key's length:
//
//	h          the first row: the revisions of the two snapshots as varints, and 1 if the
//	           increment has all l and m rows, or 0 if it has only those that have changed
//	c, v, p    all records after the first revision, with their values and patches
//	l, m       leases and metadata, which have no revisions
//	x key      an l or m row that was deleted
//
// Members split records into chunks differently. So an increment has chunks of its own, and
// consecutive increments may come from different members. The caller adds a checksum.
const (
	incrementMagic = "redoubt increment\x01" // ends with the version of the format
	rowHeader      = 'h'
	rowDeleted     = 'x'
)

// RowDigests has the hashes of a snapshot's l and m rows, by key.
type RowDigests map[string]uint64

// Meta returns the m row of that name, or nil if there is none.
func (sn *Snapshot) Meta(name string) ([]byte, error) {
	value, closer, err := sn.pebbleSnapshot.Get([]byte("m" + name))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return slices.Clone(value), closer.Close()
}

// WriteIncrement writes what has changed since a snapshot whose revision was from. before is the
// result of the call that ended at that snapshot, or nil. It returns ErrCompacted if records after
// from may be missing.
func (sn *Snapshot) WriteIncrement(w io.Writer, from uint64, before RowDigests) (RowDigests, error) {
	st, err := sn.state()
	switch {
	case err != nil:
		return nil, err
	case from < st.compactedRev:
		return nil, ErrCompacted
	case from > st.revision:
		return nil, ErrFuture
	}
	out := bufio.NewWriterSize(w, 64<<10)
	out.WriteString(incrementMagic)
	header := append(binary.AppendUvarint(binary.AppendUvarint(nil, from), st.revision), 0)
	if before == nil {
		header[len(header)-1] = 1
	}
	if err := writeRow(out, []byte{rowHeader}, header); err != nil {
		return nil, err
	}
	if err := sn.writeRecords(out, from, st.revision); err != nil {
		return nil, err
	}
	values := &pebble.IterOptions{
		LowerBound: appendRowKey(nil, 'v', Revision{Main: from + 1}), UpperBound: appendRowKey(nil, 'v', Revision{Main: st.revision + 1}),
	}
	if err := sn.eachRow(values, func(key, value []byte) error { return writeRow(out, key, value) }); err != nil {
		return nil, err
	}
	digests, err := sn.writeUnversioned(out, before)
	if err != nil {
		return nil, err
	}
	out.WriteByte(0)
	return digests, out.Flush()
}

// writeRecords writes the records in the range (from, to] as chunks, and their patches.
func (sn *Snapshot) writeRecords(out *bufio.Writer, from, to uint64) error {
	rows, err := recordRowsFrom(sn.pebbleSnapshot, from+1, to)
	if err != nil {
		return err
	}
	chunks := chunkWriter{out: out}
	err = rows.each(func(rev Revision, b []byte) error {
		if rev.Main <= from || rev.Main > to {
			return nil
		}
		if len(b) < 3 {
			return fmt.Errorf("record %v: %w", rev, errRecord)
		}
		if b[1] == kindPut && b[2]&flagPatched != 0 {
			if err := sn.writePatch(out, rev, b); err != nil {
				return fmt.Errorf("record %v: %w", rev, err)
			}
		}
		return chunks.add(rev, b)
	})
	if err == nil {
		err = chunks.flush()
	}
	return errors.Join(err, rows.close())
}

// writePatch writes the p row of a record, if it has one. A record that only renames a patched
// value or sets its deadline has none.
func (sn *Snapshot) writePatch(out *bufio.Writer, rev Revision, b []byte) error {
	var r diskRecord
	if err := r.decode(rev, b); err != nil {
		return err
	}
	key := appendPatchKey(nil, r.valueRowRev, rev)
	value, closer, err := sn.pebbleSnapshot.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	return errors.Join(writeRow(out, key, value), closer.Close())
}

// writeUnversioned writes the l and m rows that differ from before, and returns the new digests.
func (sn *Snapshot) writeUnversioned(out *bufio.Writer, before RowDigests) (RowDigests, error) {
	now, remaining := make(RowDigests, len(before)), 0
	err := sn.eachRow(&pebble.IterOptions{LowerBound: []byte("l"), UpperBound: []byte("n")}, func(key, value []byte) error {
		if isTransientRow(key) {
			return nil
		}
		sum := xxhash.Sum64(value)
		now[string(key)] = sum
		old, existed := before[string(key)]
		if existed {
			remaining++
		}
		if existed && old == sum {
			return nil
		}
		return writeRow(out, key, value)
	})
	if err != nil || remaining == len(before) {
		return now, err
	}
	for _, key := range slices.Sorted(maps.Keys(before)) {
		if _, exists := now[key]; !exists {
			if err := writeRow(out, []byte{rowDeleted}, []byte(key)); err != nil {
				return nil, err
			}
		}
	}
	return now, nil
}

func (sn *Snapshot) eachRow(bounds *pebble.IterOptions, fn func(key, value []byte) error) (err error) {
	defer sn.o.reportBlobDamage(&err)
	it, err := sn.pebbleSnapshot.NewIter(bounds)
	if err != nil {
		return err
	}
	values := valueReader{files: sn.logFiles}
	defer values.close()
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var value []byte
		if value, err = values.current(it); err == nil {
			err = fn(it.Key(), value)
		}
	}
	return errors.Join(err, it.Close())
}

// chunkWriter packs ascending records into the rows of chunks.
type chunkWriter struct {
	out     *bufio.Writer
	chunk   recordChunk
	lastRev Revision
	rowBuf  []byte
}

func (w *chunkWriter) add(rev Revision, record []byte) error {
	fits := w.chunk.recordCount > 0 && w.chunk.recordCount < chunkRecords && len(w.rowBuf)+len(record) <= chunkBytes
	if fits && w.chunk.extend(w.lastRev, rev, record) {
		w.rowBuf, w.lastRev = appendToChunk(w.rowBuf, record, rev.Main != w.lastRev.Main), rev
		return nil
	}
	err := w.flush()
	w.chunk, w.lastRev = recordChunk{firstRevMain: rev.Main, firstRevSub: rev.Sub, recordCount: 1}, rev
	w.rowBuf = appendToChunk(append(w.rowBuf[:0], chunkFormat), record, false)
	return err
}

func (w *chunkWriter) flush() error {
	if w.chunk.recordCount == 0 {
		return nil
	}
	w.chunk.recordCount = 0
	return writeRow(w.out, appendRowKey(nil, 'c', w.chunk.first()), w.rowBuf)
}
