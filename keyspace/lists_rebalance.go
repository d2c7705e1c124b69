package keyspace

import "github.com/redoubt-db/redoubt/mvcc"

// If clients insert alternately before and after the most recently inserted item, the fractions in
// that gap grow by a digit every few inserts. When one would become too long, the surrounding items
// get new, evenly spaced positions. Moving the whole list would block all clients. Moving only the
// nearest few items would not help for long, because they would share a smaller gap each time. So
// the window doubles until its items fit with short fractions. The larger the window, the shorter
// its fractions must be:
//
//	256 items on either side   with fractions of 48 digits
//	512                        of 47
//	...
//
// With one more digit, two neighbors in such a window have space between them for half as many
// items as the window has. So half of the window becomes too narrow again only when it is full of
// new items. Therefore an insert costs three to seven changes on average, however long the list is
// and wherever the next items go. The cost of a single insert is limited by the number of earlier
// inserts into that gap: it takes at least a few thousand of them before a larger window moves, and
// usually far more.
const (
	// rebalanceRadius is the number of items on either side in the smallest window. About as many
	// are inserted before the next rebalance. So the window ends among items that were evenly
	// spaced, and its gap is hardly smaller than before.
	rebalanceRadius = 256
	rebalanceDigits = 48 // length of a fraction in that window; later inserts can grow it up to fractionMax
)

// rebalance gives new positions to the items around a rank, so that a new item of that rank fits.
func (l *ListWriter) rebalance(rank int) {
	for radius, digits := rebalanceRadius, rebalanceDigits; ; radius, digits = 2*radius, digits-1 {
		from, to := max(rank-radius, 0), min(rank+radius, l.Len())
		low, high := l.boundsAround(from, to)
		if positions := spread(low, high, to-from, digits); positions != nil {
			l.reposition(from, positions)
			return
		}
	}
}

// boundsAround returns the positions between which the items with the ranks from..to-1 lie. At an
// end of the list, the range is wide enough for whole numbers.
func (l *ListWriter) boundsAround(from, to int) (low, high mvcc.Element) {
	c, width := l.collection(), uint64(to-from+1)
	low, hasLow := c.At(from - 1)
	high, hasHigh := c.At(to)
	switch {
	case !hasLow && !hasHigh:
		low.OrderKey, high.OrderKey = listMiddle, listMiddle+width
	case !hasLow:
		low.OrderKey = high.OrderKey - width
	case !hasHigh:
		high.OrderKey = low.OrderKey + width
	}
	return low, high
}

// reposition gives new positions to the items starting at a rank, in the same order. It removes all
// of them before it puts the first back, because a new position may be the old one of another item.
func (l *ListWriter) reposition(from int, positions []mvcc.Element) {
	items := l.copyItems(from, len(positions))
	for _, e := range items {
		l.tx.storeTx.DeleteElement(l.item.KeyHandle, e)
	}
	for i, e := range items {
		positions[i].Value = e.Value
		l.tx.storeTx.PutElement(l.item.KeyHandle, positions[i])
	}
}

// copyItems returns copies of n items starting at a rank, with their positions.
func (l *ListWriter) copyItems(from, n int) []mvcc.Element {
	items := make([]mvcc.Element, 0, n)
	l.collection().Ascend(from, func(e *mvcc.Element) bool {
		items = append(items, mvcc.Element{
			OrderKey: e.OrderKey, Name: append([]byte(nil), e.Name...), Value: append([]byte(nil), l.value(e)...),
		})
		return len(items) < n
	})
	return items
}
