package mvcc

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// pendingRow is a row that a transaction will write. Its bytes are tx.rowBuf[bufStart:bufEnd], or
// those of a large value's slot.
type pendingRow struct {
	kind          byte // as in the row's key; rowDropLease for the deletion of a lease
	rev           Revision
	patchedRowRev Revision // p: the v row that it changes
	// of a lease; v: the number in Tx.savedRowValues of the value as it was written, 0 if it was
	// not changed since
	leaseOrSavedRowID uint64
	bufStart, bufEnd  int          // v: where the log entry has the value, or 0 and 0
	valueSlot         slab.SlotRef // v: the slot of the value, which Commit frees last
	valueOrNameLen    int          // v: of the value; m: of the name, which precedes the value in rowBuf
}

// Kinds of rows that represent deletions.
const (
	rowDropLease = 'L'
	rowDropMeta  = 'M'
)

// rowSeparate is the kind of an r row that is stored with its key in Tx.savedRowValues, rather than
// in tx.buf.
const rowSeparate = 'R'

// chainHashBytes is how many bytes at the start of tx.buf are reserved for the chain hash. After
// them come the keys of r rows, each with its record. So if there are no other rows, everything
// that the next chain hash covers is in one piece.
const chainHashBytes = 8

// rowSlack is enough for most rows of elements in tx.buf.
const rowSlack = 128

// beginRow writes the key of an r row and returns the offset at which its record begins.
func (tx *Tx) beginRow(rev Revision) int {
	tx.rowBuf = appendRowKey(ensureCapacity(tx.rowBuf, rowSlack), 'r', rev)
	return len(tx.rowBuf)
}

func (tx *Tx) addRow(rev Revision, from int) {
	tx.pendingRows = extend(tx.pendingRows)
	r := &tx.pendingRows[len(tx.pendingRows)-1]
	*r = pendingRow{}
	r.kind = 'r'
	r.rev.Main = rev.Main
	r.rev.Sub = rev.Sub
	r.bufStart = from
	r.bufEnd = len(tx.rowBuf)
}

// needsOwnBuffer reports whether that many bytes should be allocated separately, instead of being
// appended to buf. A buffer that grows to a hundred megabytes uses several times as much, counting
// its earlier copies.
func needsOwnBuffer(buf []byte, bytes int) bool { return bytes >= 1<<10 && len(buf)+bytes > 1<<20 }

func (tx *Tx) addSeparateRow(rev Revision, keyAndRecord []byte) {
	tx.savedRowValues = append(tx.savedRowValues, keyAndRecord)
	tx.pendingRows = append(ensureCapacity(tx.pendingRows, 1), pendingRow{
		kind: rowSeparate, rev: rev, leaseOrSavedRowID: uint64(len(tx.savedRowValues)),
	})
}

// writePut completes the cell's new version: it counts it, and adds its row. It encodes the record
// now, since the cell may change again before Commit.
func (tx *Tx) writePut(c *keyCell, rev Revision) {
	tx.store.countLive(c, 1)
	if tx.nextPutVersion != 0 {
		tx.setVersion(c)
	}
	if tx.store.scratch != nil && !c.large() { // a scratch store has no disk
		return
	}
	from := tx.beginRow(rev)
	tx.rowBuf = tx.store.appendPut(tx.rowBuf, c)
	tx.addRow(rev, from)
	if c.large() && tx.store.valueRow(c) == rev {
		tx.pendingRows = append(ensureCapacity(tx.pendingRows, 1), pendingRow{
			kind: 'v', rev: rev, valueSlot: c.slot(), valueOrNameLen: int(c.valueLen()),
		})
	}
}

func (tx *Tx) writeTombstone(c *keyCell, rev Revision, moved bool) {
	if tx.store.scratch != nil {
		return
	}
	from := tx.beginRow(rev)
	tx.rowBuf = appendTombstone(tx.rowBuf, c.keyspaceID, tx.store.key(c), moved)
	tx.addRow(rev, from)
}

func (tx *Tx) writeBind(db uint32, ks, dropped KeyspaceID, rev Revision) {
	from := tx.beginRow(rev)
	tx.rowBuf = appendBind(tx.rowBuf, db, ks, dropped)
	tx.addRow(rev, from)
}

// PutLease writes the l row of a shared lease; it copies b.
func (tx *Tx) PutLease(id uint64, b []byte) {
	from := len(tx.rowBuf)
	tx.rowBuf = append(tx.rowBuf, b...)
	tx.pendingRows = append(ensureCapacity(tx.pendingRows, 1), pendingRow{
		kind: 'l', leaseOrSavedRowID: id, bufStart: from, bufEnd: len(tx.rowBuf),
	})
}

// DeleteLease removes the l row of a shared lease.
func (tx *Tx) DeleteLease(id uint64) {
	tx.pendingRows = append(ensureCapacity(tx.pendingRows, 1), pendingRow{kind: rowDropLease, leaseOrSavedRowID: id})
}

// PutMeta writes an m row like Batch.SetMeta, but as a part of the transaction, so the chain hash
// covers it. It copies both.
func (tx *Tx) PutMeta(name string, value []byte) {
	checkMeta(name)
	from := len(tx.rowBuf)
	tx.rowBuf = append(append(tx.rowBuf, name...), value...)
	tx.pendingRows = append(ensureCapacity(tx.pendingRows, 1), pendingRow{
		kind: 'm', bufStart: from, bufEnd: len(tx.rowBuf), valueOrNameLen: len(name),
	})
}

// DeleteMeta removes an m row.
func (tx *Tx) DeleteMeta(name string) {
	checkMeta(name)
	from := len(tx.rowBuf)
	tx.rowBuf = append(tx.rowBuf, name...)
	tx.pendingRows = append(ensureCapacity(tx.pendingRows, 1), pendingRow{
		kind: rowDropMeta, bufStart: from, bufEnd: len(tx.rowBuf), valueOrNameLen: len(name),
	})
}

// write hands the rows to the batch and adds them to the chain hash.
func (tx *Tx) write() {
	for i := range tx.pendingRows {
		if tx.pendingRows[i].kind != 'r' {
			tx.writeMixed()
			return
		}
	}
	for i := range tx.pendingRows {
		r := &tx.pendingRows[i]
		tx.batch.addRecord(r.rev, tx.rowBuf[r.bufStart:r.bufEnd])
	}
	binary.BigEndian.PutUint64(tx.rowBuf, tx.store.chainHash)
	tx.store.chainHash = xxhash.Sum64(tx.rowBuf)
}

// writeMixed is write for rows of several kinds. The chain hash gets the same bytes, piece by
// piece.
func (tx *Tx) writeMixed() {
	s := tx.store
	var word [8]byte
	var keyBuf [patchKeyLen]byte
	binary.BigEndian.PutUint64(word[:], s.chainHash)
	tx.digest.Reset()
	tx.digest.Write(word[:])
	for i := range tx.pendingRows {
		r := &tx.pendingRows[i]
		switch r.kind {
		case rowDropLease:
			key := binary.BigEndian.AppendUint64(append(keyBuf[:0], 'l'), r.leaseOrSavedRowID)
			tx.digest.Write([]byte{rowDropLease})
			tx.digest.Write(key)
			tx.batch.deleteLease(key)
			continue
		case 'm', rowDropMeta:
			text := tx.rowBuf[r.bufStart:r.bufEnd]
			binary.BigEndian.PutUint64(word[:], uint64(r.valueOrNameLen))
			tx.digest.Write([]byte{r.kind})
			tx.digest.Write(word[:])
			tx.digest.Write(text)
			if r.kind == 'm' {
				tx.batch.putMeta(text[:r.valueOrNameLen], text[r.valueOrNameLen:])
			} else {
				tx.batch.DropMeta(string(text))
			}
			continue
		case rowSeparate:
			tx.digest.Write(tx.savedRowValues[r.leaseOrSavedRowID-1])
			tx.batch.addRecord(r.rev, tx.savedRowValues[r.leaseOrSavedRowID-1][rowKeyLen:])
			tx.savedRowValues[r.leaseOrSavedRowID-1] = nil
			continue
		case 'p':
			key := appendPatchKey(keyBuf[:0], r.patchedRowRev, r.rev)
			tx.digest.Write(key)
			tx.digest.Write(tx.rowBuf[r.bufStart:r.bufEnd])
			tx.batch.putPatch(key, tx.rowBuf[r.bufStart:r.bufEnd])
			continue
		case 'l':
			key := binary.BigEndian.AppendUint64(append(keyBuf[:0], 'l'), r.leaseOrSavedRowID)
			tx.digest.Write(key)
			tx.digest.Write(tx.rowBuf[r.bufStart:r.bufEnd])
			tx.batch.putLease(key, tx.rowBuf[r.bufStart:r.bufEnd])
			continue
		}
		if r.kind == 'r' {
			// with its key, and without its chunk, which differs between replicas
			tx.digest.Write(tx.rowBuf[r.bufStart-rowKeyLen : r.bufEnd])
			tx.batch.addRecord(r.rev, tx.rowBuf[r.bufStart:r.bufEnd])
			continue
		}
		value := s.valueArena.Bytes(r.valueSlot, largePrefix+r.valueOrNameLen)[largePrefix:]
		if r.leaseOrSavedRowID != 0 {
			value = tx.savedRowValues[r.leaseOrSavedRowID-1]
		}
		tx.writeValue(r, value)
	}
	s.chainHash = tx.digest.Sum64()
}

// writeValue writes a v row. The chain hash covers the value, even if the row is only a reference.
func (tx *Tx) writeValue(r *pendingRow, value []byte) {
	var key [rowKeyLen]byte
	tx.digest.Write(appendRowKey(key[:0], 'v', r.rev))
	tx.digest.Write(value)
	if m := tx.store.inMemory; m != nil {
		m.values.retainLogged(slotValue{row: r.rev, slot: r.valueSlot, length: len(value)})
		return
	}
	var buf [referenceLen]byte
	row := value
	if ref, ok := tx.batch.reference(r, value); ok {
		row = ref.append(buf[:0])
	}
	op := tx.batch.newRow('v', r.rev, len(row))
	copy(op.Value, row)
	finish(op)
}
