package mvcc

import (
	"io"

	"github.com/cockroachdb/pebble/v2"
)

// rowReader is the rows of a store, as they are now or were at one moment.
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

// rowEngine holds the rows of a store: in Pebble, or in memory if the store is on a MemoryFS.
// Pebble then stays empty, and only makes the batches.
type rowEngine struct {
	opaqueDB
	memory *memoryRows // may be nil
}

// Get is pebble.DB.Get.
func (e *rowEngine) Get(key []byte) ([]byte, io.Closer, error) {
	if e.memory == nil {
		return pebbleOf(e).Get(key)
	}
	view := e.memory.newView()
	defer view.Close()
	return view.Get(key)
}

// NewIter is pebble.DB.NewIter.
func (e *rowEngine) NewIter(bounds *pebble.IterOptions) (rowIterator, error) {
	if e.memory == nil {
		return pebbleOf(e).NewIter(bounds)
	}
	view := e.memory.newView()
	defer view.Close()
	return view.NewIter(bounds)
}

// NewSnapshot is pebble.DB.NewSnapshot.
func (e *rowEngine) NewSnapshot() rowSnapshot {
	if e.memory == nil {
		return pebbleSnapshot{pebbleOf(e).NewSnapshot()}
	}
	return e.memory.newView()
}

// NewBatch is pebble.DB.NewBatch.
func (e *rowEngine) NewBatch() rowBatch { return pebbleOf(e).NewBatch() }

// commit writes a batch without waiting for the disk.
func (e *rowEngine) commit(b rowBatch) error {
	if e.memory == nil {
		return b.Commit(pebble.NoSync)
	}
	return e.memory.commit(b)
}

// AsyncFlush is pebble.DB.AsyncFlush.
func (e *rowEngine) AsyncFlush() (<-chan struct{}, error) {
	if e.memory == nil {
		return pebbleOf(e).AsyncFlush()
	}
	done := make(chan struct{})
	close(done)
	return done, nil
}

type pebbleSnapshot struct{ *pebble.Snapshot }

// NewIter is pebble.Snapshot.NewIter.
func (s pebbleSnapshot) NewIter(bounds *pebble.IterOptions) (rowIterator, error) {
	return s.Snapshot.NewIter(bounds)
}
