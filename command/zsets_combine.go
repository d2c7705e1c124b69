package command

import (
	"fmt"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// Errors of combining sorted sets.
const (
	errWeight        Error = "ERR weight value is not a float"
	errLimitNegative Error = "ERR LIMIT can't be negative"
)

// zSetCombinations are the commands that combine sorted sets. They accept sets too.
func zSetCombinations() []Spec {
	const (
		unionCost      = "O(T log T) for T members in all keys together."
		unionStoreCost = "O(T log T) for T members in all keys together."
		interCost      = "O(S*K log N) for K keys, with S members in the smallest and N in the largest."
		diffCost       = "O(T log T) for T members in all keys together."
		keys           = "numkeys key [key ...]"
		weights        = " [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX | COUNT>]"
	)
	read := func(name, syntax, summary, cost string, read func(*ReadCall) (resp.Value, error)) Spec {
		return Spec{Name: name, SinceVersion: "6.2.0", DocGroup: "sorted-set",
			Syntax:     keys + syntax,
			Summary:    summary,
			Complexity: cost,
			Arity:      AtLeast(3), Keys: KeysCounted(1), ACLCategories: acl.SortedSet,
			Read: read, ReadSize: ReadSize{Elements: ReturnsAll, Slow: CombinesKeys}}
	}
	store := func(name, since, syntax, summary, cost string, write func(*WriteCall) (resp.Value, error)) Spec {
		return Spec{Name: name, SinceVersion: since, DocGroup: "sorted-set",
			Syntax:     "destination " + keys + syntax,
			Summary:    summary,
			Complexity: cost,
			Arity:      AtLeast(4), Keys: destinationAndKeys(), Flags: DenyOOM, ACLCategories: acl.SortedSet,
			Write: write, WriteSize: DataDependent()}
	}
	card := read("ZINTERCARD", " [LIMIT limit]", "Count the members that all the sorted sets share.",
		"O(S*K log N) for K keys, with S members in the smallest and N in the largest.", zInterCard)
	card.SinceVersion, card.ReadSize.Elements = "7.0.0", 0
	return []Spec{
		read("ZUNION", weights+" [WITHSCORES]", "List the members that are in any of the sorted sets, by combined score.", unionCost,
			zUnion),
		read("ZINTER", weights+" [WITHSCORES]", "List the members that all the sorted sets share, by combined score.", interCost, zInter),
		read("ZDIFF", " [WITHSCORES]", "List the members that only the first of the sorted sets has.", diffCost, zDiff),
		store("ZUNIONSTORE", "2.0.0", weights, "Write the result of ZUNION to a key.", unionStoreCost,
			zUnionStore),
		store("ZINTERSTORE", "2.0.0", weights, "Write the result of ZINTER to a key.", interCost,
			zInterStore),
		store("ZDIFFSTORE", "6.2.0", "", "Write the result of ZDIFF to a key.", diffCost,
			zDiffStore),
		card,
	}
}

// destinationAndKeys declares a destination, followed by a number of keys and those keys.
func destinationAndKeys() KeyPositions {
	find := func(args [][]byte) []int {
		keys := KeysCounted(2).Positions([]int{1}, args)
		if len(keys) == 1 {
			return nil // the number of keys is invalid
		}
		return keys
	}
	return KeyPositions{First: 1, Last: 1, Step: 1, FindPositions: find}.WithSpecs(KeySpec{BeginIndex: 1, AccessFlags: "OW update"},
		KeySpec{
			BeginIndex: 2, HasKeyCount: true, AccessFlags: "RO access",
		})
}

// setOperation is the operation that combines sorted sets.
type setOperation uint8

const (
	union setOperation = iota + 1
	inter
	diff
	interCard
)

// zsetCombineArgs has the arguments of a command that combines sorted sets.
type zsetCombineArgs struct {
	op               setOperation
	sources          []keyspace.ZSetOperand
	aggregate        keyspace.ScoreAggregate
	takesCount       bool  // AGGREGATE COUNT exists
	withScores       bool  // the reply has the scores too
	cardinalityLimit int64 // where ZINTERCARD stops counting; 0 is no limit
}

// combination parses numkeys at argument at, looks up the keys after it, and then parses the
// options. Redis reports errors in this order.
func (a args) combination(view *keyspace.View, at int, op setOperation) (c zsetCombineArgs, err error) {
	c = zsetCombineArgs{op: op, aggregate: keyspace.AggregateSum, takesCount: view.Since(keyspace.SemanticsOfAggregateCount)}
	n, err := a.Int(at)
	switch {
	case err != nil:
		return c, err
	case n < 1:
		return c, Error(fmt.Sprintf("ERR at least 1 input key is needed for '%s' command", strings.ToLower(string(a[0]))))
	case n > int64(len(a)-at-1):
		return c, errSyntax
	}
	c.sources = make([]keyspace.ZSetOperand, n)
	for i := range c.sources {
		if c.sources[i], err = view.ZSource(a[at+1+i]); err != nil {
			return c, err
		}
	}
	return c, c.options(a, at+1+int(n), at == 2)
}

func (c *zsetCombineArgs) options(a args, i int, storing bool) (err error) {
	weighing := c.op == union || c.op == inter
	for i < len(a) && err == nil {
		switch {
		case weighing && a.Is(i, "WEIGHTS") && len(a)-i > len(c.sources):
			for j := range c.sources {
				var ok bool
				if c.sources[j].Weight, ok = parseFloat(a[i+1+j]); !ok {
					return errWeight
				}
			}
			i += 1 + len(c.sources)
		case weighing && a.Is(i, "AGGREGATE") && i+1 < len(a):
			err = c.parseAggregate(a, i+1)
			i += 2
		case c.op != interCard && !storing && a.Is(i, "WITHSCORES"):
			c.withScores = true
			i++
		case c.op == interCard && a.Is(i, "LIMIT") && i+1 < len(a):
			c.cardinalityLimit, err = a.nonNegative(i+1, errLimitNegative)
			i += 2
		default:
			return errSyntax
		}
	}
	return err
}

// parseAggregate takes COUNT for the sum of the weights.
func (c *zsetCombineArgs) parseAggregate(a args, i int) error {
	isCount := c.takesCount && a.Is(i, "COUNT")
	switch {
	case isCount, a.Is(i, "SUM"):
		c.aggregate = keyspace.AggregateSum
	case a.Is(i, "MIN"):
		c.aggregate = keyspace.AggregateMin
	case a.Is(i, "MAX"):
		c.aggregate = keyspace.AggregateMax
	default:
		return errSyntax
	}
	for j := range c.sources {
		c.sources[j].IgnoresScores = isCount
	}
	return nil
}

// members returns the result.
func (c *zsetCombineArgs) members() []keyspace.ScoredMember {
	switch c.op {
	case union:
		return keyspace.ZUnion(c.sources, c.aggregate)
	case inter:
		return keyspace.ZInter(c.sources, c.aggregate)
	}
	return keyspace.ZDiff(c.sources)
}

// size returns how many members have to be read.
func (c *zsetCombineArgs) size() (n int) {
	for i := range c.sources {
		n += c.sources[i].Len()
	}
	return n
}

func zUnion(c *ReadCall) (resp.Value, error) { return combinationReply(c, union) }
func zInter(c *ReadCall) (resp.Value, error) { return combinationReply(c, inter) }
func zDiff(c *ReadCall) (resp.Value, error)  { return combinationReply(c, diff) }

func combinationReply(c *ReadCall, op setOperation) (resp.Value, error) {
	all, err := c.combination(c.View, 1, op)
	if err != nil || c.View.DeferIfLong(all.size()) {
		return resp.None, err
	}
	members := all.members()
	list := c.newListReply(len(members))
	digits := c.notation()
	c.View.Unlocked(func() {
		for _, m := range members {
			list.addMember(m, all.withScores, digits, c.Proto)
		}
	})
	return list.array(), nil
}

func zInterCard(c *ReadCall) (resp.Value, error) {
	all, err := c.combination(c.View, 1, interCard)
	if err != nil || c.View.DeferIfLong(all.size()) {
		return resp.None, err
	}
	return resp.Int(keyspace.ZInterCount(all.sources, all.cardinalityLimit)), nil
}

func zUnionStore(c *WriteCall) (resp.Value, error) { return storeCombination(c, union, "zunionstore") }
func zInterStore(c *WriteCall) (resp.Value, error) { return storeCombination(c, inter, "zinterstore") }
func zDiffStore(c *WriteCall) (resp.Value, error)  { return storeCombination(c, diff, "zdiffstore") }

func storeCombination(c *WriteCall, op setOperation, event string) (resp.Value, error) {
	view := c.Tx.ReadView()
	all, err := c.combination(&view, 2, op)
	if err != nil {
		return resp.None, err
	}
	list := all.members()
	return resp.Int(int64(c.Tx.StoreZSet(c.At(1), list, event))), nil
}
