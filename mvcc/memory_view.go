package mvcc

import (
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2"
)

// iteratorRowsMax is how many rows an iterator takes from the tree at a time.
const iteratorRowsMax = 32

var errViewRevoked = fmt.Errorf("%w: too much of the data was replaced meanwhile, and there is no memory to keep it", ErrCompacted)

// memoryView is a rowSnapshot of memoryRows, whose mutex guards it.
type memoryView struct {
	rows      *memoryRows
	tree      opaqueTree // of memoryRow; nil when it has ended
	number    uint64     // counts the views from 1
	newestRev uint64
	readers   int // open iterators
	isClosed  bool

	pinnedSlots []retiredSlot
	pinnedBytes int64 // of the deleted rows that it keeps
}

func (t *memoryRows) newView() *memoryView {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.viewCount++
	v := &memoryView{rows: t, tree: treeOf[memoryRow](t.tree).Clone(), number: t.viewCount, newestRev: t.newestRev}
	t.views = append(t.views, v)
	return v
}

// Close ends the view. Its iterators stay valid.
func (v *memoryView) Close() error {
	v.rows.mu.Lock()
	defer v.rows.mu.Unlock()
	if v.isClosed = true; v.readers == 0 {
		v.rows.dropView(v)
	}
	return nil
}

// Get implements rowReader.
func (v *memoryView) Get(key []byte) ([]byte, io.Closer, error) {
	it, err := v.newIterator()
	if err != nil {
		return nil, nil, err
	}
	r, found := treeOf[memoryRow](it.tree).Get(rowWithKey(key))
	if !found {
		_ = it.Close() // it never fails
		return nil, nil, pebble.ErrNotFound
	}
	return r.value(), it, nil
}

// NewIter is pebble.Snapshot.NewIter.
func (v *memoryView) NewIter(bounds *pebble.IterOptions) (rowIterator, error) {
	it, err := v.newIterator()
	if err != nil {
		return nil, err
	}
	if it.lower = rowWithKey(bounds.GetLowerBound()); bounds.GetUpperBound() != nil {
		it.upper = rowWithKey(bounds.GetUpperBound())
	}
	return it, nil
}

func (v *memoryView) newIterator() (*memoryIterator, error) {
	v.rows.mu.Lock()
	defer v.rows.mu.Unlock()
	if v.tree == nil {
		return nil, errViewRevoked
	}
	v.readers++
	return &memoryIterator{view: v, tree: v.tree, upper: rowWithKey([]byte{0xff})}, nil
}

// memoryIterator is a rowIterator. Its methods are those of pebble.Iterator.
type memoryIterator struct {
	view         *memoryView
	tree         opaqueTree
	lower, upper memoryRow
	rows         []memoryRow // the current row, and some that follow it; empty if there is none
	rowsBuf      []memoryRow
	keyBuf       []byte
	isExhausted  bool // there is no current row because of the upper bound, and not the lower one
}

// forward moves to the first row from one on, and skips as many rows.
func (it *memoryIterator) forward(from memoryRow, skipped, count int) bool {
	if rowLess(from, it.lower) {
		from = it.lower
	}
	it.rowsBuf = it.rowsBuf[:0]
	treeOf[memoryRow](it.tree).AscendRange(from, it.upper, func(r memoryRow) bool {
		it.rowsBuf = append(it.rowsBuf, r)
		return len(it.rowsBuf) < skipped+count
	})
	it.rows, it.isExhausted = it.rowsBuf[min(skipped, len(it.rowsBuf)):], true
	return it.Valid()
}

// backward moves to the last row before one.
func (it *memoryIterator) backward(before memoryRow) bool {
	if rowLess(it.upper, before) {
		before = it.upper
	}
	it.rows, it.isExhausted = it.rowsBuf[:0], false
	treeOf[memoryRow](it.tree).DescendLessOrEqual(before, func(r memoryRow) bool {
		isBefore := rowLess(r, before)
		if isBefore && !rowLess(r, it.lower) {
			it.rows = append(it.rows, r)
		}
		return !isBefore
	})
	return it.Valid()
}

func (it *memoryIterator) First() bool            { return it.forward(it.lower, 0, 1) }
func (it *memoryIterator) Last() bool             { return it.backward(it.upper) }
func (it *memoryIterator) SeekGE(key []byte) bool { return it.forward(rowWithKey(key), 0, 1) }
func (it *memoryIterator) SeekLT(key []byte) bool { return it.backward(rowWithKey(key)) }

func (it *memoryIterator) SeekPrefixGE(key []byte) bool {
	return it.SeekGE(key) && !rowLess(rowWithKey(key), it.rows[0])
}

func (it *memoryIterator) Next() bool {
	switch len(it.rows) {
	case 0:
		return !it.isExhausted && it.First()
	case 1:
		return it.forward(it.rows[0], 1, iteratorRowsMax)
	}
	it.rows = it.rows[1:]
	return true
}

func (it *memoryIterator) Prev() bool {
	if !it.Valid() {
		return it.isExhausted && it.Last()
	}
	return it.backward(it.rows[0])
}

func (it *memoryIterator) Key() []byte {
	it.keyBuf = it.rows[0].appendKey(it.keyBuf[:0])
	return it.keyBuf
}

func (it *memoryIterator) Valid() bool                  { return len(it.rows) > 0 }
func (it *memoryIterator) Value() []byte                { return it.rows[0].value() }
func (it *memoryIterator) ValueAndErr() ([]byte, error) { return it.Value(), nil }
func (it *memoryIterator) LazyValue() pebble.LazyValue {
	return pebble.LazyValue{ValueOrHandle: it.Value()}
}
func (it *memoryIterator) Error() error { return nil }

func (it *memoryIterator) Close() error {
	v := it.view
	v.rows.mu.Lock()
	defer v.rows.mu.Unlock()
	if v.readers--; v.readers == 0 && v.isClosed {
		v.rows.dropView(v)
	}
	return nil
}
