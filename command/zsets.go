package command

import (
	"slices"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// Errors of sorted sets.
const (
	errScore      Error = "ERR resulting score is not a number (NaN)"
	errAddNew     Error = "ERR XX and NX options at the same time are not compatible"
	errAddGreater Error = "ERR GT, LT, and/or NX options at the same time are not compatible"
	errAddOne     Error = "ERR INCR option supports a single increment-element pair"
)

// ZSets are the commands on sorted sets, except those on ranges, those that combine sorted sets,
// and those that pop members.
func ZSets() []Spec {
	const logarithmic = "O(log N) for N members."
	return append([]Spec{
		{Name: "ZADD", SinceVersion: "1.2.0", DocGroup: "sorted-set",
			Syntax:     "key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...]",
			Summary:    "Give members their scores in a sorted set, optionally under conditions.",
			Complexity: "O(M log N) for M given members, of N in the key.",
			Arity:      AtLeast(4), Keys: KeyAt(1).As("RW update"), Flags: DenyOOM | Fast, ACLCategories: acl.SortedSet,
			Write: zAdd, WriteSize: PerElement(2), ReplyIfNoOp: zAddNoOp, PushedElements: pushesMembers(2), IsIdempotent: withoutIncr},
		{Name: "ZINCRBY", SinceVersion: "1.2.0", DocGroup: "sorted-set",
			Syntax:     "key increment member",
			Summary:    "Add a number to a member's score, and return the sum.",
			Complexity: logarithmic,
			Arity:      Exactly(4), Keys: KeyAt(1).As("RW access update"), Flags: DenyOOM | Fast, ACLCategories: acl.SortedSet,
			Write: zIncrBy, WriteSize: Bounded(), PushedElements: pushesOne},
		{Name: "ZREM", SinceVersion: "1.2.0", DocGroup: "sorted-set",
			Syntax:     "key member [member ...]",
			Summary:    "Take the named members out of a sorted set.",
			Complexity: "O(M log N) for M given members, of N in the key.",
			Arity:      AtLeast(3), Keys: KeyAt(1).As("RW delete"), Flags: Fast | OnlyRemoves, ACLCategories: acl.SortedSet,
			Write: zRem, WriteSize: PerElement(1), ReplyIfNoOp: zRemNoOp, IsIdempotent: withAnyArgs},
		{Name: "ZCARD", SinceVersion: "1.2.0", DocGroup: "sorted-set",
			Syntax:     "key",
			Summary:    "Count a sorted set's members.",
			Complexity: "O(1)",
			Arity:      Exactly(2), Keys: KeyAt(1).As("RO"), Flags: Fast, ACLCategories: acl.SortedSet,
			Read: zCard},
		{Name: "ZSCORE", SinceVersion: "1.2.0", DocGroup: "sorted-set",
			Syntax:     "key member",
			Summary:    "Read one member's score.",
			Complexity: "O(log N) for N members.",
			Arity:      Exactly(3), Keys: KeyAt(1), Flags: Fast, ACLCategories: acl.SortedSet,
			Read: zScore},
		{Name: "ZMSCORE", SinceVersion: "6.2.0", DocGroup: "sorted-set",
			Syntax:     "key member [member ...]",
			Summary:    "Read the scores of several members.",
			Complexity: "O(M log N) for M given members, of N in the key.",
			Arity:      AtLeast(3), Keys: KeyAt(1), Flags: Fast, ACLCategories: acl.SortedSet,
			Read: zMScore},
		{Name: "ZRANK", SinceVersion: "2.0.0", DocGroup: "sorted-set",
			Syntax:     "key member [WITHSCORE]",
			Summary:    "Tell a member's position, counted from the lowest score.",
			Complexity: "O(log N) for N members.",
			Arity:      Between(3, 4), Keys: KeyAt(1), Flags: Fast, ACLCategories: acl.SortedSet,
			Read: zRank},
		{Name: "ZREVRANK", SinceVersion: "2.0.0", DocGroup: "sorted-set",
			Syntax:     "key member [WITHSCORE]",
			Summary:    "Tell a member's position, counted from the highest score.",
			Complexity: "O(log N) for N members.",
			Arity:      Between(3, 4), Keys: KeyAt(1), Flags: Fast, ACLCategories: acl.SortedSet,
			Read: zRevRank},
	}, slices.Concat(zSetSamples(), zSetRanges(), zSetCombinations(), zSetPops())...)
}

func zAdd(c *WriteCall) (resp.Value, error) { return zAddOrIncr(c, keyspace.ZAddOptions{}) }
func zIncrBy(c *WriteCall) (resp.Value, error) {
	return zAddOrIncr(c, keyspace.ZAddOptions{Increment: true})
}

// zAddOptions reads the options of ZADD, which ZINCRBY has too. rest is the index of the first
// score.
func (a args) zAddOptions(o keyspace.ZAddOptions) (_ keyspace.ZAddOptions, changed bool, rest int, err error) {
	for rest = 2; ; rest++ {
		switch {
		case a.Is(rest, "NX"):
			o.OnlyNew = true
		case a.Is(rest, "XX"):
			o.OnlyExisting = true
		case a.Is(rest, "GT"):
			o.OnlyIfGreater = true
		case a.Is(rest, "LT"):
			o.OnlyIfLess = true
		case a.Is(rest, "CH"):
			changed = true
		case a.Is(rest, "INCR"):
			o.Increment = true
		default:
			n := len(a) - rest
			switch {
			case n == 0 || n%2 != 0:
				err = errSyntax
			case o.OnlyNew && o.OnlyExisting:
				err = errAddNew
			case o.OnlyIfGreater && (o.OnlyNew || o.OnlyIfLess) || o.OnlyIfLess && o.OnlyNew:
				err = errAddGreater
			case o.Increment && n > 2:
				err = errAddOne
			}
			return o, changed, rest, err
		}
	}
}

func zAddOrIncr(c *WriteCall, o keyspace.ZAddOptions) (resp.Value, error) {
	o, countChanged, rest, err := c.zAddOptions(o)
	if err != nil {
		return resp.None, err
	}
	members := make([]keyspace.ScoredMember, 0, (c.Len()-rest)/2)
	for i := rest; i < c.Len(); i += 2 {
		score, err := c.Float(i)
		if err != nil {
			return resp.None, err
		}
		members = append(members, keyspace.ScoredMember{Name: c.At(i + 1), Score: score})
	}
	return addMembers(c, members, o, countChanged)
}

// addMembers adds members for ZADD and GEOADD, once the arguments are read.
func addMembers(c *WriteCall, members []keyspace.ScoredMember, o keyspace.ZAddOptions, countChanged bool) (resp.Value, error) {
	z, err := c.Tx.ZSet(c.At(1))
	if err != nil {
		return resp.None, err
	}
	reply := resp.Null()
	var added, updated int64
	for _, m := range members {
		result, score, err := z.Add(m, o)
		if err != nil {
			return resp.None, errScore
		}
		if result != keyspace.Refused {
			reply = c.notation().double(score)
		}
		switch result {
		case keyspace.Inserted:
			added++
		case keyspace.Updated:
			updated++
		}
	}
	event := "zadd"
	if o.Increment {
		event = "zincr"
	}
	if added+updated > 0 {
		c.Tx.Notify(keyspace.ClassZSet, event, c.At(1))
	}
	switch {
	case o.Increment:
		return reply, nil
	case countChanged:
		return resp.Int(added + updated), nil
	}
	return resp.Int(added), nil
}

func zRem(c *WriteCall) (resp.Value, error) {
	z, err := c.Tx.ZSet(c.At(1))
	if err != nil || !z.Exists() {
		return resp.Int(0), err
	}
	removed := int64(0)
	for _, name := range c.From(2) {
		if z.Exists() && z.Remove(name) {
			removed++
		}
	}
	if removed > 0 {
		c.Tx.Notify(keyspace.ClassZSet, "zrem", c.At(1))
		z.NotifyIfDeleted()
	}
	return resp.Int(removed), nil
}

func zCard(c *ReadCall) (resp.Value, error) {
	z, ok, err := c.View.Elements(c.At(1), mvcc.ZSet)
	if !ok {
		return resp.Int(0), err
	}
	return resp.Int(int64(z.Len())), nil
}

func zScore(c *ReadCall) (resp.Value, error) {
	z, ok, err := c.View.Elements(c.At(1), mvcc.ZSet)
	if !ok {
		return resp.Null(), err
	}
	return c.notation().scoreOf(z, c.At(2)), nil
}

// scoreOf returns the score of a member, or null.
func (n notation) scoreOf(z mvcc.Collection, name []byte) resp.Value {
	e, ok := z.Lookup(name)
	if !ok {
		return resp.Null()
	}
	return n.double(mvcc.Score(e.Value))
}

func zMScore(c *ReadCall) (resp.Value, error) {
	z, ok, err := c.View.Elements(c.At(1), mvcc.ZSet)
	if err != nil {
		return resp.None, err
	}
	n := c.notation()
	return c.arrayOf(c.Len()-2, func(i int) resp.Value {
		if !ok {
			return resp.Null()
		}
		return n.scoreOf(z, c.At(2+i))
	}), nil
}

func zRank(c *ReadCall) (resp.Value, error)    { return rank(c, false) }
func zRevRank(c *ReadCall) (resp.Value, error) { return rank(c, true) }

func rank(c *ReadCall, reverse bool) (resp.Value, error) {
	withScore := c.Len() == 4
	if withScore && !c.Is(3, "WITHSCORE") {
		return resp.None, errSyntax
	}
	absent := resp.Null()
	if withScore {
		absent = resp.NullArray()
	}
	z, ok, err := c.View.Elements(c.At(1), mvcc.ZSet)
	if !ok {
		return absent, err
	}
	e, ok := z.Lookup(c.At(2))
	if !ok {
		return absent, nil
	}
	score := mvcc.Score(e.Value)
	n, _ := z.ByScore.Rank(mvcc.ScoreMajor(score), e.Name)
	if reverse {
		n = z.Len() - 1 - n
	}
	if withScore {
		return resp.Array(resp.Int(int64(n)), c.notation().double(score)), nil
	}
	return resp.Int(int64(n)), nil
}
