package mvcc

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// row is a row that a transaction will write. Its bytes are tx.buf[from:to], or those of a large
// value's slot.
type row struct {
	kind     byte // as in the row's key; rowDropLease for the deletion of a lease
	rev      Revision
	of       Revision // p: the v row that it changes
	id       uint64   // of a lease; v: the number in Tx.savedRows of the value as it was written, 0 if it was not changed since
	from, to int
	value    uint64 // v: the slot of the value, which Commit frees last
	length   int    // v: of the value; m: of the name, which precedes the value in buf
}

// Kinds of rows that represent deletions.
const (
	rowDropLease = 'L'
	rowDropMeta  = 'M'
)

// rowSeparate is the kind of an r row that is stored with its key in Tx.savedRows, rather than in
// tx.buf.
const rowSeparate = 'R'

// chainHashBytes is how many bytes at the start of tx.buf are reserved for the chain hash. After
// them come the keys of r rows, each with its record. So if there are no other rows, everything
// that the next chain hash covers is in one piece.
const chainHashBytes = 8

// rowSlack is enough for most rows of elements in tx.buf.
const rowSlack = 128

// beginRow writes the key of an r row and returns the offset at which its record begins.
func (tx *Tx) beginRow(rev Revision) int {
	tx.buf = appendRowKey(ensureCapacity(tx.buf, rowSlack), 'r', rev)
	return len(tx.buf)
}

func (tx *Tx) addRow(rev Revision, from int) {
	tx.rows = extend(tx.rows)
	r := &tx.rows[len(tx.rows)-1]
	*r = row{}
	r.kind, r.rev.Main, r.rev.Sub, r.from, r.to = 'r', rev.Main, rev.Sub, from, len(tx.buf)
}

// needsOwnBuffer reports whether that many bytes should be allocated separately, instead of being
// appended to buf. A buffer that grows to a hundred megabytes uses several times as much, counting
// its earlier copies.
func needsOwnBuffer(buf []byte, bytes int) bool { return bytes >= 1<<10 && len(buf)+bytes > 1<<20 }

func (tx *Tx) addSeparateRow(rev Revision, keyAndRecord []byte) {
	tx.savedRows = append(tx.savedRows, keyAndRecord)
	tx.rows = append(ensureCapacity(tx.rows, 1), row{kind: rowSeparate, rev: rev, id: uint64(len(tx.savedRows))})
}

// writePut adds the row of the cell's current version. It encodes the record now, since the cell
// may change again before Commit.
func (tx *Tx) writePut(c *cell, rev Revision) {
	if tx.version != 0 {
		tx.setVersion(c)
	}
	if tx.s.scratch != nil && !c.large() { // a scratch store has no disk
		return
	}
	from := tx.beginRow(rev)
	tx.buf = tx.s.appendPut(tx.buf, c)
	tx.addRow(rev, from)
	if c.large() && tx.s.valueRow(c) == rev {
		tx.rows = append(ensureCapacity(tx.rows, 1), row{kind: 'v', rev: rev, value: c.value, length: int(c.valueLen)})
	}
}

func (tx *Tx) writeTombstone(c *cell, rev Revision, moved bool) {
	if tx.s.scratch != nil {
		return
	}
	from := tx.beginRow(rev)
	tx.buf = appendTombstone(tx.buf, c.keyspace, tx.s.key(c), moved)
	tx.addRow(rev, from)
}

func (tx *Tx) writeBind(db uint32, ks, dropped Keyspace, rev Revision) {
	from := tx.beginRow(rev)
	tx.buf = appendBind(tx.buf, db, ks, dropped)
	tx.addRow(rev, from)
}

// PutLease writes the l row of a shared lease; it copies row.
func (tx *Tx) PutLease(id uint64, b []byte) {
	from := len(tx.buf)
	tx.buf = append(tx.buf, b...)
	tx.rows = append(ensureCapacity(tx.rows, 1), row{kind: 'l', id: id, from: from, to: len(tx.buf)})
}

// DeleteLease removes the l row of a shared lease.
func (tx *Tx) DeleteLease(id uint64) {
	tx.rows = append(ensureCapacity(tx.rows, 1), row{kind: rowDropLease, id: id})
}

// PutMeta writes an m row like Batch.SetMeta, but as a part of the transaction, so the chain hash
// covers it. It copies both.
func (tx *Tx) PutMeta(name string, value []byte) {
	checkMeta(name)
	from := len(tx.buf)
	tx.buf = append(append(tx.buf, name...), value...)
	tx.rows = append(ensureCapacity(tx.rows, 1), row{kind: 'm', from: from, to: len(tx.buf), length: len(name)})
}

// DeleteMeta removes an m row.
func (tx *Tx) DeleteMeta(name string) {
	checkMeta(name)
	from := len(tx.buf)
	tx.buf = append(tx.buf, name...)
	tx.rows = append(ensureCapacity(tx.rows, 1), row{kind: rowDropMeta, from: from, to: len(tx.buf), length: len(name)})
}

// write hands the rows to the batch and adds them to the chain hash.
func (tx *Tx) write() {
	for i := range tx.rows {
		if tx.rows[i].kind != 'r' {
			tx.writeMixed()
			return
		}
	}
	for i := range tx.rows {
		r := &tx.rows[i]
		tx.b.addRecord(r.rev, tx.buf[r.from:r.to])
	}
	binary.BigEndian.PutUint64(tx.buf, tx.s.chain)
	tx.s.chain = xxhash.Sum64(tx.buf)
}

// writeMixed is write for rows of several kinds. The chain hash gets the same bytes, piece by
// piece.
func (tx *Tx) writeMixed() {
	s, b := tx.s, tx.b.db
	var word [8]byte
	binary.BigEndian.PutUint64(word[:], s.chain)
	tx.digest.Reset()
	tx.digest.Write(word[:])
	for i := range tx.rows {
		r := &tx.rows[i]
		switch r.kind {
		case rowDropLease:
			op := b.DeleteDeferred(9)
			op.Key[0] = 'l'
			binary.BigEndian.PutUint64(op.Key[1:], r.id)
			tx.digest.Write([]byte{rowDropLease})
			tx.digest.Write(op.Key)
			finish(op)
			continue
		case 'm', rowDropMeta:
			text := tx.buf[r.from:r.to]
			binary.BigEndian.PutUint64(word[:], uint64(r.length))
			tx.digest.Write([]byte{r.kind})
			tx.digest.Write(word[:])
			tx.digest.Write(text)
			if r.kind == 'm' {
				tx.b.putMeta(text[:r.length], text[r.length:])
			} else {
				tx.b.DropMeta(string(text))
			}
			continue
		case rowSeparate:
			tx.digest.Write(tx.savedRows[r.id-1])
			tx.b.addRecord(r.rev, tx.savedRows[r.id-1][rowKeyLen:])
			tx.savedRows[r.id-1] = nil
			continue
		case 'p':
			op := b.SetDeferred(patchKeyLen, r.to-r.from)
			appendPatchKey(op.Key[:0], r.of, r.rev)
			copy(op.Value, tx.buf[r.from:r.to])
			tx.digest.Write(op.Key)
			tx.digest.Write(op.Value)
			finish(op)
			continue
		case 'l':
			op := b.SetDeferred(9, r.to-r.from)
			op.Key[0] = 'l'
			binary.BigEndian.PutUint64(op.Key[1:], r.id)
			copy(op.Value, tx.buf[r.from:r.to])
			tx.digest.Write(op.Key)
			tx.digest.Write(op.Value)
			finish(op)
			continue
		}
		if r.kind == 'r' {
			tx.digest.Write(tx.buf[r.from-rowKeyLen : r.to]) // with its key, and without its chunk, which differs between replicas
			tx.b.addRecord(r.rev, tx.buf[r.from:r.to])
			continue
		}
		value := s.values.Bytes(slab.Ref(r.value), largePrefix+r.length)[largePrefix:]
		if r.id != 0 {
			value = tx.savedRows[r.id-1]
		}
		op := tx.b.newRow('v', r.rev, len(value))
		copy(op.Value, value)
		tx.digest.Write(op.Key)
		tx.digest.Write(op.Value)
		finish(op)
	}
	s.chain = tx.digest.Sum64()
}
