package mvcc

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// HistoryLoader writes the initial content of a new store from a history of strings whose revisions
// are given, such as that of an etcd. It only writes records. The index is built from them at the
// end, as at startup.
type HistoryLoader struct {
	store            *Store
	batch            *Batch
	lastRev          Revision // of the newest record
	uncommittedBytes int      // written since the last commit
	recordBuf        []byte
}

// ErrHistory means that a HistoryLoader was given revisions or versions that no store can have.
var ErrHistory = errors.New("mvcc: impossible history")

// FillHistory gives a new store the history that produce writes. produce returns the store's
// newest and compacted revisions. Only the next Flush makes the content durable. After an error the
// store must not be used.
func (s *Store) FillHistory(produce func(f *HistoryLoader) (newest, compacted uint64, err error)) error {
	if s.currentRev != 0 || s.appliedIndex.Load() != 0 {
		panic(fmt.Sprintf("mvcc: a store of revision %d is to be filled", s.currentRev))
	}
	f := &HistoryLoader{store: s, batch: s.Begin()}
	newest, compacted, err := produce(f)
	if err == nil && (newest < f.lastRev.Main || newest < compacted || newest > math.MaxInt64) {
		err = fmt.Errorf("%w: revision %d, compacted to %d, with a change at %v", ErrHistory, newest, compacted, f.lastRev)
	}
	if err != nil {
		return errors.Join(err, f.batch.pebbleBatch.Close())
	}
	s.currentRev, s.compactedRev = newest, compacted
	if err := f.batch.Commit(0); err != nil {
		return err
	}
	s.release()
	s.chunks = chunkDirectory{}
	return s.reindex(&storeStateRow{revision: newest, compactedRev: compacted})
}

// Put writes a version of a string key. Of it, Put uses Key, Value, CreateRev, ModRev, Version and
// LeaseID. ModRev must be above the revisions of all earlier calls of Put and Delete.
func (f *HistoryLoader) Put(db uint32, it *Item) error {
	if it.CreateRev.Main == 0 || it.CreateRev.Compare(it.ModRev) > 0 || it.Version == 0 {
		return fmt.Errorf("%w: version %d at %v of a key that was created at %v", ErrHistory, it.Version, it.ModRev, it.CreateRev)
	}
	var flags byte
	if it.CreateRev == it.ModRev {
		flags |= flagCreated
	}
	if it.LeaseID != 0 {
		flags |= flagLease
	}
	if len(it.Value) > inlineMax {
		flags |= flagRow
		op := f.batch.newRow('v', it.ModRev, len(it.Value))
		copy(op.Value, it.Value)
		finish(op)
		f.uncommittedBytes += len(it.Value)
	}
	r := append(f.recordBuf[:0], recordFormat, kindPut, flags)
	r = appendBytes(binary.AppendUvarint(r, uint64(originalKeyspace(db))), it.Key)
	r = binary.AppendUvarint(append(r, byte(String), 0), it.Version)
	if flags&flagCreated == 0 {
		r = appendBefore(r, it.ModRev, it.CreateRev)
	}
	if flags&flagLease != 0 {
		r = binary.AppendUvarint(r, it.LeaseID)
	}
	if f.recordBuf = binary.AppendUvarint(r, uint64(len(it.Value))); flags&flagRow == 0 {
		f.recordBuf = append(f.recordBuf, it.Value...)
	}
	return f.add(it.ModRev)
}

// Delete writes the deletion of a key. rev must be above the revisions of all earlier calls of Put
// and Delete.
func (f *HistoryLoader) Delete(db uint32, key []byte, rev Revision) error {
	f.recordBuf = appendTombstone(f.recordBuf[:0], uint32(originalKeyspace(db)), key, false)
	return f.add(rev)
}

// PutLease writes the row of a shared lease.
func (f *HistoryLoader) PutLease(id uint64, row []byte) error {
	return f.batch.pebbleBatch.Set(binary.BigEndian.AppendUint64([]byte{'l'}, id), row, nil)
}

// SetMeta writes an m row.
func (f *HistoryLoader) SetMeta(name string, value []byte) { f.batch.SetMeta(name, value) }

func (f *HistoryLoader) add(rev Revision) error {
	if rev.Main == 0 || rev.Compare(f.lastRev) <= 0 {
		return fmt.Errorf("%w: revision %v follows %v", ErrHistory, rev, f.lastRev)
	}
	f.batch.addRecord(rev, f.recordBuf)
	if f.lastRev, f.uncommittedBytes = rev, f.uncommittedBytes+len(f.recordBuf); f.uncommittedBytes < blockBytes {
		return nil
	}
	f.batch.closeChunk()
	rows := f.batch.pebbleBatch
	f.batch.pebbleBatch, f.uncommittedBytes = f.store.db.NewBatch(), 0
	return f.batch.commitRows(rows)
}
