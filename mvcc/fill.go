package mvcc

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// Filler writes the initial content of a new store, such as the data of another server.
// Transactions would cost several times as much per key, because they keep undo entries and a
// history that nobody will read. Instead, a Filler writes the records that startup would find, and
// indexes them with the same code as startup (replay.go). So a filled store is in the same state as
// after a restart.
//
// Each key takes a main revision, and its elements take the sub revisions. Everything except the
// final state is compacted.
type Filler struct {
	s      *Store
	b      *Batch
	next   Revision
	page   *block     // records for the index
	coll   collection // the collection being filled; only the fields that its records need
	record []byte

	full, spare chan *block // to and from the goroutine that builds the index; nil if there is none
	replay      replayer
}

// pagesMax is how many blocks of records may wait for the index.
const pagesMax = 4

// Fill gives a new store the content that produce makes. It returns when all of it is in the store,
// but only the next Flush makes it durable. After an error the store must not be used.
func (s *Store) Fill(produce func(f *Filler) error) error {
	if s.current != 0 || s.applied.Load() != 0 {
		panic(fmt.Sprintf("mvcc: a store of revision %d is to be filled", s.current))
	}
	f := &Filler{s: s, b: s.Begin(), next: Revision{Main: 1}, page: &block{}}
	s.compacted = math.MaxUint64 // the records that follow leave no history
	s.filling = &names{spaces: map[Keyspace]*spaceNames{}}
	f.replay.last = math.MaxUint64
	if err := f.run(produce); err != nil {
		return errors.Join(fmt.Errorf("fill %s: %w", s.o.Dir, err), f.b.db.Close())
	}
	s.run(2, func(job int) {
		if job == 0 {
			s.buildTrees()
		} else {
			s.buildTables()
		}
	})
	f.begin()
	s.current, s.compacted = f.next.Main-1, f.next.Main-1
	twice := s.filling.hasDuplicate
	s.filling = nil
	if err := f.b.Commit(0); err != nil {
		return err
	}
	s.oldest.Store(s.compacted)
	if !twice {
		return nil
	}
	s.release()
	s.chunks = chunks{}
	return s.reindex(&state{revision: s.current, compacted: s.current})
}

// run runs produce, and builds the index on another goroutine meanwhile if Options.Run can do that.
func (f *Filler) run(produce func(f *Filler) error) (err error) {
	if f.s.o.Run == nil {
		return errors.Join(produce(f), f.flushPage())
	}
	f.full, f.spare = make(chan *block, pagesMax), make(chan *block, pagesMax)
	for range pagesMax - 1 {
		f.spare <- &block{}
	}
	var wrong error
	f.s.o.Run(2, func(job int) {
		if job == 0 {
			err = errors.Join(produce(f), f.flushPage())
			close(f.full)
			return
		}
		for page := range f.full {
			if wrong == nil {
				wrong = f.index(page)
			}
			f.spare <- page
		}
	})
	return errors.Join(err, wrong)
}

// flushPage passes the records to the index, and their rows to Pebble.
func (f *Filler) flushPage() error {
	f.b.closeChunk()
	rows := f.b.db
	f.b.db = f.s.db.NewBatch()
	if err := f.b.commitRows(rows); err != nil {
		return err
	}
	if f.full == nil {
		return f.index(f.page)
	}
	f.full <- f.page
	f.page = <-f.spare
	return nil
}

// index puts a block of records into the index.
func (f *Filler) index(page *block) error {
	err := f.s.replayBlock(page, &f.replay)
	f.replay.collections.forgetOthers()
	return err
}

// add adds the record of the next revision.
func (f *Filler) add() error {
	f.b.addRecord(f.next, f.record)
	f.page.add(f.next, f.record)
	f.next.Sub++
	if len(f.page.buf) < blockBytes && f.page.rows < blockRows {
		return nil
	}
	return f.flushPage()
}

// begin begins the next key.
func (f *Filler) begin() {
	if f.next.Sub > 0 {
		f.next = Revision{Main: f.next.Main + 1}
	}
}

// Revision returns the revision of the next record.
func (f *Filler) Revision() Revision { return f.next }

// Put makes a key with a value. If the key was there already, it is replaced, and the index is
// built a second time.
func (f *Filler) Put(db uint32, key []byte, a Attr, value []byte) error {
	f.begin()
	flags := byte(0)
	if len(value) > inlineMax {
		flags = flagRow
		op := f.b.newRow('v', f.next, len(value))
		copy(op.Value, value)
		finish(op)
	}
	f.appendKey(db, key, a, flags)
	f.record = binary.AppendUvarint(f.record, uint64(len(value)))
	if flags == 0 {
		f.record = append(f.record, value...)
	}
	return f.add()
}

// Make makes a key that has elements. They have to be added next.
func (f *Filler) Make(db uint32, key []byte, a Attr) error {
	f.begin()
	f.coll = collection{idMain: f.next.Main, typ: uint8(a.Type)}
	f.appendKey(db, key, a, 0)
	f.record = appendCollection(f.record, f.next, f.next)
	return f.add()
}

// appendKey begins the record of a key: see appendPut.
func (f *Filler) appendKey(db uint32, key []byte, a Attr, flags byte) {
	flags |= flagCreated
	if a.Deadline != 0 {
		flags |= flagDeadline
	}
	f.record = append(f.record[:0], recordFormat, kindPut, flags)
	f.record = binary.AppendUvarint(f.record, uint64(originalKeyspace(db)))
	f.record = appendBytes(f.record, key)
	f.record = append(f.record, byte(a.Type), a.Hint)
	f.record = binary.AppendUvarint(f.record, 1)
	if a.Deadline != 0 {
		f.record = binary.AppendVarint(f.record, a.Deadline)
	}
}

// Add adds an element to the key that was made last. Elements of lists and streams come in their
// order.
func (f *Filler) Add(e *Element) error { return f.addElement(e, false) }

// AddStreamMeta adds a metadata element to the stream that was made last.
func (f *Filler) AddStreamMeta(e *Element) error {
	f.b.requireFormat(streamMetaFormat)
	return f.addElement(e, true)
}

func (f *Filler) addElement(e *Element, meta bool) error {
	f.coll.changes++
	f.record = appendElement(f.record[:0], &f.coll, e, meta, f.next)
	return f.add()
}
