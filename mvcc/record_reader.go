package mvcc

import (
	"errors"
	"io"

	"github.com/cockroachdb/pebble/v2"
)

// recordReader reads the changes from the compacted revision on, from a disk or from memory.
type recordReader interface {
	io.Closer
	// eachRecord calls fn with the records of the main revisions from..last, in order, until it
	// returns an error.
	eachRecord(from, last uint64, fn func(rev Revision, record []byte) error) error
	// readPatch returns a copy of a p row's value, or nil if the revision has none.
	readPatch(row, rev Revision) ([]byte, error)
	// readSuperseded reads the record of the version that a resolved change has superseded.
	readSuperseded(l *FeedChange) (diskRecord, error)
	// readSharedValue reads the value of a resolved change whose record shares it.
	readSharedValue(l *FeedChange) ([]byte, error)
}

// openRecords returns a reader of what is committed now. It needs no lock.
func (s *Store) openRecords() recordReader {
	if m := s.inMemory; m != nil {
		return logReader{&m.log, &m.values, func(rev Revision) bool { return rev.Main <= s.Compacted() }}
	}
	return pebbleRecords{s, s.db.NewSnapshot()}
}

// pebbleRecords is the recordReader of a store on disk.
type pebbleRecords struct {
	store *Store
	rowSnapshot
}

func (r pebbleRecords) eachRecord(from, last uint64, fn func(rev Revision, record []byte) error) error {
	rows, err := recordRowsFrom(r.rowSnapshot, from, last)
	if err != nil {
		return err
	}
	err = rows.each(func(rev Revision, record []byte) error {
		if rev.Main < from || rev.Main > last {
			return nil
		}
		return fn(rev, record)
	})
	if closeErr := rows.close(); closeErr != nil && (err == nil || errors.Is(err, errEnough)) {
		return closeErr
	}
	return err
}

func (r pebbleRecords) readPatch(row, rev Revision) ([]byte, error) {
	return getCopy(r.rowSnapshot, appendPatchKey(nil, row, rev))
}

func (r pebbleRecords) readSuperseded(l *FeedChange) (diskRecord, error) {
	return r.store.readRecordOf(r.rowSnapshot, l.supersededRev)
}

func (r pebbleRecords) readSharedValue(l *FeedChange) ([]byte, error) {
	return r.store.readSharedValue(r.rowSnapshot, &l.record)
}

// recordRowsFrom returns the rows with the records of the main revisions from..last. The first row
// may begin with earlier records.
func recordRowsFrom(db rowReader, from, last uint64) (*recordRowIterator, error) {
	w := &recordRowIterator{}
	for _, kind := range []byte{'r', 'c'} {
		it, err := db.NewIter(&pebble.IterOptions{LowerBound: []byte{kind}, UpperBound: appendRowKey(nil, kind, Revision{Main: last + 1})})
		if err != nil {
			return nil, errors.Join(err, w.close())
		}
		first := appendRowKey(nil, kind, Revision{Main: from})
		if kind == 'r' || !it.SeekLT(append(first, 0)) && it.Error() == nil { // a seek clears the error
			it.SeekGE(first)
		}
		w.iterators = append(w.iterators, it)
	}
	return w, nil
}

// each calls fn with the records of the rows, in order, until it returns an error.
func (i *recordRowIterator) each(fn func(rev Revision, record []byte) error) error {
	for ok := i.pick(); ok; ok = i.next() {
		rev, err := rowRevision(i.current.Key())
		if err != nil {
			return err
		}
		if i.current.Key()[0] == 'r' {
			if err := fn(rev, i.current.Value()); err != nil {
				return err
			}
			continue
		}
		r := readChunk(rev, i.current.Value())
		for record, more := r.next(); more; record, more = r.next() {
			if err := fn(r.rev, record); err != nil {
				return err
			}
		}
		if err := r.err(); err != nil {
			return err
		}
	}
	return i.err()
}
