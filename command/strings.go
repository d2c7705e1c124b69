package command

import (
	"bytes"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// Strings are the commands on string keys.
func Strings() []Spec {
	const (
		getRangeCost = "O(N) where N is the length of the returned string. The complexity is ultimately determined by the returned " +
			"length, but because creating a substring from an existing string is very cheap, it can be considered O(1) for small strings."
		setRangeCost = "O(1), not counting the time taken to copy the new string in place. Usually, this string is very small so the " +
			"amortized complexity is O(1). Otherwise, complexity is O(M) with M being the length of the value argument."
		appendCost = "O(1). The amortized time complexity is O(1) assuming the appended value is small and the already present value " +
			"is of any size, since the dynamic string library used by Redis will double the free space available on every reallocation."
	)
	return []Spec{
		{Name: "SET", SinceVersion: "1.0.0", DocGroup: "string",
			Syntax: "key value [NX | XX | IFEQ ifeq-value | IFNE ifne-value | IFDEQ ifdeq-digest | IFDNE ifdne-digest | IFREV " +
				"revision] [GET] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL | " +
				"LEASE id]",
			Summary:    "Set the string value of a key",
			Complexity: "O(1)",
			Arity:      AtLeast(3),
			Keys: KeyAt(1).As("RW access update variable_flags").
				WithNotes("RW and ACCESS due to the optional `GET` argument").WithAccessFunc(setAccess),
			Flags: DenyOOM, ACLCategories: acl.String,
			Write: set, WriteSize: SetsString(2), ReplyIfNoOp: setNoOp, LeaseIDs: leaseOfSet},
		{Name: "SETNX", SinceVersion: "1.0.0", DocGroup: "string",
			Syntax:     "key value",
			Summary:    "Set the value of a key, only if the key does not exist",
			Complexity: "O(1)",
			Arity:      Exactly(3), Keys: KeyAt(1).As("OW insert"), Flags: DenyOOM | Fast, ACLCategories: acl.String,
			Write: setNX, WriteSize: SetsString(2), ReplyIfNoOp: setNXNoOp},
		{Name: "SETEX", SinceVersion: "2.0.0", DocGroup: "string",
			Syntax:     "key seconds value",
			Summary:    "Set the value and expiration of a key",
			Complexity: "O(1)",
			Arity:      Exactly(4), Keys: KeyAt(1).As("OW update"), Flags: DenyOOM, ACLCategories: acl.String,
			Write: setEX, WriteSize: SetsString(3)},
		{Name: "PSETEX", SinceVersion: "2.6.0", DocGroup: "string",
			Syntax:     "key milliseconds value",
			Summary:    "Set the value and expiration in milliseconds of a key",
			Complexity: "O(1)",
			Arity:      Exactly(4), Keys: KeyAt(1).As("OW update"), Flags: DenyOOM, ACLCategories: acl.String,
			Write: pSetEX, WriteSize: SetsString(3)},
		{Name: "GET", SinceVersion: "1.0.0", DocGroup: "string",
			Syntax:     "key",
			Summary:    "Get the value of a key",
			Complexity: "O(1)",
			Arity:      Exactly(2), Keys: KeyAt(1), Flags: Fast, ACLCategories: acl.String,
			Read: get, ReadSize: ReadSize{Strings: ReturnsStrings}},
		{Name: "GETSET", SinceVersion: "1.0.0", DocGroup: "string",
			Syntax:     "key value",
			Summary:    "Set the string value of a key and return its old value",
			Complexity: "O(1)",
			Arity:      Exactly(3), Keys: KeyAt(1).As("RW access update"), Flags: DenyOOM | Fast, ACLCategories: acl.String,
			Write: getSet, WriteSize: SetsString(2)},
		{Name: "GETDEL", SinceVersion: "6.2.0", DocGroup: "string",
			Syntax:     "key",
			Summary:    "Get the value of a key and delete the key",
			Complexity: "O(1)",
			Arity:      Exactly(2), Keys: KeyAt(1).As("RW access delete"), Flags: Fast, ACLCategories: acl.String,
			Write: getDel, WriteSize: Bounded()},
		{Name: "GETEX", SinceVersion: "6.2.0", DocGroup: "string",
			Syntax:     "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | PERSIST]",
			Summary:    "Get the value of a key and optionally set its expiration",
			Complexity: "O(1)",
			Arity:      AtLeast(2), Keys: KeyAt(1).As("RW access update").WithNotes("RW and UPDATE because it changes the TTL"),
			Flags: Fast, ACLCategories: acl.String,
			Read: get, Write: getEX, WriteSize: Bounded(), WritesIf: func(argv [][]byte) bool { return len(argv) > 2 },
			ReadSize: ReadSize{Strings: ReadsStrings}},
		{Name: "GETRANGE", SinceVersion: "2.4.0", DocGroup: "string",
			Syntax:     "key start end",
			Summary:    "Get a substring of the string stored at a key",
			Complexity: getRangeCost,
			Arity:      Exactly(4), Keys: KeyAt(1), ACLCategories: acl.String,
			Read: getRange, ReadSize: ReadSize{Strings: ReadsStrings}},
		{Name: "SUBSTR", SinceVersion: "1.0.0", DocGroup: "string",
			Syntax:     "key start end",
			Summary:    "Get a substring of the string stored at a key",
			Complexity: getRangeCost,
			Arity:      Exactly(4), Keys: KeyAt(1), ACLCategories: acl.String,
			Read: getRange, ReadSize: ReadSize{Strings: ReadsStrings}},
		{Name: "SETRANGE", SinceVersion: "2.2.0", DocGroup: "string",
			Syntax:     "key offset value",
			Summary:    "Overwrite part of a string at key starting at the specified offset",
			Complexity: setRangeCost,
			Arity:      Exactly(4), Keys: KeyAt(1), Flags: DenyOOM, ACLCategories: acl.String,
			Write: setRange, WriteSize: Bounded()},
		{Name: "APPEND", SinceVersion: "2.0.0", DocGroup: "string",
			Syntax:     "key value",
			Summary:    "Append a value to a key",
			Complexity: appendCost,
			Arity:      Exactly(3), Keys: KeyAt(1).As("RW insert"), Flags: DenyOOM | Fast, ACLCategories: acl.String,
			Write: appendTo, WriteSize: Bounded()},
		{Name: "STRLEN", SinceVersion: "2.2.0", DocGroup: "string",
			Syntax:     "key",
			Summary:    "Get the length of the value stored in a key",
			Complexity: "O(1)",
			Arity:      Exactly(2), Keys: KeyAt(1).As("RO"), Flags: Fast, ACLCategories: acl.String,
			Read: strLen},
		{Name: "INCR", SinceVersion: "1.0.0", DocGroup: "string",
			Syntax:     "key",
			Summary:    "Increment the integer value of a key by one",
			Complexity: "O(1)",
			Arity:      Exactly(2), Keys: KeyAt(1).As("RW access update"), Flags: DenyOOM | Fast, ACLCategories: acl.String,
			Write: incr, WriteSize: Bounded()},
		{Name: "DECR", SinceVersion: "1.0.0", DocGroup: "string",
			Syntax:     "key",
			Summary:    "Decrement the integer value of a key by one",
			Complexity: "O(1)",
			Arity:      Exactly(2), Keys: KeyAt(1).As("RW access update"), Flags: DenyOOM | Fast, ACLCategories: acl.String,
			Write: decr, WriteSize: Bounded()},
		{Name: "INCRBY", SinceVersion: "1.0.0", DocGroup: "string",
			Syntax:     "key increment",
			Summary:    "Increment the integer value of a key by the given amount",
			Complexity: "O(1)",
			Arity:      Exactly(3), Keys: KeyAt(1).As("RW access update"), Flags: DenyOOM | Fast, ACLCategories: acl.String,
			Write: incrBy, WriteSize: Bounded()},
		{Name: "DECRBY", SinceVersion: "1.0.0", DocGroup: "string",
			Syntax:     "key decrement",
			Summary:    "Decrement the integer value of a key by the given number",
			Complexity: "O(1)",
			Arity:      Exactly(3), Keys: KeyAt(1).As("RW access update"), Flags: DenyOOM | Fast, ACLCategories: acl.String,
			Write: decrBy, WriteSize: Bounded()},
		{Name: "INCRBYFLOAT", SinceVersion: "2.6.0", DocGroup: "string",
			Syntax:     "key increment",
			Summary:    "Increment the float value of a key by the given amount",
			Complexity: "O(1)",
			Arity:      Exactly(3), Keys: KeyAt(1).As("RW access update"), Flags: DenyOOM | Fast, ACLCategories: acl.String,
			Write: incrByFloat, WriteSize: Bounded()},
		{Name: "MGET", SinceVersion: "1.0.0", DocGroup: "string",
			Syntax:     "key [key ...]",
			Summary:    "Get the values of all the given keys",
			Complexity: "O(N) where N is the number of keys to retrieve.",
			Arity:      AtLeast(2), Keys: KeysFromTo(1, -1, 1), Flags: Fast, ACLCategories: acl.String,
			Tips: []string{"request_policy:multi_shard"},
			Read: mGet, ReadSize: ReadSize{Strings: ReturnsStrings}},
		{Name: "MSET", SinceVersion: "1.0.1", DocGroup: "string",
			Syntax:     "key value [key value ...]",
			Summary:    "Set multiple keys to multiple values",
			Complexity: "O(N) where N is the number of keys to set.",
			Arity:      AtLeast(3), Keys: KeysFromTo(1, -1, 2).As("OW update"), Flags: DenyOOM, ACLCategories: acl.String,
			Tips:  []string{"request_policy:multi_shard", "response_policy:all_succeeded"},
			Write: mSet, WriteSize: PerElement(2)},
		{Name: "MSETNX", SinceVersion: "1.0.1", DocGroup: "string",
			Syntax:     "key value [key value ...]",
			Summary:    "Set multiple keys to multiple values, only if none of the keys exist",
			Complexity: "O(N) where N is the number of keys to set.",
			Arity:      AtLeast(3), Keys: KeysFromTo(1, -1, 2).As("OW insert"), Flags: DenyOOM, ACLCategories: acl.String,
			Tips:  []string{"request_policy:multi_shard", "response_policy:agg_min"},
			Write: mSetNX, WriteSize: PerElement(2)},
		{Name: "LCS", SinceVersion: "7.0.0", DocGroup: "string",
			Syntax:     "key1 key2 [LEN] [IDX] [MINMATCHLEN len] [WITHMATCHLEN]",
			Summary:    "Find longest common substring",
			Complexity: "O(N*M) where N and M are the lengths of s1 and s2, respectively",
			Arity:      AtLeast(3), Keys: KeysFromTo(1, 2, 1), ACLCategories: acl.String,
			Read: lcs, ReadSize: ReadSize{Strings: ReadsStrings, Slow: Superlinear}},
	}
}

func setNX(c *WriteCall) (resp.Value, error) {
	done, err := c.Tx.SetString(c.At(1), c.At(2), keyspace.SetOptions{Condition: keyspace.SetIfAbsent})
	if done {
		c.Tx.Notify(keyspace.ClassString, "set", c.At(1))
	}
	return intOf(done), err
}

func setEX(c *WriteCall) (resp.Value, error) {
	return setWithExpiry(c, expiryArg{unitMillis: seconds, argIndex: 2, commandName: "setex"})
}

func pSetEX(c *WriteCall) (resp.Value, error) {
	return setWithExpiry(c, expiryArg{unitMillis: milliseconds, argIndex: 2, commandName: "psetex"})
}

func setWithExpiry(c *WriteCall, e expiryArg) (resp.Value, error) {
	deadline, err := e.deadline(c)
	if err != nil {
		return resp.None, err
	}
	options := keyspace.SetOptions{DeadlineMillis: deadline}
	if _, err = c.Tx.SetString(c.At(1), c.At(3), options); err != nil {
		return resp.None, err
	}
	c.Tx.NotifySet(c.At(1), options)
	return resp.OK(), nil
}

func get(c *ReadCall) (resp.Value, error) {
	if c.onPool() {
		return c.longRange(0, -1, resp.Null())
	}
	value, ok, err := c.View.String(c.At(1))
	return bulkOrNull(value, ok), err
}

// oldString returns the current string at key as a reply. It is called before a write.
func (c *WriteCall) oldString(key []byte) (resp.Value, error) {
	value, ok, err := c.Tx.ReadString(key)
	if !ok {
		return resp.Null(), err
	}
	c.Tx.ChargeCopy(len(value))
	return c.stringReply(key, value), nil
}

// stringReply returns a reply with the current value of a key. The reply stays valid if a later
// write frees the value.
func (c *WriteCall) stringReply(key, value []byte) resp.Value {
	if c.defersReply(key, value) {
		return resp.Raw(nil)
	}
	return resp.Bulk(bytes.Clone(value))
}

// defersReply reports whether the reply with the current value of a key is left empty, because it
// is built later or not needed.
func (c *WriteCall) defersReply(key, value []byte) bool {
	return c.DiscardReply || c.ReplyDeferrer != nil && c.ReplyDeferrer.DeferString(key, len(value))
}

func getSet(c *WriteCall) (resp.Value, error) {
	old, err := c.oldString(c.At(1))
	if err != nil {
		return resp.None, err
	}
	c.Tx.Set(c.At(1), c.At(2))
	return old, nil
}

func getDel(c *WriteCall) (resp.Value, error) {
	old, err := c.oldString(c.At(1))
	if err != nil {
		return resp.None, err
	}
	if c.Tx.Delete(c.At(1)) {
		c.Tx.Notify(keyspace.ClassGeneric, "del", c.At(1))
	}
	return old, nil
}

func getRange(c *ReadCall) (resp.Value, error) {
	start, err := c.Int(2)
	if err != nil {
		return resp.None, err
	}
	end, err := c.Int(3)
	if err != nil {
		return resp.None, err
	}
	if c.onPool() {
		return c.longRange(start, end, resp.Bulk(nil))
	}
	value, _, err := c.View.String(c.At(1))
	return resp.Bulk(keyspace.Range(value, start, end)), err
}

func setRange(c *WriteCall) (resp.Value, error) {
	offset, err := c.Int(2)
	if err != nil {
		return resp.None, err
	}
	if offset < 0 {
		return resp.None, errOffset
	}
	n, err := c.Tx.SetRange(c.At(1), offset, c.At(3))
	return resp.Int(int64(n)), err
}

func appendTo(c *WriteCall) (resp.Value, error) {
	n, err := c.Tx.Append(c.At(1), c.At(2))
	return resp.Int(int64(n)), err
}

func strLen(c *ReadCall) (resp.Value, error) {
	n, err := c.View.StringLen(c.At(1))
	return resp.Int(int64(n)), err
}

func incr(c *WriteCall) (resp.Value, error) { return addInt(c, 1) }

func decr(c *WriteCall) (resp.Value, error) { return addInt(c, -1) }

func incrBy(c *WriteCall) (resp.Value, error) {
	delta, err := c.Int(2)
	if err != nil {
		return resp.None, err
	}
	return addInt(c, delta)
}

func decrBy(c *WriteCall) (resp.Value, error) {
	delta, err := c.Int(2)
	if err != nil {
		return resp.None, err
	}
	if delta == -delta && delta != 0 { // the minimum integer cannot be negated
		return resp.None, errDecrement
	}
	return addInt(c, -delta)
}

func addInt(c *WriteCall, delta int64) (resp.Value, error) {
	n, err := c.Tx.Increment(c.At(1), delta)
	return resp.Int(n), err
}

func incrByFloat(c *WriteCall) (resp.Value, error) {
	sum, err := c.Tx.IncrementFloat(c.At(1), c.At(2))
	return resp.Bulk(sum), err
}

func mGet(c *ReadCall) (resp.Value, error) {
	if c.onPool() {
		return c.longMGet(), nil
	}
	list := make([]resp.Value, c.Len()-1)
	for i, key := range c.From(1) {
		value, ok, _ := c.View.String(key) // a key of another type counts as absent
		list[i] = bulkOrNull(value, ok)
	}
	return resp.Array(list...), nil
}

func mSet(c *WriteCall) (resp.Value, error) {
	if c.Len()%2 == 0 {
		return WrongArity("mset"), nil
	}
	c.Tx.SetAll(c.From(1))
	return resp.OK(), nil
}

func mSetNX(c *WriteCall) (resp.Value, error) {
	if c.Len()%2 == 0 {
		return WrongArity("msetnx"), nil
	}
	for i := 1; i < c.Len(); i += 2 {
		if _, ok := c.Tx.Lookup(c.At(i)); ok {
			return resp.Int(0), nil
		}
	}
	c.Tx.SetAll(c.From(1))
	return resp.Int(1), nil
}

func bulkOrNull(b []byte, ok bool) resp.Value {
	if !ok {
		return resp.Null()
	}
	return resp.Bulk(b)
}

func intOf(b bool) resp.Value {
	if b {
		return resp.Int(1)
	}
	return resp.Int(0)
}
