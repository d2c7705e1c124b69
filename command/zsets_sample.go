package command

import (
	"math"
	"strconv"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// Errors of commands that return random elements.
const (
	errRandomRange Error = "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807"
	errRandomMany  Error = "ERR value is out of range"
)

// randomMax is the maximum number of elements that a command returns if repetitions are allowed.
const randomMax = 1 << 24

// zSetSamples are the commands that return members of a sorted set in no particular order.
func zSetSamples() []Spec {
	return []Spec{
		{Name: "ZRANDMEMBER", SinceVersion: "6.2.0", DocGroup: "sorted-set",
			Syntax:     "key [count [WITHSCORES]]",
			Summary:    "Draw members of a sorted set at random; a negative count allows repeats.",
			Complexity: "O(M log N) for M drawn members, of N in the key.",
			Arity:      AtLeast(2), Keys: KeyAt(1), ACLCategories: acl.SortedSet, Tips: []string{"nondeterministic_output"},
			Read: zRandMember, ReadSize: ReadSize{Slow: Samples}},
		{Name: "ZSCAN", SinceVersion: "2.8.0", DocGroup: "sorted-set",
			Syntax:     "key cursor [MATCH pattern] [COUNT count] [NOSCORES]",
			Summary:    "Read the next page of a sorted set's members and scores.",
			Complexity: "O(log N + M) for a page of M elements, of N in the key.",
			Arity:      AtLeast(3), Keys: KeyAt(1), ACLCategories: acl.SortedSet, Tips: []string{"nondeterministic_output"},
			Read: zScan, ReadSize: ReadSize{Slow: ScansElements}},
	}
}

func zRandMember(c *ReadCall) (resp.Value, error) {
	if c.Len() > 2 {
		return randomMembers(c)
	}
	z, ok, err := c.View.Elements(c.At(1), mvcc.ZSet)
	if !ok {
		return resp.Null(), err
	}
	e, _ := z.At(c.View.Picks(z.Len(), 1)[0])
	return resp.Bulk(e.Name), nil
}

func randomMembers(c *ReadCall) (resp.Value, error) {
	count, err := c.Int(2)
	scores := c.Len() == 4
	switch {
	case err != nil:
		return resp.None, err
	case count == math.MinInt64:
		return resp.None, errRandomRange
	case c.Len() > 4 || scores && !c.Is(3, "WITHSCORES"):
		return resp.None, errSyntax
	case scores && (count < -math.MaxInt64/2 || count > math.MaxInt64/2):
		return resp.None, errRandomMany
	}
	z, ok, err := c.View.Elements(c.At(1), mvcc.ZSet)
	if !ok || count == 0 {
		return resp.Array(), err
	}
	if count < -randomMax {
		return resp.None, errRandomMany
	}
	n := int(min(max(count, -count), randomMax))
	if count > 0 {
		n = min(n, z.Len())
	}
	if c.View.DeferLongRead(n) {
		return resp.Array(), nil
	}
	ranks := c.View.Picks
	if count > 0 {
		ranks = c.View.Sample
	}
	list := c.newListReply(n)
	digits := c.notation()
	c.View.Unlocked(func() {
		for _, i := range ranks(z.Len(), n) {
			e, _ := z.At(i)
			list.addMember(keyspace.ScoredMember{Name: e.Name, Score: mvcc.Score(e.Value)}, scores, digits, c.Proto)
		}
	})
	return list.array(), nil
}

func zScan(c *ReadCall) (resp.Value, error) {
	cursor, ok := parseCursor(c.At(2))
	if !ok {
		return resp.None, errCursor
	}
	z, ok, err := c.View.Elements(c.At(1), mvcc.ZSet)
	if !ok {
		return resp.Array(resp.BulkString("0"), resp.Array()), err
	}
	options, noScores := c.args, false
	if c.View.Since(keyspace.SemanticsOfValkeyOptions) {
		options, noScores = c.withoutFlag(3, "NOSCORES")
	}
	o, err := options.scanOptions(3, false)
	if err != nil {
		return resp.None, err
	}
	compact := c.View.IsCompactEncoded(c.At(1))
	if compact { // Redis returns all of it, as ZRANGE does
		o.count = z.Len()
	}
	if c.View.DeferLongRead(min(o.count, z.Len())) {
		return resp.Array(), nil
	}
	list, digits := c.newListReply(0), c.notation()
	show := func(name []byte, score float64) {
		if o.pattern == nil || c.View.Matches(o.pattern, name) {
			if list.add(resp.Bulk(name)); !noScores {
				list.add(resp.Bulk(digits.scannedScore(score, compact)))
			}
		}
	}
	c.View.ChargeSeek()
	next := uint64(0)
	if compact {
		z.ByScore.Ascend(0, func(e *mvcc.Element) bool {
			show(e.Name, mvcc.MajorScore(e.OrderKey))
			return true
		})
	} else {
		next = z.Scan(cursor, o.count, func(e *mvcc.Element) { show(e.Name, mvcc.Score(e.Value)) })
	}
	return scanReply(next, list), nil
}

// scannedScore formats a score for ZSCAN. In a compact sorted set, an integer has no exponent. For
// other sorted sets, Redis 7.4 still writes 17 digits.
func (n notation) scannedScore(score float64, compact bool) []byte {
	if compact && n.isShort {
		return resp.FormatShortDouble(nil, score)
	}
	if compact && math.Abs(score) <= math.MaxInt64/2 && score == math.Trunc(score) {
		return strconv.AppendInt(nil, int64(score), 10)
	}
	return resp.FormatDouble(nil, score)
}
