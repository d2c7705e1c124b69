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
func (l *HistoryLoader) Put(db uint32, it *Item) error {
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
		op := l.batch.newRow('v', it.ModRev, len(it.Value))
		copy(op.Value, it.Value)
		finish(op)
		l.uncommittedBytes += len(it.Value)
	}
	r := append(l.recordBuf[:0], recordFormat, kindPut, flags)
	r = appendBytes(binary.AppendUvarint(r, uint64(originalKeyspace(db))), it.Key)
	r = binary.AppendUvarint(append(r, byte(String), 0), it.Version)
	if flags&flagCreated == 0 {
		r = appendBefore(r, it.ModRev, it.CreateRev)
	}
	if flags&flagLease != 0 {
		r = binary.AppendUvarint(r, it.LeaseID)
	}
	l.recordBuf = binary.AppendUvarint(r, uint64(len(it.Value)))
	if flags&flagRow == 0 {
		l.recordBuf = append(l.recordBuf, it.Value...)
	}
	return l.add(it.ModRev)
}

// Delete writes the deletion of a key. rev must be above the revisions of all earlier calls of Put
// and Delete.
func (l *HistoryLoader) Delete(db uint32, key []byte, rev Revision) error {
	l.recordBuf = appendTombstone(l.recordBuf[:0], uint32(originalKeyspace(db)), key, false)
	return l.add(rev)
}

// PutLease writes the row of a shared lease.
func (l *HistoryLoader) PutLease(id uint64, row []byte) error {
	return l.batch.pebbleBatch.Set(binary.BigEndian.AppendUint64([]byte{'l'}, id), row, nil)
}

// SetMeta writes an m row.
func (l *HistoryLoader) SetMeta(name string, value []byte) { l.batch.SetMeta(name, value) }

func (l *HistoryLoader) add(rev Revision) error {
	if rev.Main == 0 || rev.Compare(l.lastRev) <= 0 {
		return fmt.Errorf("%w: revision %v follows %v", ErrHistory, rev, l.lastRev)
	}
	l.batch.addRecord(rev, l.recordBuf)
	l.lastRev, l.uncommittedBytes = rev, l.uncommittedBytes+len(l.recordBuf)
	if l.uncommittedBytes < blockBytes {
		return nil
	}
	l.batch.closeChunk()
	rows := l.batch.pebbleBatch
	l.batch.pebbleBatch, l.uncommittedBytes = l.store.db.NewBatch(), 0
	return l.batch.commitRows(rows)
}
