package command

import (
	"math"
	"slices"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// listMoveOptions has the arguments of LMOVEM and BLMOVEM: how many items move, and between which
// ends. Items that move to the same end of another list arrive in reverse order, unless they move
// in bulk:
//
//	1 2 3 to x y    LEFT LEFT COUNT 2 OBO    2 1 x y    one by one, as with LMOVE
//	                LEFT LEFT COUNT 2 BULK   1 2 x y
//	                LEFT RIGHT COUNT 2       x y 1 2    OBO or BULK
type listMoveOptions struct {
	from, to     keyspace.ListEnd
	count        int
	allOrNothing bool // move count items or none
	keepsOrder   bool
}

// moveOptions reads the two ends from arguments 3 and 4, and the number of items from argument i
// on.
func (a args) moveOptions(i int) (m listMoveOptions, err error) {
	if m.from, err = a.end(3); err != nil {
		return m, err
	}
	if m.to, err = a.end(4); err != nil {
		return m, err
	}
	m.count = 1
	if i == len(a) {
		return m, nil
	}
	m.allOrNothing = a.Is(i, "EXACTLY")
	if !m.allOrNothing && !a.Is(i, "COUNT") || i+3 != len(a) {
		return m, errSyntax
	}
	count, err := a.Int(i + 1)
	if err != nil || count < 1 {
		return m, errCountMin
	}
	m.count = int(min(count, math.MaxInt32))
	m.keepsOrder = a.Is(i+2, "BULK")
	if !m.keepsOrder && !a.Is(i+2, "OBO") {
		return m, errSyntax
	}
	return m, nil
}

func lMoveM(c *WriteCall) (resp.Value, error) {
	m, err := c.moveOptions(5)
	if err != nil {
		return resp.None, err
	}
	v, err := moveItems(c, m)
	if err == ErrBlocked {
		return v, nil
	}
	return v, err
}

func bLMoveM(c *WriteCall) (resp.Value, error) {
	m, err := c.moveOptions(6)
	if err != nil {
		return resp.None, err
	}
	if _, err := c.timeout(5); err != nil {
		return resp.None, err
	}
	return moveItems(c, m)
}

// moveItems moves the items, and replies with them in the order that they have at their
// destination.
func moveItems(c *WriteCall, m listMoveOptions) (resp.Value, error) {
	source, err := c.Tx.List(c.At(1))
	if err != nil {
		return resp.None, err
	}
	if !source.Exists() || m.allOrNothing && source.Len() < m.count {
		return resp.NullArray(), ErrBlocked
	}
	dest, err := c.Tx.List(c.At(2))
	if err != nil {
		return resp.None, errWrongType
	}
	items := source.AtEnd(m.from, m.count)
	if m.from == m.to && !m.keepsOrder {
		slices.Reverse(items)
	}
	if string(c.At(1)) == string(c.At(2)) {
		moveWithin(&source, m, items)
	} else {
		moveTo(&dest, m.to, items)
		for range items {
			source.Drop(m.from)
		}
	}
	c.Tx.Notify(keyspace.ClassList, pushEvent(m.to), c.At(2))
	c.Tx.Notify(keyspace.ClassList, popEvent(m.from), c.At(1))
	source.NotifyIfDeleted()
	reply := make([]resp.Value, len(items))
	for i, item := range items {
		reply[i] = resp.Bulk(item)
	}
	return resp.Array(reply...), nil
}

// moveTo adds items to one end of a list, and keeps their order.
func moveTo(dest *keyspace.ListWriter, to keyspace.ListEnd, items [][]byte) {
	if to == keyspace.Left {
		items = slices.Clone(items)
		slices.Reverse(items)
	}
	dest.Push(to, items...)
}

// moveWithin moves items from one end of a list to the other, or reorders them in place. The list
// never becomes empty, so its key is not recreated.
func moveWithin(l *keyspace.ListWriter, m listMoveOptions, items [][]byte) {
	if m.from != m.to {
		for range items {
			l.Rotate(m.from, m.to)
		}
		return
	}
	first := int64(0)
	if m.from == keyspace.Right {
		first = int64(l.Len() - len(items))
	}
	for i, item := range items {
		if l.Set(first+int64(i), item); m.keepsOrder {
			return // the order stays the same; one write is enough for WATCH to notice the command
		}
	}
}
