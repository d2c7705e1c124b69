package mvcc

import (
	"errors"
)

// memtableRowOverhead estimates what a row takes in a memtable in addition to its bytes: links,
// lengths, the sequence number.
const memtableRowOverhead = 40

// MemtableBytesWritten returns about how many bytes were written to memtables since
// ReleaseMemtables. The process keeps that memory, since memtables are reused. Any goroutine may
// call it.
func (s *Store) MemtableBytesWritten() int64 { return s.memtableBytes.Load() }

// ReleaseMemtables flushes the memtables and returns their memory to the system; only their
// addresses stay reserved. It is meant for an idle store, since the next writes make the system
// zero that memory again. It may run concurrently with everything except Close, and gives up when
// stop is closed.
//
// One flush frees nothing, since Pebble keeps a flushed memtable for reuse. It keeps one at a time,
// the last one that its readers released, and frees the previous one. So ReleaseMemtables flushes
// three memtables in a row and holds an iterator on each during its flush: the two that were
// written to, and an empty one created after them. It closes the iterators in that order, so that
// the empty memtable is the one that Pebble keeps.
func (s *Store) ReleaseMemtables(stop <-chan struct{}) (err error) {
	if s.IsInMemory() {
		return nil
	}
	var readers [3]rowIterator
	defer func() {
		for _, r := range readers {
			if r != nil {
				err = errors.Join(err, r.Close())
			}
		}
	}()
	s.memtableBytes.Store(0)
	for i := range readers {
		if readers[i], err = s.db.NewIter(nil); err != nil {
			return err
		}
		flushed, err := s.db.AsyncFlush()
		if err != nil {
			return err
		}
		select {
		case <-flushed:
		case <-stop:
			return ErrStopped
		}
	}
	return nil
}
