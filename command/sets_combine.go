package command

import (
	"math"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// errManyKeys is the error of commands whose first argument is a number of keys.
const errManyKeys Error = "ERR Number of keys can't be greater than number of args"

// setCombinations are the commands on several sets.
func setCombinations() []Spec {
	const (
		interCost = "O(S*K log N) for K keys, with S members in the smallest and N in the largest."
		totalCost = "O(T log T) for T members in all keys together."
	)
	read := func(name, summary, cost string, read func(*ReadCall) (resp.Value, error)) Spec {
		return Spec{Name: name, SinceVersion: "1.0.0", DocGroup: "set",
			Syntax:     "key [key ...]",
			Summary:    summary,
			Complexity: cost,
			Arity:      AtLeast(2), Keys: KeysFromTo(1, -1, 1), ACLCategories: acl.Set,
			Tips: []string{"nondeterministic_output_order"},
			Read: read, ReadSize: ReadSize{Elements: ReturnsAll, Slow: CombinesKeys}}
	}
	store := func(name, access, summary, cost string, write func(*WriteCall) (resp.Value, error)) Spec {
		return Spec{Name: name, SinceVersion: "1.0.0", DocGroup: "set",
			Syntax:     "destination key [key ...]",
			Summary:    summary,
			Complexity: cost,
			Arity:      AtLeast(3),
			Keys: KeysFromTo(1, -1, 1).WithSpecs(
				KeySpec{BeginIndex: 1, AccessFlags: access}, KeySpec{
					BeginIndex: 2, LastKeyOffset: -1, KeyStep: 1, AccessFlags: "RO access",
				}),
			Flags: DenyOOM, ACLCategories: acl.Set,
			Write: write, WriteSize: DataDependent()}
	}
	card := func(name, options, since, summary, cost string, read func(*ReadCall) (resp.Value, error)) Spec {
		return Spec{Name: name, SinceVersion: since, DocGroup: "set",
			Syntax:     "numkeys key [key ...]" + options,
			Summary:    summary,
			Complexity: cost,
			Arity:      AtLeast(3), Keys: KeysCounted(1), ACLCategories: acl.Set,
			Read: read, ReadSize: ReadSize{Slow: CombinesKeys}}
	}
	union := card("SUNIONCARD", " [APPROX] [LIMIT limit]", "8.10.0", "Count the members that are in any of the sets.",
		totalCost, sUnionCard)
	union.RedisDifference = "APPROX counts exactly too."
	return []Spec{
		read("SINTER", "List the members that all the sets share.", interCost, sInter),
		read("SUNION", "List the members that are in any of the sets.", totalCost, sUnion),
		read("SDIFF", "List the members that only the first of the sets has.", totalCost, sDiff),
		store("SINTERSTORE", "RW update", "Write the result of SINTER to a key.", interCost, sInterStore),
		store("SUNIONSTORE", "OW update", "Write the result of SUNION to a key.", totalCost, sUnionStore),
		store("SDIFFSTORE", "OW update", "Write the result of SDIFF to a key.", totalCost, sDiffStore),
		card("SINTERCARD", " [LIMIT limit]", "7.0.0", "Count the members that all the sets share.", interCost,
			sInterCard),
		union,
		card("SDIFFCARD", " [LIMIT limit]", "8.10.0",
			"Count the members that only the first of the sets has.", totalCost, sDiffCard),
	}
}

func sInter(c *ReadCall) (resp.Value, error) {
	return combinedSetsReply(c, keyspace.Inter, smallestLen)
}
func sUnion(c *ReadCall) (resp.Value, error) { return combinedSetsReply(c, keyspace.Union, totalLen) }
func sDiff(c *ReadCall) (resp.Value, error)  { return combinedSetsReply(c, keyspace.Diff, firstLen) }

// setWork returns how many members a combination of sets visits at most.
type setWork func(sets []keyspace.SetReader) int

func totalLen(sets []keyspace.SetReader) (n int) {
	for i := range sets {
		n += sets[i].Len()
	}
	return n
}

func firstLen(sets []keyspace.SetReader) int { return min(sets[0].Len()*len(sets), totalLen(sets)) }

func smallestLen(sets []keyspace.SetReader) int {
	smallest := sets[0].Len()
	for i := range sets {
		smallest = min(smallest, sets[i].Len())
	}
	return smallest * len(sets)
}

func combinedSetsReply(c *ReadCall, combine keyspace.SetCombiner, work setWork) (resp.Value, error) {
	sets, ok, err := readSets(c, c.From(1), work)
	if !ok {
		return resp.Set(), err
	}
	list := c.newListReply(0)
	c.View.Unlocked(func() {
		combine(sets, func(name []byte) bool {
			c.View.ChargeReplies(1)
			list.add(resp.Bulk(name))
			return true
		})
	})
	return list.set(), nil
}

// readSets returns the sets at keys; missing ones are empty. ok is false after an error, or if the
// read has to move to the worker pool.
func readSets(c *ReadCall, keys [][]byte, work setWork) (sets []keyspace.SetReader, ok bool, err error) {
	sets = make([]keyspace.SetReader, 0, len(keys))
	for _, key := range keys {
		s, err := c.View.SetAt(key)
		if err != nil {
			return nil, false, err
		}
		sets = append(sets, s)
	}
	c.View.ChargeSources(len(keys)) // after the sets have raised the budget
	return sets, !c.View.DeferIfLong(work(sets)), nil
}

func sInterStore(c *WriteCall) (resp.Value, error) {
	return storeSets(c, keyspace.Inter, "sinterstore")
}
func sUnionStore(c *WriteCall) (resp.Value, error) {
	return storeSets(c, keyspace.Union, "sunionstore")
}
func sDiffStore(c *WriteCall) (resp.Value, error) { return storeSets(c, keyspace.Diff, "sdiffstore") }

func storeSets(c *WriteCall, combine keyspace.SetCombiner, event string) (resp.Value, error) {
	sets := make([]keyspace.SetReader, 0, c.Len()-2)
	for _, key := range c.From(2) {
		s, err := c.Tx.SetAt(key)
		c.Tx.CountLookup(key, err != nil || s.Len() > 0)
		if err != nil {
			return resp.None, err
		}
		sets = append(sets, s.Members())
	}
	c.Tx.ChargeSources(len(sets))
	names := keyspace.CombineNames(combine, sets)
	c.Tx.StoreSet(c.At(1), names, event)
	return resp.Int(int64(len(names))), nil
}

func sInterCard(c *ReadCall) (resp.Value, error) {
	return countSets(c, keyspace.Inter, smallestLen, false)
}
func sUnionCard(c *ReadCall) (resp.Value, error) { return countSets(c, keyspace.Union, totalLen, true) }
func sDiffCard(c *ReadCall) (resp.Value, error)  { return countSets(c, keyspace.Diff, firstLen, false) }

// countSets counts the members of a combination. approx allows the option APPROX, which changes
// nothing: the count is always exact.
func countSets(c *ReadCall, combine keyspace.SetCombiner, work setWork, approx bool) (resp.Value, error) {
	n, err := c.Int(1)
	switch {
	case err != nil || n < 1:
		return resp.None, errNumKeysMin
	case n > int64(c.Len()-2):
		return resp.None, errManyKeys
	}
	limit := int64(0)
	for i := 2 + int(n); i < c.Len(); i++ {
		switch {
		case c.Is(i, "LIMIT") && i+1 < c.Len():
			if limit, err = c.nonNegative(i+1, errLimitNegative); err != nil {
				return resp.None, err
			}
			i++
		case c.Is(i, "APPROX") && approx:
		default:
			return resp.None, errSyntax
		}
	}
	sets, ok, err := readSets(c, c.From(2)[:n], work)
	if !ok {
		return resp.Int(0), err
	}
	if limit == 0 {
		limit = math.MaxInt64
	}
	count := int64(0)
	c.View.Unlocked(func() {
		combine(sets, func([]byte) bool {
			count++
			return count < limit
		})
	})
	return resp.Int(count), nil
}
