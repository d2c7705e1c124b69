package keyspace

import "github.com/redoubt-db/redoubt/mvcc"

// bulkTrimMin is the number of elements from which a removal at one end of a list or stream is a
// single change. Fewer elements are removed one by one, which frees their values at once; the
// values of a bulk trim stay in memory until compaction. The result of log entries depends on this
// number, so it must never change.
const bulkTrimMin = 128

// popMany removes n elements from one end of a list or stream, which must have that many.
func (w *collectionWriter) popMany(n int, last bool) {
	if n >= bulkTrimMin && w.tx.Since(SemanticsOfBulkTrim) {
		w.tx.storeTx.Trim(&w.item, last, n)
		return
	}
	w.Reserve(n)
	for range n {
		w.tx.storeTx.Pop(&w.item, last)
	}
}

// bulkPopMin is bulkTrimMin for pops. It is higher because queues are drained by pops all the time,
// and their items should be freed promptly. It must never change either.
const bulkPopMin = 10_000

// NeedsBulkPop reports whether a pop of n items has to use BulkPop.
func (l *ListWriter) NeedsBulkPop(n int) bool {
	return n >= bulkPopMin && l.tx.Since(SemanticsOfLongPops)
}

// BulkPop removes n items from one end in a single change. The list must have that many. If visit
// is not nil, it is first called with each item, starting at that end.
func (l *ListWriter) BulkPop(end ListEnd, n int, visit func(item []byte)) {
	l.tx.storeTx.Expect(n)
	left, c := n, l.collectionForScan()
	each := func(e *mvcc.Element) bool {
		l.tx.stepMeter.chargeWalk(1)
		if l.tx.storeTx.Allowance().Charge(e.Len()); visit != nil {
			visit(l.value(e))
		}
		left--
		return left > 0
	}
	if end == Left {
		c.Ascend(0, each)
	} else {
		c.Descend(c.Len()-1, each)
	}
	if n == c.Len() {
		l.deleteKey()
	} else {
		l.tx.storeTx.Trim(&l.item, end == Right, n)
	}
}
