package command

import (
	"math"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// Errors of list commands.
const (
	errRank Error = "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start " +
		"from the end of the list"
	errLPos       Error = "ERR COUNT can't be negative"
	errLPosMax    Error = "ERR MAXLEN can't be negative"
	errIndex      Error = "ERR index out of range"
	errNumKeysMin Error = "ERR numkeys should be greater than 0"
	errCountMin   Error = "ERR count should be greater than 0"
)

// Lists are the commands on list keys, except those that pop and move items.
func Lists() []Spec {
	const perElement = "O(M log N) for M new items in a list of N."
	return append([]Spec{
		{Name: "LPUSH", SinceVersion: "1.0.0", DocGroup: "list",
			Syntax:     "key element [element ...]",
			Summary:    "Add items at the head of a list, creating it if needed.",
			Complexity: perElement,
			Arity:      AtLeast(3), Keys: KeyAt(1).As(pushAccess), Flags: DenyOOM | Fast, ACLCategories: acl.List,
			Write: lPush, WriteSize: PerElement(1), PushedElements: pushesAll},
		{Name: "RPUSH", SinceVersion: "1.0.0", DocGroup: "list",
			Syntax:     "key element [element ...]",
			Summary:    "Add items at the tail of a list, creating it if needed.",
			Complexity: perElement,
			Arity:      AtLeast(3), Keys: KeyAt(1).As(pushAccess), Flags: DenyOOM | Fast, ACLCategories: acl.List,
			Write: rPush, WriteSize: PerElement(1), PushedElements: pushesAll},
		{Name: "LPUSHX", SinceVersion: "2.2.0", DocGroup: "list",
			Syntax:     "key element [element ...]",
			Summary:    "Add items at the head of a list that exists already.",
			Complexity: perElement,
			Arity:      AtLeast(3), Keys: KeyAt(1).As(pushAccess), Flags: DenyOOM | Fast, ACLCategories: acl.List,
			Write: lPushX, WriteSize: PerElement(1), PushedElements: pushesNone},
		{Name: "RPUSHX", SinceVersion: "2.2.0", DocGroup: "list",
			Syntax:     "key element [element ...]",
			Summary:    "Add items at the tail of a list that exists already.",
			Complexity: perElement,
			Arity:      AtLeast(3), Keys: KeyAt(1).As(pushAccess), Flags: DenyOOM | Fast, ACLCategories: acl.List,
			Write: rPushX, WriteSize: PerElement(1), PushedElements: pushesNone},
		{Name: "LINSERT", SinceVersion: "2.2.0", DocGroup: "list",
			Syntax:     "key <BEFORE | AFTER> pivot element",
			Summary:    "Add an item next to the first one that equals the pivot.",
			Complexity: "O(N) to search N items.",
			Arity:      Exactly(5), Keys: KeyAt(1).As(pushAccess), Flags: DenyOOM, ACLCategories: acl.List,
			Write: lInsert, WriteSize: DataDependent(), PushedElements: pushesNone},
		{Name: "LLEN", SinceVersion: "1.0.0", DocGroup: "list",
			Syntax:     "key",
			Summary:    "Count a list's items.",
			Complexity: "O(1)",
			Arity:      Exactly(2), Keys: KeyAt(1).As("RO"), Flags: Fast, ACLCategories: acl.List,
			Read: lLen},
		{Name: "LINDEX", SinceVersion: "1.0.0", DocGroup: "list",
			Syntax:     "key index",
			Summary:    "Read the item at one position of a list.",
			Complexity: "O(log N) for N items.",
			Arity:      Exactly(3), Keys: KeyAt(1), ACLCategories: acl.List,
			Read: lIndex},
		{Name: "LSET", SinceVersion: "1.0.0", DocGroup: "list",
			Syntax:     "key index element",
			Summary:    "Overwrite the item at one position of a list.",
			Complexity: "O(log N) for N items.",
			Arity:      Exactly(4), Keys: KeyAt(1).As("RW update"), Flags: DenyOOM, ACLCategories: acl.List,
			Write: lSet, WriteSize: Bounded(), PushedElements: pushesNone, IsIdempotent: withAnyArgs},
		{Name: "LRANGE", SinceVersion: "1.0.0", DocGroup: "list",
			Syntax:     "key start stop",
			Summary:    "Read the items between two positions of a list.",
			Complexity: "O(log N + M) for M returned items, of N in the list.",
			Arity:      Exactly(4), Keys: KeyAt(1), ACLCategories: acl.List,
			Read: lRange, ReadSize: ReadSize{Elements: ReturnsRange}},
		{Name: "LTRIM", SinceVersion: "1.0.0", DocGroup: "list",
			Syntax:     "key start stop",
			Summary:    "Keep only the items between two positions of a list.",
			Complexity: "O(M log N) for M removed items, of N in the list; from 128 items on, the tree is split instead.",
			Arity:      Exactly(4), Keys: KeyAt(1).As("RW delete"), ACLCategories: acl.List,
			Write: lTrim, WriteSize: Bounded()},
		{Name: "LREM", SinceVersion: "1.0.0", DocGroup: "list",
			Syntax:     "key count element",
			Summary:    "Delete items that equal a value, from the head, from the tail, or all.",
			Complexity: "O(N + M log N) for M removed items, of N in the list.",
			Arity:      Exactly(4), Keys: KeyAt(1).As("RW delete"), Flags: OnlyRemoves, ACLCategories: acl.List,
			Write: lRem, WriteSize: DataDependent(), ReplyIfNoOp: lRemNoOp},
		{Name: "LPOS", SinceVersion: "6.0.6", DocGroup: "list",
			Syntax:     "key element [RANK rank] [COUNT num-matches] [MAXLEN len]",
			Summary:    "Locate the items of a list that equal a value.",
			Complexity: "O(N) to search N items.",
			Arity:      AtLeast(3), Keys: KeyAt(1), ACLCategories: acl.List,
			Read: lPos},
	}, listPops()...)
}

func lPush(c *WriteCall) (resp.Value, error)  { return push(c, keyspace.Left, false) }
func rPush(c *WriteCall) (resp.Value, error)  { return push(c, keyspace.Right, false) }
func lPushX(c *WriteCall) (resp.Value, error) { return push(c, keyspace.Left, true) }
func rPushX(c *WriteCall) (resp.Value, error) { return push(c, keyspace.Right, true) }

func push(c *WriteCall, end keyspace.ListEnd, ifExists bool) (resp.Value, error) {
	l, err := c.Tx.List(c.At(1))
	if err != nil || ifExists && !l.Exists() {
		return resp.Int(0), err
	}
	n := l.Push(end, c.From(2)...)
	c.Tx.Notify(keyspace.ClassList, pushEvent(end), c.At(1))
	return resp.Int(int64(n)), nil
}

func pushEvent(end keyspace.ListEnd) string {
	if end == keyspace.Left {
		return "lpush"
	}
	return "rpush"
}

func lInsert(c *WriteCall) (resp.Value, error) {
	before := c.Is(2, "BEFORE")
	if !before && !c.Is(2, "AFTER") {
		return resp.None, errSyntax
	}
	l, err := c.Tx.List(c.At(1))
	if err != nil || !l.Exists() {
		return resp.Int(0), err
	}
	if !l.Insert(before, c.At(3), c.At(4)) {
		return resp.Int(-1), nil
	}
	c.Tx.Notify(keyspace.ClassList, "linsert", c.At(1))
	return resp.Int(int64(l.Len())), nil
}

func lLen(c *ReadCall) (resp.Value, error) {
	l, ok, err := c.View.Elements(c.At(1), mvcc.List)
	if !ok {
		return resp.Int(0), err
	}
	return resp.Int(int64(l.Len())), nil
}

func lIndex(c *ReadCall) (resp.Value, error) {
	l, ok, err := c.View.Elements(c.At(1), mvcc.List)
	if !ok {
		return resp.Null(), err
	}
	index, err := c.Int(2)
	if err != nil {
		return resp.None, err
	}
	i, inside := keyspace.Index(index, l.Len())
	if !inside {
		return resp.Null(), nil
	}
	e, _ := l.At(i)
	return resp.Bulk(c.View.ElementValue(&l, &e)), nil
}

func lSet(c *WriteCall) (resp.Value, error) {
	l, err := c.Tx.List(c.At(1))
	if err != nil {
		return resp.None, err
	}
	if !l.Exists() {
		return resp.None, errNoSuchKey
	}
	index, err := c.Int(2)
	if err != nil {
		return resp.None, err
	}
	if !l.Set(index, c.At(3)) {
		return resp.None, errIndex
	}
	c.Tx.Notify(keyspace.ClassList, "lset", c.At(1))
	return resp.OK(), nil
}

func lRange(c *ReadCall) (resp.Value, error) {
	start, stop, err := c.indexes(2)
	if err != nil {
		return resp.None, err
	}
	l, ok, err := c.View.Elements(c.At(1), mvcc.List)
	if !ok {
		return resp.Array(), err
	}
	from, to, some := keyspace.Span(start, stop, l.Len())
	if !some || c.View.DeferLongRead(to-from+1) {
		return resp.Array(), nil
	}
	remaining := to - from + 1
	reply := c.startReply()
	reply.Array(remaining)
	l.Ascend(from, func(e *mvcc.Element) bool {
		reply.Bulk(c.View.ElementValue(&l, e))
		remaining--
		return remaining > 0
	})
	return reply.Value(), nil
}

// indexes returns arguments i and i+1 as the ends of a range.
func (a args) indexes(i int) (start, stop int64, err error) {
	if start, err = a.Int(i); err == nil {
		stop, err = a.Int(i + 1)
	}
	return start, stop, err
}

func lTrim(c *WriteCall) (resp.Value, error) {
	start, stop, err := c.indexes(2)
	if err != nil {
		return resp.None, err
	}
	l, err := c.Tx.List(c.At(1))
	if err != nil || !l.Exists() {
		return resp.OK(), err
	}
	l.Trim(start, stop)
	c.Tx.Notify(keyspace.ClassList, "ltrim", c.At(1))
	l.NotifyIfDeleted()
	return resp.OK(), nil
}

func lRem(c *WriteCall) (resp.Value, error) {
	count, err := c.Int(2)
	if err != nil {
		return resp.None, err
	}
	l, err := c.Tx.List(c.At(1))
	if err != nil || !l.Exists() {
		return resp.Int(0), err
	}
	removed := l.Remove(count, c.At(3))
	if removed > 0 {
		c.Tx.Notify(keyspace.ClassList, "lrem", c.At(1))
		l.NotifyIfDeleted()
	}
	return resp.Int(int64(removed)), nil
}

// lPosOptions are the options of LPOS. A negative rank counts from the right.
type lPosOptions struct {
	rank, count, maxLen int64 // count is -1 if it was not given, and 0 for all matches; maxLen is 0 without a limit
}

func (a args) lPosOptions() (o lPosOptions, err error) {
	o = lPosOptions{rank: 1, count: -1}
	for i := 3; i < len(a); i += 2 {
		if i+1 == len(a) {
			return o, errSyntax
		}
		switch {
		case a.Is(i, "RANK"):
			if o.rank, err = a.Int(i + 1); err == nil && o.rank == 0 {
				err = errRank
			}
		case a.Is(i, "COUNT"):
			o.count, err = a.nonNegative(i+1, errLPos)
		case a.Is(i, "MAXLEN"):
			o.maxLen, err = a.nonNegative(i+1, errLPosMax)
		default:
			err = errSyntax
		}
		if err != nil {
			return o, err
		}
	}
	return o, nil
}

// nonNegative parses argument i as an integer of at least 0. It returns errInvalid for anything
// else.
func (a args) nonNegative(i int, errInvalid Error) (int64, error) {
	n, err := a.Int(i)
	if err != nil || n < 0 {
		return 0, errInvalid
	}
	return n, nil
}

func lPos(c *ReadCall) (resp.Value, error) {
	o, err := c.lPosOptions()
	if err != nil {
		return resp.None, err
	}
	l, ok, err := c.View.Elements(c.At(1), mvcc.List)
	if err != nil || ok && c.View.DeferIfLong(l.Len()) {
		return resp.None, err
	}
	var found listReply
	if o.count >= 0 {
		found = c.newListReply(0)
	}
	if ok {
		o.find(c.View, &l, c.At(2), &found)
	}
	switch {
	case o.count >= 0:
		return found.array(), nil
	case found.count == 0:
		return resp.Null(), nil
	}
	return found.values[0], nil
}

func (o *lPosOptions) find(view *keyspace.View, l *mvcc.Collection, item []byte, found *listReply) {
	limit := o.count
	switch limit {
	case -1:
		limit = 1
	case 0:
		limit = math.MaxInt64
	}
	skip := o.rank - 1
	index := int64(0)
	step := int64(1)
	if o.rank < 0 {
		skip = -(o.rank + 1)
		index = int64(l.Len() - 1)
		step = -1
		if o.rank == math.MinInt64 {
			skip = 0 // as in Redis, where it cannot be negated
		}
	}
	seen := int64(0)
	visit := func(e *mvcc.Element) bool {
		if view.ElementIs(l, e, item) {
			if skip == 0 {
				found.add(resp.Int(index))
			} else {
				skip--
			}
		}
		index += step
		seen++
		return int64(found.count) < limit && (o.maxLen == 0 || seen < o.maxLen)
	}
	if step > 0 {
		l.Ascend(0, visit)
	} else {
		l.Descend(l.Len()-1, visit)
	}
	view.ChargeWalk(int(seen))
}
