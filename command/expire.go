package command

import (
	"math"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// Errors of the options of EXPIRE and its relatives.
const (
	errExpireNX Error = "ERR NX and XX, GT or LT options at the same time are not compatible"
	errExpireGT Error = "ERR GT and LT options at the same time are not compatible"
)

// Expires are the commands on the time to live of keys.
func Expires() []Spec {
	set := func(name, unit, since, summary string, write func(*WriteCall) (resp.Value, error)) Spec {
		return Spec{Name: name, SinceVersion: since, DocGroup: "generic",
			Syntax:     "key " + unit + " [NX | XX | GT | LT]",
			Summary:    summary,
			Complexity: "O(1)",
			Arity:      AtLeast(3), Keys: KeyAt(1), Flags: Fast, ACLCategories: acl.Keyspace,
			StoreKind: storeOfExpire, Write: write, WriteSize: Bounded(), IsIdempotent: withAnyArgs}
	}
	get := func(name, since, summary string, tips []string, read func(*ReadCall) (resp.Value, error)) Spec {
		return Spec{Name: name, SinceVersion: since, DocGroup: "generic",
			Syntax:     "key",
			Summary:    summary,
			Complexity: "O(1)",
			Arity:      Exactly(2), Keys: KeyAt(1), Flags: Fast, ACLCategories: acl.Keyspace, Tips: tips,
			Read: read}
	}
	changing := []string{"nondeterministic_output"}
	return []Spec{
		set("EXPIRE", "seconds", "1.0.0", "Let a key expire after some seconds.", expire),
		set("PEXPIRE", "milliseconds", "2.6.0", "Let a key expire after some milliseconds.", pexpire),
		set("EXPIREAT", "unix-time-seconds", "1.2.0", "Give a key a deadline in Unix seconds.", expireAt),
		set("PEXPIREAT", "unix-time-milliseconds", "2.6.0",
			"Give a key a deadline in Unix milliseconds.", pexpireAt),
		get("TTL", "1.0.0", "Tell how many seconds a key has left.", changing, ttl),
		get("PTTL", "2.6.0", "Tell how many milliseconds a key has left.", changing, pttl),
		get("EXPIRETIME", "7.0.0", "Read a key's deadline in Unix seconds.", nil, expireTime),
		get("PEXPIRETIME", "7.0.0", "Read a key's deadline in Unix milliseconds.", nil, pexpireTime),
		{Name: "PERSIST", SinceVersion: "2.2.0", DocGroup: "generic",
			Syntax:     "key",
			Summary:    "Keep a key from expiring.",
			Complexity: "O(1)",
			Arity:      Exactly(2), Keys: KeyAt(1), Flags: Fast, ACLCategories: acl.Keyspace,
			Write: persist, WriteSize: Bounded(), IsIdempotent: withAnyArgs},
	}
}

func expire(c *WriteCall) (resp.Value, error)    { return c.expire("expire", 1000, c.Tx.TTLBase()) }
func pexpire(c *WriteCall) (resp.Value, error)   { return c.expire("pexpire", 1, c.Tx.TTLBase()) }
func expireAt(c *WriteCall) (resp.Value, error)  { return c.expire("expireat", 1000, 0) }
func pexpireAt(c *WriteCall) (resp.Value, error) { return c.expire("pexpireat", 1, 0) }

// expire parses a time as a number of units after base; both are in milliseconds. It checks the
// options before the number, as Redis does.
func (c *WriteCall) expire(name string, unit, base int64) (resp.Value, error) {
	when, err := c.expireOptions(3)
	if err != nil {
		return resp.None, err
	}
	n, err := c.Int(2)
	if err != nil {
		return resp.None, err
	}
	if n > math.MaxInt64/unit || n < math.MinInt64/unit || n*unit > math.MaxInt64-base {
		return resp.None, Error("ERR invalid expire time in '" + name + "' command")
	}
	return oneIf(c.Tx.Expire(c.At(1), n*unit+base, when), nil)
}

func (a args) expireOptions(i int) (when keyspace.ExpireIf, err error) {
	for ; i < a.Len(); i++ {
		switch {
		case a.Is(i, "NX"):
			when |= keyspace.IfNoDeadline
		case a.Is(i, "XX"):
			when |= keyspace.IfDeadline
		case a.Is(i, "GT"):
			when |= keyspace.IfLater
		case a.Is(i, "LT"):
			when |= keyspace.IfEarlier
		default:
			return 0, Error("ERR Unsupported option " + errorSuffix(a.At(i)))
		}
	}
	switch {
	case when&keyspace.IfNoDeadline != 0 && when != keyspace.IfNoDeadline:
		return 0, errExpireNX
	case when&keyspace.IfLater != 0 && when&keyspace.IfEarlier != 0:
		return 0, errExpireGT
	}
	return when, nil
}

// cString returns an argument as C's %s prints it, up to the first zero byte.
func cString(b []byte) string {
	s, _, _ := strings.Cut(string(b), "\x00")
	return s
}

// errorSuffix formats an argument for the end of an error text. Redis strips line breaks there,
// while it replaces them with spaces elsewhere.
func errorSuffix(b []byte) string { return strings.TrimRight(cString(b), "\r\n") }

func ttl(c *ReadCall) (resp.Value, error)  { return c.ttl(1000, (*keyspace.View).TTL) }
func pttl(c *ReadCall) (resp.Value, error) { return c.ttl(1, (*keyspace.View).TTL) }

func expireTime(c *ReadCall) (resp.Value, error)  { return c.ttl(1000, (*keyspace.View).ExpireTime) }
func pexpireTime(c *ReadCall) (resp.Value, error) { return c.ttl(1, (*keyspace.View).ExpireTime) }

// ttl replies with the time that timeOf returns, rounded to units of that many milliseconds, or
// with -1 if the key has no deadline.
func (c *ReadCall) ttl(unit int64, timeOf func(*keyspace.View, mvcc.Item) int64) (resp.Value, error) {
	it, ok := c.View.Inspect(c.At(1))
	if !ok {
		return resp.Int(-2), nil
	}
	n := timeOf(c.View, it)
	if n < 0 {
		return resp.Int(-1), nil
	}
	return resp.Int(n/unit + n%unit*2/unit), nil
}

func persist(c *WriteCall) (resp.Value, error) { return oneIf(c.Tx.Persist(c.At(1)), nil) }
