package mvcc

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// Batch holds the changes of one committed Raft batch. They reach Pebble together with the applied
// index.
type Batch struct {
	store         *Store
	isOpen        bool
	pebbleBatch   rowBatch // nil between Commit and Begin, and in memory
	overflowBatch rowBatch // rows that do not fit into pebbleBatch; nil if there are none
	overflowErr   error    // from committing overflow rows

	overflowBytes int // bytes of overflow rows committed so far
	tx            Tx
	metaRows      []metaRow
	rowsToDelete  []deletedRow // records and rows that Commit deletes; replay leaves some for the first batch

	entry   logEntry
	segment linkedSegment

	chunkBuf       []byte      // the value of the open chunk's row
	openChunk      recordChunk // the open chunk; it has no records if none is open
	lastRevInChunk Revision    // the last record of the open chunk
	recordCount    int         // number of records added and freed, which bounds the cleaning in Commit
}

// deletedRow identifies a record, a chunk or a v row.
type deletedRow struct {
	rowKind byte // p: all patches of the v row of rev
	rev     Revision
}

type metaRow struct {
	name       string
	value      []byte
	isDeletion bool
	endName    string // with isDeletion: if not empty, all rows from name up to this one are deleted
	uncached   bool   // Meta does not return it
}

// Names of the store's own m rows. Callers' names cannot begin with a zero byte.
const (
	metaFormat   = "\x00format" // the version of the whole directory: see diskFormat
	metaState    = "\x00state"  // see state
	metaSeed     = "\x00seed"   // the seed for hashing names, big endian
	metaOverflow = "\x00ahead"  // see newRow
)

// TransientMetaPrefix begins the names of m rows that describe the running members of a group.
// Snapshots for members have them, but Snapshot.WriteAt and increments leave them out.
const TransientMetaPrefix = "transient/"

func isTransientRow(key []byte) bool { return bytes.HasPrefix(key, []byte("m"+TransientMetaPrefix)) }

// Begin opens the batch. Only one is open at a time, and Begin returns the same object each time.
func (s *Store) Begin() *Batch {
	b := &s.batch
	if b.isOpen {
		panic(fmt.Sprintf("mvcc: a batch is open at revision %d", s.currentRev))
	}
	b.isOpen = true
	if !s.IsInMemory() {
		b.pebbleBatch = s.db.NewBatch()
	}
	b.metaRows = b.metaRows[:0]
	b.recordCount = 0
	b.overflowBytes = 0
	return b
}

// Tx opens the next request's transaction, which ends with Commit or Abort. It returns the same
// object each time. Tx and the transaction's methods need Lock.
func (b *Batch) Tx() *Tx {
	tx := &b.tx
	if tx.isOpen {
		panic(fmt.Sprintf("mvcc: a transaction is open at revision %d", b.store.currentRev))
	}
	tx.isOpen = true
	tx.reset()
	b.store.sweep()
	return tx
}

// SetMeta writes an m row with the batch; it copies value. Meta shows it after Commit.
func (b *Batch) SetMeta(name string, value []byte) {
	checkMeta(name)
	b.metaRows = append(b.metaRows, metaRow{name: name, value: bytes.Clone(value)})
}

// putMeta is SetMeta for a transaction. If the previous transaction wrote the same row, as scripts
// that read the time do, only the last value is stored.
func (b *Batch) putMeta(name, value []byte) {
	if n := len(b.metaRows); n > 0 {
		if last := &b.metaRows[n-1]; last.name == string(name) && !last.isDeletion && !last.uncached {
			last.value = append(last.value[:0], value...)
			return
		}
	}
	b.metaRows = append(b.metaRows, metaRow{name: string(name), value: bytes.Clone(value)})
}

// StoreMeta is SetMeta for a row whose owner already has the value in memory. Meta does not return
// it; after a restart TakeMetas does. The value must not change before Commit.
func (b *Batch) StoreMeta(name string, value []byte) {
	checkMeta(name)
	b.metaRows = append(b.metaRows, metaRow{name: name, value: value, uncached: true})
}

// DropMeta removes an m row with the batch.
func (b *Batch) DropMeta(name string) {
	checkMeta(name)
	b.metaRows = append(b.metaRows, metaRow{name: name, isDeletion: true})
}

// DropStoredMetas removes the rows of StoreMeta with names in [from, to), in constant time.
func (b *Batch) DropStoredMetas(from, to string) {
	checkMeta(from)
	b.metaRows = append(b.metaRows, metaRow{name: from, isDeletion: true, endName: to})
}

func checkMeta(name string) {
	if name == "" || name[0] == 0 {
		panic(fmt.Sprintf("mvcc: meta name %q is not the caller's", name))
	}
}

// requireFormat raises the directory's format, so that versions which know only lower formats
// refuse to open it.
func (b *Batch) requireFormat(format byte) {
	if b.store.formatVersion < format {
		b.store.formatVersion = format
		b.metaRows = append(b.metaRows, metaRow{name: metaFormat, value: []byte{format}})
	}
}

// Commit writes the batch to Pebble, without waiting for the disk, and publishes its revision. Call
// it without Lock. After an error the store must not be used any more.
func (b *Batch) Commit(applied uint64) error {
	s := b.store
	if b.tx.isOpen {
		panic(fmt.Sprintf("mvcc: batch %d committed with a transaction open", applied))
	}
	if last := s.appliedIndex.Load(); applied < last {
		panic(fmt.Sprintf("mvcc: applied index %d follows %d", applied, last))
	}
	b.entry = logEntry{}
	st := storeStateRow{appliedIndex: applied, revision: s.currentRev, compactedRev: s.compactedRev, chainHash: s.chainHash,
		flushKeyspaceCount: s.flushKeyspaceCount}
	if s.IsInMemory() {
		s.inMemory.commit(b.metaRows, st)
	} else if err := b.commitToDisk(st); err != nil {
		return err
	}
	b.isOpen = false
	if len(b.metaRows) > 0 {
		s.metaMu.Lock()
		for _, m := range b.metaRows {
			if m.isDeletion {
				delete(s.metaRows, m.name)
			} else if !m.uncached {
				s.metaRows[m.name] = m.value
			}
		}
		s.metaMu.Unlock()
	}
	s.firstChunkedRev.Store(s.chunks.frontier())
	s.chunkDirectoryBytes.Store(s.chunks.list.bytes())
	s.publishedChainHash.Store(s.chainHash)
	s.publishedRev.Store(s.currentRev)
	s.appliedIndex.Store(applied)
	return nil
}

func (b *Batch) commitToDisk(st storeStateRow) error {
	b.closeChunk()
	if b.commitOverflow(); b.overflowErr != nil {
		return fmt.Errorf("commit rows of batch %d: %w", st.appliedIndex, b.overflowErr)
	}
	b.removeDead()
	b.removeRows()
	if err := b.clean(); err != nil {
		return fmt.Errorf("commit batch %d: %w", st.appliedIndex, err)
	}
	for _, m := range b.metaRows {
		if m.endName != "" {
			if err := b.pebbleBatch.DeleteRange([]byte("m"+m.name), []byte("m"+m.endName), nil); err != nil {
				return fmt.Errorf("commit batch %d: %w", st.appliedIndex, err)
			}
			continue
		}
		if m.isDeletion {
			op := b.pebbleBatch.DeleteDeferred(1 + len(m.name))
			copy(op.Key, "m"+m.name)
			finish(op)
			continue
		}
		setMeta(b.pebbleBatch, m.name, m.value)
	}
	var buf [64]byte
	setMeta(b.pebbleBatch, metaState, st.append(buf[:0]))
	if err := b.commitRows(b.pebbleBatch); err != nil {
		return fmt.Errorf("commit batch %d: %w", st.appliedIndex, err)
	}
	b.pebbleBatch = nil
	return nil
}

// putLease writes an l row.
func (b *Batch) putLease(key, value []byte) {
	if m := b.store.inMemory; m != nil {
		m.leaseChanges = append(m.leaseChanges, leaseChange{unversionedRow: unversionedRow{string(key), bytes.Clone(value)}})
		return
	}
	b.setRow(key, value)
}

// deleteLease removes an l row.
func (b *Batch) deleteLease(key []byte) {
	if m := b.store.inMemory; m != nil {
		m.leaseChanges = append(m.leaseChanges, leaseChange{unversionedRow{key: string(key)}, true})
		return
	}
	op := b.pebbleBatch.DeleteDeferred(len(key))
	copy(op.Key, key)
	finish(op)
}

// putPatch writes a p row. In memory, the value's history has it already.
func (b *Batch) putPatch(key, value []byte) {
	if m := b.store.inMemory; m != nil {
		m.batchBytes += len(value)
		return
	}
	b.setRow(key, value)
}

func (b *Batch) setRow(key, value []byte) {
	op := b.pebbleBatch.SetDeferred(len(key), len(value))
	copy(op.Key, key)
	copy(op.Value, value)
	finish(op)
}

// pebbleBatchBytesMax is how many bytes of rows go into one Pebble batch. Pebble holds a whole
// batch in memory, twice while it grows, and panics at 4 GB. Nine strings of the maximum size, or a
// pipeline that copies one list many times, would reach that.
const pebbleBatchBytesMax = 16 << 20

// newRow begins the row of a record, chunk or large value of this batch. The row may reach Pebble
// before the rest of the batch. In that case metaOverflow is written with it and holds the main
// revision after which such rows begin. If the process exits before the rest is written, the store
// ends at that revision: the next startup drops the rows (see dropUnfinished), and the entry is
// applied again.
func (b *Batch) newRow(kind byte, rev Revision, length int) *pebble.DeferredBatchOp {
	to, limit := b.pebbleBatch, b.store.o.pebbleBatchBytesMax
	if to.Len()+length > limit {
		if b.overflowBatch != nil && b.overflowBatch.Len()+length > limit {
			b.commitOverflow()
		}
		if b.overflowBatch == nil {
			b.overflowBatch = pebbleOf(b.store.db).NewBatchWithSize(length + overflowSlack)
			setMeta(b.overflowBatch, metaOverflow, binary.BigEndian.AppendUint64(nil, b.store.publishedRev.Load()))
		}
		to = b.overflowBatch
	}
	return beginRow(to, kind, rev, length)
}

func beginRow(b rowBatch, kind byte, rev Revision, length int) *pebble.DeferredBatchOp {
	op := b.SetDeferred(rowKeyLen, length)
	appendRowKey(op.Key[:0], kind, rev)
	return op
}

// overflowSlack is the capacity that Batch.overflowBatch needs in addition to a value.
const overflowSlack = 128

// commitOverflow commits the rows in Batch.overflowBatch. Any error is returned by Commit.
func (b *Batch) commitOverflow() {
	if b.overflowBatch != nil && b.overflowErr == nil {
		b.overflowBytes += b.overflowBatch.Len()
		b.overflowErr = b.commitRows(b.overflowBatch)
	}
	b.overflowBatch = nil
}

// commitRows commits rows to Pebble without waiting for the disk.
func (b *Batch) commitRows(rows rowBatch) error {
	b.store.commitMu.Lock()
	defer b.store.commitMu.Unlock()
	return errors.Join(b.store.commitToPebble(rows), rows.Close())
}

// commitToPebble needs commitMu.
func (s *Store) commitToPebble(rows rowBatch) error {
	s.memtableBytes.Add(int64(rows.Len()) + memtableRowOverhead*int64(rows.Count()))
	return s.db.commit(rows)
}

// Bytes returns how much the batch has written so far, with an estimate for its deletions.
func (b *Batch) Bytes() int {
	if m := b.store.inMemory; m != nil {
		return m.batchBytes
	}
	n := b.overflowBytes + b.pebbleBatch.Len() + len(b.rowsToDelete)*memtableRowOverhead
	if b.overflowBatch != nil {
		n += b.overflowBatch.Len()
	}
	return n
}

func setMeta(b rowBatch, name string, value []byte) {
	op := b.SetDeferred(1+len(name), len(value))
	op.Key[0] = 'm'
	copy(op.Key[1:], name)
	copy(op.Value, value)
	finish(op)
}

// finish ends a deferred operation. It fails only on indexed batches, and ours is not one.
func finish(op *pebble.DeferredBatchOp) {
	if err := op.Finish(); err != nil {
		panic("mvcc: " + err.Error())
	}
}

// remove deletes a record, or a row that was written only once. After a restart, the v row of a
// version may already be gone; deleting it again is harmless.
func (b *Batch) remove(kind byte, rev Revision) {
	if !b.store.IsInMemory() {
		b.rowsToDelete = append(b.rowsToDelete, deletedRow{kind, rev})
	}
}

// deletionsReuseMax is the largest capacity of Batch.rowsToDelete that is reused for the next
// batch.
const deletionsReuseMax = 64 << 10

// removeRows passes the deletions to Pebble in row order. Compaction frees versions in the order in
// which they were superseded, which is not the order of their revisions. When sorted, each deletion
// lands in the memtable next to the previous one.
func (b *Batch) removeRows() {
	slices.SortFunc(b.rowsToDelete, func(x, y deletedRow) int {
		return cmp.Or(cmp.Compare(x.rowKind, y.rowKind), x.rev.Compare(y.rev))
	})
	for _, g := range b.rowsToDelete {
		if g.rowKind == 'p' {
			b.removePatches(g.rev)
			continue
		}
		op := b.pebbleBatch.SingleDeleteDeferred(rowKeyLen)
		appendRowKey(op.Key[:0], g.rowKind, g.rev)
		finish(op)
	}
	b.rowsToDelete = b.rowsToDelete[:0]
	if cap(b.rowsToDelete) > deletionsReuseMax {
		b.rowsToDelete = nil
	}
}
