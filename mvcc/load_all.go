package mvcc

import (
	"cmp"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// This file reads many cold strings at once. Each Get of Pebble opens the tables and finds the
// block again. One iterator that visits the rows in their order keeps both.

// LoadAll reads cold strings from disk, and leaves out those that cannot be read. It reorders
// items, and needs no lock.
func (s *Store) LoadAll(items []Item) []LoadedValue {
	var db rowReader = s.db
	if len(items) > 1 && !s.IsInMemory() {
		defer s.logFiles.unpin(s.logFiles.pin()) // before the iterator fixes the references
		rows, err := s.db.NewIter(&pebble.IterOptions{LowerBound: []byte{'v'}, UpperBound: []byte{'v' + 1}})
		if err != nil {
			return nil
		}
		defer rows.Close() // its error is that of a value which is left out
		db = &valueRowSeeker{s.db, rows}
		slices.SortFunc(items, func(a, b Item) int { return a.valueRowRev.Compare(b.valueRowRev) })
	}
	loaded := make([]LoadedValue, 0, len(items))
	for i := range items {
		it := &items[i]
		if value, err := s.loadFrom(db, *it); err == nil {
			loaded = append(loaded, LoadedValue{KeyHandle: it.KeyHandle, ModRev: it.ModRev, Value: value})
		}
	}
	return loaded
}

// valueRowSeeker is a rowReader that gets v rows through an iterator.
type valueRowSeeker struct {
	rowReader
	valueRows rowIterator
}

// Get returns a value that is valid until the next call.
func (r *valueRowSeeker) Get(key []byte) ([]byte, io.Closer, error) {
	if key[0] != 'v' {
		return r.rowReader.Get(key)
	}
	if !r.valueRows.SeekPrefixGE(key) { // the prefix is the whole key
		return nil, nil, cmp.Or(r.valueRows.Error(), pebble.ErrNotFound)
	}
	value, err := r.valueRows.ValueAndErr()
	return value, io.NopCloser(nil), err
}
