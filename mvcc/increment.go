package mvcc

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"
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
func (sn *Snapshot) Meta(name string) ([]byte, error) { return sn.rows.readMeta(name) }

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
	if err := writeRecords(sn.rows, out, from, st.revision); err != nil {
		return nil, err
	}
	if err := sn.rows.writeValues(out, from, st.revision); err != nil {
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
func writeRecords(records recordReader, out *bufio.Writer, from, to uint64) error {
	chunks := newChunkWriter(out)
	err := records.eachRecord(from+1, to, func(rev Revision, b []byte) error {
		if len(b) < 3 {
			return fmt.Errorf("record %v: %w", rev, errRecord)
		}
		if b[1] == kindPut && b[2]&flagPatched != 0 {
			if err := writePatch(records, out, rev, b); err != nil {
				return fmt.Errorf("record %v: %w", rev, err)
			}
		}
		return chunks.add(rev, b)
	})
	if err != nil {
		return err
	}
	return chunks.flush()
}

// writePatch writes the p row of a record, if it has one. A record that only renames a patched
// value or sets its deadline has none.
func writePatch(records recordReader, out *bufio.Writer, rev Revision, b []byte) error {
	var r diskRecord
	if err := r.decode(rev, b); err != nil {
		return err
	}
	patch, err := records.readPatch(r.valueRowRev, rev)
	if patch == nil || err != nil {
		return err
	}
	return writeRow(out, appendPatchKey(nil, r.valueRowRev, rev), patch)
}

// writeUnversioned writes the l and m rows that differ from before, and returns the new digests.
func (sn *Snapshot) writeUnversioned(out *bufio.Writer, before RowDigests) (RowDigests, error) {
	now, remaining := make(RowDigests, len(before)), 0
	err := sn.rows.eachUnversioned(func(key, value []byte) error {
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
