package command

import (
	"math"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// zSetPops are the commands that pop members from sorted sets. Some of them can block.
func zSetPops() []Spec {
	const (
		popCost      = "O(M log N) for M removed members, of N in the key."
		blockCost    = "O(K + log N) for K keys, and N elements in the chosen one."
		multiPopCost = "O(K + M log N) for K keys, and M taken elements of N."
	)
	pop := func(name, summary string, write func(*WriteCall) (resp.Value, error)) Spec {
		return Spec{Name: name, SinceVersion: "5.0.0", DocGroup: "sorted-set",
			Syntax:     "key [count]",
			Summary:    summary,
			Complexity: popCost,
			Arity:      AtLeast(2), Keys: KeyAt(1).As(popAccess), Flags: Fast | OnlyRemoves, ACLCategories: acl.SortedSet,
			Write: write, WriteSize: Pops(optionalCount), ReplyIfNoOp: zPopNoOp}
	}
	block := func(name, summary string, write func(*WriteCall) (resp.Value, error)) Spec {
		return Spec{Name: name, SinceVersion: "5.0.0", DocGroup: "sorted-set",
			Syntax:     "key [key ...] timeout",
			Summary:    summary,
			Complexity: blockCost,
			Arity:      AtLeast(3), Keys: KeysFromTo(1, -2, 1).As(popAccess), Flags: Fast | Blocking | NoScriptIn70,
			ACLCategories:   acl.SortedSet,
			TimeoutArgIndex: -1,
			Write:           write, WriteSize: Bounded(), ReplyIfNoOp: blockingPopNoOp}
	}
	return []Spec{
		pop("ZPOPMIN", "Take members from the low end of a sorted set.", zPopMin),
		pop("ZPOPMAX", "Take members from the high end of a sorted set.", zPopMax),
		block("BZPOPMIN", "Take the lowest member of the first sorted set that has one, waiting if all are empty.", bZPopMin),
		block("BZPOPMAX", "Take the highest member of the first sorted set that has one, waiting if all are empty.", bZPopMax),
		{Name: "ZMPOP", SinceVersion: "7.0.0", DocGroup: "sorted-set",
			Syntax:     "numkeys key [key ...] <MIN | MAX> [COUNT count]",
			Summary:    "Take members from one end of the first sorted set that has any.",
			Complexity: multiPopCost,
			Arity:      AtLeast(4), Keys: KeysCounted(1).As(popAccess), Flags: OnlyRemoves, ACLCategories: acl.SortedSet,
			Write: zMPop, WriteSize: PopsRange(multiPopRange)},
		{Name: "BZMPOP", SinceVersion: "7.0.0", DocGroup: "sorted-set",
			Syntax:     "timeout numkeys key [key ...] <MIN | MAX> [COUNT count]",
			Summary:    "Act as ZMPOP, but wait while all sorted sets are empty.",
			Complexity: multiPopCost,
			Arity:      AtLeast(5), Keys: KeysCounted(2).As(popAccess), Flags: Blocking, ACLCategories: acl.SortedSet, TimeoutArgIndex: 1,
			Write: bZMPop, WriteSize: PopsRange(multiPopRange), ReplyIfNoOp: bZMPopNoOp},
	}
}

// popMembers pops at least one and at most n members, and publishes the event.
func popMembers(c *WriteCall, z *keyspace.ZSetWriter, key []byte, highest bool, n int) []keyspace.ScoredMember {
	list := z.Pop(n, highest)
	event := "zpopmin"
	if highest {
		event = "zpopmax"
	}
	c.Tx.Notify(keyspace.ClassZSet, event, key)
	z.NotifyIfDeleted()
	return list
}

func zPopMin(c *WriteCall) (resp.Value, error) { return zPop(c, false) }
func zPopMax(c *WriteCall) (resp.Value, error) { return zPop(c, true) }

func zPop(c *WriteCall, highest bool) (resp.Value, error) {
	n, many := int64(1), c.Len() == 3
	if c.Len() > 3 {
		return resp.None, errSyntax
	}
	if many {
		var err error
		if n, err = c.nonNegative(2, errNotPositive); err != nil {
			return resp.None, err
		}
	}
	z, err := c.Tx.ZSet(c.At(1))
	if err != nil || !z.Exists() || n == 0 {
		return resp.Array(), err
	}
	list := popMembers(c, &z, c.At(1), highest, int(min(n, math.MaxInt32)))
	if !many { // a single member is not wrapped in another array
		return resp.Array(resp.Bulk(list[0].Name), c.notation().double(list[0].Score)), nil
	}
	reply := c.newListReply(2 * len(list))
	for _, m := range list {
		reply.addMember(m, true, c.notation(), c.Proto)
	}
	return reply.array(), nil
}

// zMPopArgs reads numkeys at argument i, the keys, MIN or MAX, and the count.
func (a args) zMPopArgs(i int) (keys [][]byte, highest bool, count int, err error) {
	n, err := a.Int(i)
	if err != nil || n < 1 {
		return nil, false, 0, errNumKeysMin
	}
	if n > int64(len(a)-i-2) {
		return nil, false, 0, errSyntax
	}
	where := i + 1 + int(n)
	if highest = a.Is(where, "MAX"); !highest && !a.Is(where, "MIN") {
		return nil, false, 0, errSyntax
	}
	count, err = a.popCount(where + 1)
	return a[i+1 : where], highest, count, err
}

func zMPop(c *WriteCall) (resp.Value, error) {
	keys, highest, count, err := c.zMPopArgs(1)
	if err != nil {
		return resp.None, err
	}
	v, _, err := zPopFirst(c, keys, highest, count)
	return v, err
}

// zPopFirst pops from the first sorted set that exists. It returns the key and an array of pairs.
func zPopFirst(c *WriteCall, keys [][]byte, highest bool, count int) (resp.Value, bool, error) {
	for _, key := range keys {
		z, err := c.Tx.ZSet(key)
		if err != nil {
			return resp.None, false, err
		}
		if z.Exists() {
			list := popMembers(c, &z, key, highest, count)
			reply := c.newListReply(len(list))
			for _, m := range list {
				reply.addArray(resp.Bulk(m.Name), c.notation().double(m.Score))
			}
			return resp.Array(resp.Bulk(key), reply.array()), true, nil
		}
	}
	return resp.NullArray(), false, nil
}

func bZPopMin(c *WriteCall) (resp.Value, error) { return blockingZPop(c, false) }
func bZPopMax(c *WriteCall) (resp.Value, error) { return blockingZPop(c, true) }

func blockingZPop(c *WriteCall, highest bool) (resp.Value, error) {
	last := c.Len() - 1
	if _, err := c.timeout(last); err != nil {
		return resp.None, err
	}
	for _, key := range c.args[1:last] {
		z, err := c.Tx.ZSet(key)
		if err != nil {
			return resp.None, err
		}
		if z.Exists() {
			s := popMembers(c, &z, key, highest, 1)[0]
			return resp.Array(resp.Bulk(key), resp.Bulk(s.Name), c.notation().double(s.Score)), nil
		}
	}
	return resp.NullArray(), ErrBlocked
}

func bZMPop(c *WriteCall) (resp.Value, error) {
	keys, highest, count, err := c.zMPopArgs(2)
	if err != nil {
		return resp.None, err
	}
	if _, err := c.timeout(1); err != nil {
		return resp.None, err
	}
	v, found, err := zPopFirst(c, keys, highest, count)
	if err != nil {
		return v, err
	}
	return orBlock(v, found)
}
