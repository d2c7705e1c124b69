package mvcc

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// HistoryFiller writes the initial content of a new store from a history of strings whose revisions
// are given, such as that of an etcd. It only writes records. The index is built from them at the
// end, as at startup.
type HistoryFiller struct {
	s      *Store
	b      *Batch
	last   Revision // of the newest record
	bytes  int      // written since the last commit
	record []byte
}

// ErrHistory means that a HistoryFiller was given revisions or versions that no store can have.
var ErrHistory = errors.New("mvcc: impossible history")

// FillHistory gives a new store the history that produce writes. produce returns the store's
// newest and compacted revisions. Only the next Flush makes the content durable. After an error the
// store must not be used.
func (s *Store) FillHistory(produce func(f *HistoryFiller) (newest, compacted uint64, err error)) error {
	if s.current != 0 || s.applied.Load() != 0 {
		panic(fmt.Sprintf("mvcc: a store of revision %d is to be filled", s.current))
	}
	f := &HistoryFiller{s: s, b: s.Begin()}
	newest, compacted, err := produce(f)
	if err == nil && (newest < f.last.Main || newest < compacted || newest > math.MaxInt64) {
		err = fmt.Errorf("%w: revision %d, compacted to %d, with a change at %v", ErrHistory, newest, compacted, f.last)
	}
	if err != nil {
		return errors.Join(err, f.b.db.Close())
	}
	s.current, s.compacted = newest, compacted
	if err := f.b.Commit(0); err != nil {
		return err
	}
	s.release()
	s.chunks = chunks{}
	return s.reindex(&state{revision: newest, compacted: compacted})
}

// Put writes a version of a string key. Of it, Put uses Key, Value, Create, Mod, Version and Lease.
// Mod must be above the revisions of all earlier calls of Put and Delete.
func (f *HistoryFiller) Put(db uint32, it *Item) error {
	if it.Create.Main == 0 || it.Create.Compare(it.Mod) > 0 || it.Version == 0 {
		return fmt.Errorf("%w: version %d at %v of a key that was created at %v", ErrHistory, it.Version, it.Mod, it.Create)
	}
	var flags byte
	if it.Create == it.Mod {
		flags |= flagCreated
	}
	if it.Lease != 0 {
		flags |= flagLease
	}
	if len(it.Value) > inlineMax {
		flags |= flagRow
		op := f.b.newRow('v', it.Mod, len(it.Value))
		copy(op.Value, it.Value)
		finish(op)
		f.bytes += len(it.Value)
	}
	r := append(f.record[:0], recordFormat, kindPut, flags)
	r = appendBytes(binary.AppendUvarint(r, uint64(originalKeyspace(db))), it.Key)
	r = binary.AppendUvarint(append(r, byte(String), 0), it.Version)
	if flags&flagCreated == 0 {
		r = appendBefore(r, it.Mod, it.Create)
	}
	if flags&flagLease != 0 {
		r = binary.AppendUvarint(r, it.Lease)
	}
	if f.record = binary.AppendUvarint(r, uint64(len(it.Value))); flags&flagRow == 0 {
		f.record = append(f.record, it.Value...)
	}
	return f.add(it.Mod)
}

// Delete writes the deletion of a key. rev must be above the revisions of all earlier calls of Put
// and Delete.
func (f *HistoryFiller) Delete(db uint32, key []byte, rev Revision) error {
	f.record = appendTombstone(f.record[:0], uint32(originalKeyspace(db)), key, false)
	return f.add(rev)
}

// PutLease writes the row of a shared lease.
func (f *HistoryFiller) PutLease(id uint64, row []byte) error {
	return f.b.db.Set(binary.BigEndian.AppendUint64([]byte{'l'}, id), row, nil)
}

// SetMeta writes an m row.
func (f *HistoryFiller) SetMeta(name string, value []byte) { f.b.SetMeta(name, value) }

func (f *HistoryFiller) add(rev Revision) error {
	if rev.Main == 0 || rev.Compare(f.last) <= 0 {
		return fmt.Errorf("%w: revision %v follows %v", ErrHistory, rev, f.last)
	}
	f.b.addRecord(rev, f.record)
	if f.last, f.bytes = rev, f.bytes+len(f.record); f.bytes < blockBytes {
		return nil
	}
	f.b.closeChunk()
	rows := f.b.db
	f.b.db, f.bytes = f.s.db.NewBatch(), 0
	return f.b.commitRows(rows)
}
