package mvcc

import (
	"errors"
	"io"

	"github.com/cockroachdb/pebble/v2"
)

// rowReader is the rows of a store on disk, as they are now or were at one moment.
type rowReader interface {
	Get(key []byte) ([]byte, io.Closer, error)
	NewIter(*pebble.IterOptions) (rowIterator, error)
}

// rowSnapshot is the rows of one moment.
type rowSnapshot interface {
	rowReader
	io.Closer
}

// rowIterator is the part of pebble.Iterator that the store uses.
type rowIterator interface {
	First() bool
	Last() bool
	Next() bool
	Prev() bool
	SeekGE(key []byte) bool
	SeekPrefixGE(key []byte) bool
	SeekLT(key []byte) bool
	Valid() bool
	Key() []byte
	Value() []byte
	ValueAndErr() ([]byte, error)
	LazyValue() pebble.LazyValue
	Error() error
	Close() error
}

// rowEngine is the Pebble of a store on disk.
type rowEngine struct{ opaqueDB }

// Get is pebble.DB.Get.
func (e *rowEngine) Get(key []byte) ([]byte, io.Closer, error) { return pebbleOf(e).Get(key) }

// NewIter is pebble.DB.NewIter.
func (e *rowEngine) NewIter(bounds *pebble.IterOptions) (rowIterator, error) {
	return pebbleOf(e).NewIter(bounds)
}

// NewSnapshot is pebble.DB.NewSnapshot.
func (e *rowEngine) NewSnapshot() rowSnapshot { return pebbleSnapshot{pebbleOf(e).NewSnapshot()} }

// NewBatch is pebble.DB.NewBatch.
func (e *rowEngine) NewBatch() rowBatch { return pebbleOf(e).NewBatch() }

// commit writes a batch without waiting for the disk.
func (e *rowEngine) commit(b rowBatch) error { return b.Commit(pebble.NoSync) }

// AsyncFlush is pebble.DB.AsyncFlush.
func (e *rowEngine) AsyncFlush() (<-chan struct{}, error) { return pebbleOf(e).AsyncFlush() }

type pebbleSnapshot struct{ *pebble.Snapshot }

// NewIter is pebble.Snapshot.NewIter.
func (s pebbleSnapshot) NewIter(bounds *pebble.IterOptions) (rowIterator, error) {
	return s.Snapshot.NewIter(bounds)
}

// getCopy returns a copy of a row's value, or nil if there is no such row.
func getCopy(db rowReader, key []byte) ([]byte, error) {
	value, closer, err := db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return append([]byte{}, value...), closer.Close()
}

// eachPebbleRow calls fn with the l or m rows in [from, to), until it returns an error.
func eachPebbleRow(db rowReader, from, to string, fn func(key, value []byte) error) error {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: []byte(from), UpperBound: []byte(to)})
	if err != nil {
		return err
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		err = fn(it.Key(), it.Value())
	}
	return errors.Join(err, it.Close())
}

// eachUnversioned is eachPebbleRow for the committed rows of any store.
func (s *Store) eachUnversioned(from, to string, fn func(key, value []byte) error) error {
	if s.IsInMemory() {
		rows := s.inMemory.committedRows()
		return rows.eachRow(from, to, fn)
	}
	return eachPebbleRow(s.db, from, to, fn)
}
