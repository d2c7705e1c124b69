package mvcc

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// BulkLoader writes the initial content of a new store, such as the data of another server.
// Transactions would cost several times as much per key, because they keep undo entries and a
// history that nobody will read. Instead, a BulkLoader writes the records that startup would find,
// and indexes them with the same code as startup (replay.go). So a filled store is in the same
// state as after a restart.
//
// Each key takes a main revision, and its elements take the sub revisions. Everything except the
// final state is compacted.
type BulkLoader struct {
	store             *Store
	batch             *Batch
	nextRev           Revision
	pendingRecords    *recordBlock     // records for the index
	currentCollection collectionHeader // the collection being filled; only the fields that its records need
	recordBuf         []byte

	fullBlocks, emptyBlocks chan *recordBlock // to and from the goroutine that builds the index; nil if there is none
	replay                  recordReplayer
}

// pagesMax is how many blocks of records may wait for the index.
const pagesMax = 4

// Fill gives a new store the content that produce makes. It returns when all of it is in the store,
// but only the next Flush makes it durable. After an error the store must not be used.
func (s *Store) Fill(produce func(f *BulkLoader) error) error {
	if s.currentRev != 0 || s.appliedIndex.Load() != 0 {
		panic(fmt.Sprintf("mvcc: a store of revision %d is to be filled", s.currentRev))
	}
	f := &BulkLoader{store: s, batch: s.Begin(), nextRev: Revision{Main: 1}, pendingRecords: &recordBlock{}}
	s.compactedRev = math.MaxUint64 // the records that follow leave no history
	s.bulkLoadKeys = &bulkLoadKeys{byKeyspace: map[KeyspaceID]*bulkLoadKeyspace{}}
	f.replay.mainRevMax = math.MaxUint64
	if err := f.run(produce); err != nil {
		return errors.Join(fmt.Errorf("fill %s: %w", s.o.Dir, err), f.batch.pebbleBatch.Close())
	}
	s.run(2, func(job int) {
		if job == 0 {
			s.buildTrees()
		} else {
			s.buildTables()
		}
	})
	f.begin()
	s.currentRev, s.compactedRev = f.nextRev.Main-1, f.nextRev.Main-1
	twice := s.bulkLoadKeys.hasDuplicate
	s.bulkLoadKeys = nil
	if err := f.batch.Commit(0); err != nil {
		return err
	}
	s.oldestReadableRev.Store(s.compactedRev)
	if !twice {
		return nil
	}
	s.release()
	s.chunks = chunkDirectory{}
	return s.reindex(&storeStateRow{revision: s.currentRev, compactedRev: s.currentRev})
}

// run runs produce, and builds the index on another goroutine meanwhile if Options.RunParallel can
// do that.
func (f *BulkLoader) run(produce func(f *BulkLoader) error) (err error) {
	if f.store.o.RunParallel == nil {
		return errors.Join(produce(f), f.flushPage())
	}
	f.fullBlocks, f.emptyBlocks = make(chan *recordBlock, pagesMax), make(chan *recordBlock, pagesMax)
	for range pagesMax - 1 {
		f.emptyBlocks <- &recordBlock{}
	}
	var wrong error
	f.store.o.RunParallel(2, func(job int) {
		if job == 0 {
			err = errors.Join(produce(f), f.flushPage())
			close(f.fullBlocks)
			return
		}
		for page := range f.fullBlocks {
			if wrong == nil {
				wrong = f.index(page)
			}
			f.emptyBlocks <- page
		}
	})
	return errors.Join(err, wrong)
}

// flushPage passes the records to the index, and their rows to Pebble.
func (f *BulkLoader) flushPage() error {
	f.batch.closeChunk()
	rows := f.batch.pebbleBatch
	f.batch.pebbleBatch = f.store.db.NewBatch()
	if err := f.batch.commitRows(rows); err != nil {
		return err
	}
	if f.fullBlocks == nil {
		return f.index(f.pendingRecords)
	}
	f.fullBlocks <- f.pendingRecords
	f.pendingRecords = <-f.emptyBlocks
	return nil
}

// index puts a block of records into the index.
func (f *BulkLoader) index(page *recordBlock) error {
	err := f.store.replayBlock(page, &f.replay)
	f.replay.collections.forgetOthers()
	return err
}

// add adds the record of the next revision.
func (f *BulkLoader) add() error {
	f.batch.addRecord(f.nextRev, f.recordBuf)
	f.pendingRecords.add(f.nextRev, f.recordBuf)
	f.nextRev.Sub++
	if len(f.pendingRecords.buf) < blockBytes && f.pendingRecords.recordCount < blockRows {
		return nil
	}
	return f.flushPage()
}

// begin begins the next key.
func (f *BulkLoader) begin() {
	if f.nextRev.Sub > 0 {
		f.nextRev = Revision{Main: f.nextRev.Main + 1}
	}
}

// Revision returns the revision of the next record.
func (f *BulkLoader) Revision() Revision { return f.nextRev }

// Put makes a key with a value. If the key was there already, it is replaced, and the index is
// built a second time.
func (f *BulkLoader) Put(db uint32, key []byte, a KeyAttrs, value []byte) error {
	f.begin()
	flags := byte(0)
	if len(value) > inlineMax {
		flags = flagRow
		op := f.batch.newRow('v', f.nextRev, len(value))
		copy(op.Value, value)
		finish(op)
	}
	f.appendKey(db, key, a, flags)
	f.recordBuf = binary.AppendUvarint(f.recordBuf, uint64(len(value)))
	if flags == 0 {
		f.recordBuf = append(f.recordBuf, value...)
	}
	return f.add()
}

// Make makes a key that has elements. They have to be added next.
func (f *BulkLoader) Make(db uint32, key []byte, a KeyAttrs) error {
	f.begin()
	f.currentCollection = collectionHeader{createRevMain: f.nextRev.Main, keyType: uint8(a.Type)}
	f.appendKey(db, key, a, 0)
	f.recordBuf = appendCollection(f.recordBuf, f.nextRev, f.nextRev)
	return f.add()
}

// appendKey begins the record of a key: see appendPut.
func (f *BulkLoader) appendKey(db uint32, key []byte, a KeyAttrs, flags byte) {
	flags |= flagCreated
	if a.DeadlineMillis != 0 {
		flags |= flagDeadline
	}
	f.recordBuf = append(f.recordBuf[:0], recordFormat, kindPut, flags)
	f.recordBuf = binary.AppendUvarint(f.recordBuf, uint64(originalKeyspace(db)))
	f.recordBuf = appendBytes(f.recordBuf, key)
	f.recordBuf = append(f.recordBuf, byte(a.Type), a.EncodingHint)
	f.recordBuf = binary.AppendUvarint(f.recordBuf, 1)
	if a.DeadlineMillis != 0 {
		f.recordBuf = binary.AppendVarint(f.recordBuf, a.DeadlineMillis)
	}
}

// Add adds an element to the key that was made last. Elements of lists and streams come in their
// order.
func (f *BulkLoader) Add(e *Element) error { return f.addElement(e, false) }

// AddStreamMeta adds a metadata element to the stream that was made last.
func (f *BulkLoader) AddStreamMeta(e *Element) error {
	f.batch.requireFormat(streamMetaFormat)
	return f.addElement(e, true)
}

func (f *BulkLoader) addElement(e *Element, meta bool) error {
	f.currentCollection.changeCount++
	f.recordBuf = appendElement(f.recordBuf[:0], &f.currentCollection, e, meta, f.nextRev)
	return f.add()
}
