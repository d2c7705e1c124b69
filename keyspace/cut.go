package keyspace

import "github.com/redoubt-db/redoubt/mvcc"

// cutLeast is the number of elements from which a removal at one end of a list or stream is a single change. Fewer elements are removed one
// by one: their values leave memory at once then, while those of a cut stay until history ends. The result of log entries depends on this
// number, so it never changes.
const cutLeast = 128

// popMany removes n elements from one end of a list or stream, which must have that many.
func (e *elements) popMany(n int, last bool) {
	if n >= cutLeast && e.tx.Since(SemanticsOfCuts) {
		e.tx.mv.Cut(&e.it, last, n)
		return
	}
	e.Reserve(n)
	for range n {
		e.tx.mv.Pop(&e.it, last)
	}
}

// popCutLeast is cutLeast for pops. It is higher, since queues are emptied by pops all the time, and their items should leave memory. It never
// changes either.
const popCutLeast = 10_000

// Cuts reports whether a pop of n items has to use Cut.
func (l *List) Cuts(n int) bool { return n >= popCutLeast && l.tx.Since(SemanticsOfLongPops) }

// Cut removes n items at an end in one change. The list must have that many. Unless show is nil, it sees them first, beginning at that end.
func (l *List) Cut(end End, n int, show func(item []byte)) {
	l.tx.mv.Expect(n)
	left, c := n, l.searched()
	each := func(e *mvcc.Element) bool {
		l.tx.work.walk(1)
		if l.tx.mv.Allowance().Take(e.Len()); show != nil {
			show(l.value(e))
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
		l.end()
	} else {
		l.tx.mv.Cut(&l.it, end == Right, n)
	}
}
