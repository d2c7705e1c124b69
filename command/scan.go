package command

import (
	"math"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// scanCountDefault is how many keys SCAN looks at without COUNT.
const scanCountDefault = 10

// Scans are the commands that iterate over the keys of a database.
func Scans() []Spec {
	return []Spec{
		{Name: "KEYS", SinceVersion: "1.0.0", DocGroup: "generic",
			Syntax:     "pattern",
			Summary:    "List the keys whose names fit a glob pattern, in order.",
			Complexity: "O(K) for K keys that begin with the pattern's literal prefix.",
			Arity:      Exactly(2), ACLCategories: acl.Keyspace | acl.Dangerous,
			Tips: []string{"request_policy:all_shards", "nondeterministic_output_order"},
			Read: keys, ReadSize: ReadSize{Keys: ManyKeys}, InShards: AllShardsSum},
		{Name: "SCAN", SinceVersion: "2.8.0", DocGroup: "generic",
			Syntax:     "cursor [MATCH pattern] [COUNT count] [TYPE type]",
			Summary:    "Read the next page of key names; the cursor is valid on every node of the group.",
			Complexity: "O(M) for M keys visited by the call.",
			Arity:      AtLeast(2), ACLCategories: acl.Keyspace,
			Tips: []string{"nondeterministic_output", "request_policy:special"},
			Read: scan, ReadSize: ReadSize{Keys: UnnamedKeys, Slow: ScansKeys}, InShards: AllShardsByCursor},
	}
}

func keys(c *ReadCall) (resp.Value, error) {
	names := c.View.Keys(c.At(1))
	return c.arrayOf(len(names), func(i int) resp.Value { return resp.Bulk(names[i]) }), nil
}

func scan(c *ReadCall) (resp.Value, error) {
	cursor, ok := parseCursor(c.At(1))
	if !ok {
		return resp.None, errCursor
	}
	o, err := c.scanOptions(2, true)
	if err != nil {
		return resp.None, err
	}
	list, typeName := c.newListReply(0), string(o.typeName)
	asciiOnly := c.View.Since(keyspace.SemanticsOfWork) // release 0.2.0 folded case by Unicode, in which "ſet" is "set"
	next := c.View.Scan(cursor, o.count, o.pattern, func(it mvcc.Item) {
		name := keyspace.TypeName(it.Type)
		if o.typeName == nil || (len(typeName) == len(name) || !asciiOnly) && strings.EqualFold(typeName, name) {
			list.add(resp.Bulk(it.Key))
		}
	})
	return scanReply(next, list), nil
}

type scanOptions struct {
	count    int
	pattern  []byte // nil matches everything
	typeName []byte // nil matches any type
}

// scanOptions reads the options of SCAN and its relatives from argument i on. Only SCAN takes TYPE.
func (a args) scanOptions(i int, takesType bool) (scanOptions, error) {
	o := scanOptions{count: scanCountDefault}
	for ; i+1 < a.Len(); i += 2 {
		switch {
		case a.Is(i, "COUNT"):
			n, err := a.Int(i + 1)
			if err != nil {
				return o, err
			}
			if n < 1 {
				return o, errSyntax
			}
			o.count = int(min(n, math.MaxInt32))
		case a.Is(i, "MATCH"):
			o.pattern = nil
			if p := a.At(i + 1); string(p) != "*" {
				o.pattern = append([]byte{}, p...) // never nil
			}
		case a.Is(i, "TYPE") && takesType:
			o.typeName = a.At(i + 1)
		default:
			return o, errSyntax
		}
	}
	if i < a.Len() {
		return o, errSyntax
	}
	return o, nil
}

// parseCursor parses a cursor as C's strtoul does, which Redis uses: a sign is allowed, an empty
// string is zero, a negative number wraps around, and a zero byte ends the number.
func parseCursor(b []byte) (uint64, bool) {
	digits := cString(b)
	if digits == "" {
		return 0, true
	}
	negative := digits[0] == '-'
	if negative || digits[0] == '+' {
		digits = digits[1:]
	}
	n, err := strconv.ParseUint(digits, 10, 64)
	if err != nil {
		return 0, false
	}
	if negative {
		n = -n
	}
	return n, true
}
