package keyspace

import (
	"math"

	"github.com/redoubt-db/redoubt/mvcc"
)

// Each item of a list has a position: a number, followed by a fraction that is almost always empty.
// Pushes continue the numbers at either end, so neighbors are usually one apart. An inserted item
// gets a number between those of its neighbors, or a fraction if there is no such number.
//
//	RPUSH l a b c; LPUSH l z           z 99, a 100, b 101, c 102
//	LINSERT l BEFORE c x               x 101 + ffc00000
//	LREM l 0 a; LINSERT l BEFORE b y   y 100
//
// Moving or overwriting an item does not affect the records of other items: LSET is one change, and
// LTRIM is one change for each removed item, or a single change for many: see popMany.
const listMiddle = 1 << 63 // the position of a list's first item

// ListEnd is one end of a list.
type ListEnd uint8

const (
	Left ListEnd = iota + 1
	Right
)

// ListWriter is a handle for changing the list at a key.
type ListWriter struct{ collectionWriter }

// List returns the list at key, which may be absent; ErrWrongType if it is another type.
func (tx *Tx) List(key []byte) (ListWriter, error) {
	e, err := tx.elements(key, mvcc.List)
	return ListWriter{e}, err
}

// NewList returns an empty list at key. Its first item replaces whatever the key has.
func (tx *Tx) NewList(key []byte) ListWriter { return ListWriter{tx.newElements(key, mvcc.List)} }

// Push adds items at an end, one after the other, and returns the new length.
func (l *ListWriter) Push(end ListEnd, items ...[]byte) int {
	pos := uint64(listMiddle)
	e, some := l.peek(end)
	if some && end == Left {
		pos = e.OrderKey - 1
	} else if some {
		pos = e.OrderKey + 1
	}
	for _, item := range items {
		if !l.keyExists {
			l.create(HintCompact)
		}
		l.tx.chargeLongElement(len(item))
		l.tx.storeTx.Push(&l.item, end == Right, mvcc.Element{OrderKey: pos, Value: item})
		pos++
		if end == Left {
			pos -= 2
		}
	}
	return l.Len()
}

// peek returns the element at an end, if there is one. It is valid until the next change.
func (l *ListWriter) peek(end ListEnd) (mvcc.Element, bool) {
	if !l.keyExists {
		return mvcc.Element{}, false
	}
	return l.tx.storeTx.End(&l.item, end == Right)
}

// Peek returns the item at an end. It is valid until the next change.
func (l *ListWriter) Peek(end ListEnd) ([]byte, bool) {
	e, ok := l.peek(end)
	return l.value(&e), ok
}

// Pop removes and returns the item at an end. It is valid until the request ends.
func (l *ListWriter) Pop(end ListEnd) ([]byte, bool) {
	switch l.Len() {
	case 0:
		return nil, false
	case 1:
		e, _ := l.peek(end)
		item := append([]byte{}, l.value(&e)...)
		l.deleteKey()
		return item, true
	}
	e := l.tx.storeTx.Pop(&l.item, end == Right)
	return l.value(&e), true
}

// Drop is Pop without a result, so it does not read an item that is on disk.
func (l *ListWriter) Drop(end ListEnd) {
	switch l.Len() {
	case 0:
	case 1:
		l.deleteKey()
	default:
		l.tx.storeTx.Pop(&l.item, end == Right)
	}
}

// Rotate moves the item at one end of the list to the other end. The key stays the same even if it
// has no other item. The list must not be empty.
func (l *ListWriter) Rotate(from, to ListEnd) {
	e, _ := l.peek(from)
	pos, name, item := e.OrderKey, append([]byte(nil), e.Name...), append([]byte{}, l.value(&e)...)
	if from == to || l.Len() < 2 { // the item stays in place, but counts as written for clients that WATCH the key, as in Redis
		l.put(mvcc.Element{OrderKey: pos, Name: name, Value: item})
		return
	}
	l.Push(to, item)
	l.remove(mvcc.Element{OrderKey: pos, Name: name})
}

// AtEnd returns copies of the last n items at an end, or of all if there are fewer, in the list's
// order.
func (l *ListWriter) AtEnd(end ListEnd, n int) [][]byte {
	items := make([][]byte, 0, min(n, l.Len()))
	if cap(items) == 0 {
		return items
	}
	from := 0
	if end == Right {
		from = l.Len() - cap(items)
	}
	l.collectionForScan().Ascend(from, func(e *mvcc.Element) bool {
		l.tx.stepMeter.chargeBudgeted(stepsPerSortedItem + e.Len()/bytesPerStep) // it is copied, and is part of the reply
		items = append(items, append([]byte{}, l.value(e)...))
		return len(items) < cap(items)
	})
	return items
}

// Index turns an index that may count from the end into a rank. It returns false if there is no
// such item.
func Index(i int64, n int) (int, bool) {
	if i < 0 {
		i += int64(n)
	}
	return int(i), i >= 0 && i < int64(n)
}

// Set overwrites the item at an index. It returns false if there is none.
func (l *ListWriter) Set(index int64, item []byte) bool {
	i, ok := Index(index, l.Len())
	if !ok {
		return false
	}
	e, _ := l.collection().At(i)
	l.put(mvcc.Element{OrderKey: e.OrderKey, Name: e.Name, Value: item})
	return true
}

// Insert inserts item next to the first one that equals pivot. It returns false if there is none.
func (l *ListWriter) Insert(before bool, pivot, item []byte) bool {
	if !l.keyExists {
		return false
	}
	rank, found := -1, false
	l.collectionForScan().Ascend(0, func(e *mvcc.Element) bool {
		rank++
		found = l.itemEquals(e, pivot)
		return !found
	})
	if !found {
		return false
	}
	if !before {
		rank++
	}
	l.insertAt(rank, item)
	return true
}

// insertAt inserts item at that rank of a list that is not empty.
func (l *ListWriter) insertAt(rank int, item []byte) {
	pos := l.positionForRank(rank)
	if len(pos.Name) > fractionMax {
		l.rebalance(rank)
		pos = l.positionForRank(rank)
	}
	pos.Value = item
	l.put(pos)
}

// itemEquals reports whether an element has that value. It reads the disk only if the lengths are
// equal.
func (l *ListWriter) itemEquals(e *mvcc.Element, item []byte) bool {
	l.tx.stepMeter.chargeWalk(1)
	if e.Len() != len(item) {
		return false
	}
	l.tx.stepMeter.chargeRead(len(item))
	if len(item) >= coldValueMin {
		l.tx.stepMeter.budget.chargeColdLoad(l.Len(), len(item))
	}
	return string(l.value(e)) == string(item)
}

// positionForRank returns a position for a new item of that rank.
func (l *ListWriter) positionForRank(rank int) mvcc.Element {
	c := l.collection()
	left, hasLeft := c.At(rank - 1)
	right, hasRight := c.At(rank)
	switch {
	case !hasLeft:
		return mvcc.Element{OrderKey: right.OrderKey - 1}
	case !hasRight:
		return mvcc.Element{OrderKey: left.OrderKey + 1}
	case right.OrderKey-left.OrderKey > 1:
		return mvcc.Element{OrderKey: left.OrderKey + 1}
	case right.OrderKey-left.OrderKey == 1:
		right.Name = nil // every position that starts with left's number is before right
	}
	return mvcc.Element{OrderKey: left.OrderKey, Name: fraction(left.Name, right.Name, insertsNearLeft(&left, &right))}
}

// insertsNearLeft reports whether a new item goes close to its left neighbor, which leaves space on
// its right for the next one. It chooses the neighbor that was written last. That works both when
// items are inserted next to the same pivot, and when each is inserted next to the previous one:
//
//	BEFORE p a, BEFORE p b    a b . . . . p
//	BEFORE p a, BEFORE a b    . . . . b a p
func insertsNearLeft(left, right *mvcc.Element) bool {
	return left.RevMain > right.RevMain || left.RevMain == right.RevMain && left.RevSub > right.RevSub
}

// Remove removes items that equal item: the first count from the left, the first -count from the
// right, or all if count is 0. It returns how many.
func (l *ListWriter) Remove(count int64, item []byte) (removed int) {
	if !l.keyExists {
		return 0
	}
	type position struct {
		major    uint64
		fraction string
	}
	var found []position
	limit := max(count, -count)
	if count == math.MinInt64 {
		limit = math.MaxInt64
	}
	collect := func(e *mvcc.Element) bool {
		if l.itemEquals(e, item) {
			found = appendYielding(found, position{e.OrderKey, string(e.Name)})
		}
		return count == 0 || int64(len(found)) < limit
	}
	if count < 0 {
		l.collectionForScan().Descend(l.Len()-1, collect)
	} else {
		l.collectionForScan().Ascend(0, collect)
	}
	l.Reserve(len(found))
	for _, at := range found {
		l.remove(mvcc.Element{OrderKey: at.major, Name: []byte(at.fraction)})
	}
	return len(found)
}

// Trim keeps the items of the ranks from start to stop, both included. If there are none, it
// deletes the key.
func (l *ListWriter) Trim(start, stop int64) {
	n := l.Len()
	from, to, ok := Span(start, stop, n)
	switch {
	case n == 0:
		return
	case !ok:
		l.deleteKey()
		return
	}
	l.popMany(n-1-to, true)
	l.popMany(from, false)
}

// Span turns a range of indexes that may count from the end into ranks, both included. It returns
// false if the range is empty.
func Span(start, stop int64, n int) (from, to int, ok bool) {
	size := int64(n)
	if start < 0 {
		start = max(start+size, 0)
	}
	if stop < 0 {
		stop += size
	}
	stop = min(stop, size-1)
	return int(min(start, size)), int(max(stop, -1)), start <= stop && start < size
}
