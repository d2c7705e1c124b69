package command

import (
	"bytes"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// The functions in this file answer write commands that would change nothing: see Spec.ReplyIfNoOp.
// Programs often repeat such commands: they pop from an empty queue, try to take a lock that is
// held, or add a member that exists. Redis does not sync anything for them either.

func popNoOp(c *ReadCall) (resp.Value, bool) {
	return resp.Null(), c.Len() == 2 && c.View.Absent(c.At(1))
}

func zPopNoOp(c *ReadCall) (resp.Value, bool) {
	return resp.Array(), c.Len() == 2 && c.View.Absent(c.At(1))
}

func hDelNoOp(c *ReadCall) (resp.Value, bool) { return removeNoOp(c, mvcc.Hash) }
func sRemNoOp(c *ReadCall) (resp.Value, bool) { return removeNoOp(c, mvcc.Set) }
func zRemNoOp(c *ReadCall) (resp.Value, bool) { return removeNoOp(c, mvcc.ZSet) }

// removeNoOp answers a command that removes elements of the key at argument 1, if none of them
// exists.
func removeNoOp(c *ReadCall, t mvcc.Type) (resp.Value, bool) {
	return resp.Int(0), c.View.HasNone(c.At(1), t, c.From(2))
}

func lRemNoOp(c *ReadCall) (resp.Value, bool) {
	_, err := c.Int(2)
	return resp.Int(0), err == nil && c.View.ListLacks(c.At(1), c.At(3))
}

func delNoOp(c *ReadCall) (resp.Value, bool) {
	for _, key := range c.From(1) {
		if !c.View.Absent(key) {
			return resp.None, false
		}
	}
	return resp.Int(0), true
}

func sAddNoOp(c *ReadCall) (resp.Value, bool) {
	return resp.Int(0), c.View.IsSetWith(c.At(1), c.From(2))
}

func hSetNXNoOp(c *ReadCall) (resp.Value, bool) {
	return resp.Int(0), c.View.HasElement(c.At(1), mvcc.Hash, c.At(2))
}

// zAddNoOp answers ZADD if all members already have the given scores. In that case the conditions
// make no difference.
func zAddNoOp(c *ReadCall) (resp.Value, bool) {
	o, _, rest, err := c.zAddOptions(keyspace.ZAddOptions{})
	if err != nil || o.Increment {
		return resp.None, false
	}
	for i := rest; i < c.Len(); i += 2 {
		score, err := c.Float(i)
		if err != nil || !c.View.HasScore(c.At(1), c.At(i+1), score) {
			return resp.None, false
		}
	}
	return resp.Int(0), true
}

func setNXNoOp(c *ReadCall) (resp.Value, bool) {
	_, exists := c.View.Find(c.At(1))
	return resp.Int(0), exists
}

// setNoOp answers SET key value NX if the key exists. The command may also have EX or PX with a
// number that is certainly valid.
func setNoOp(c *ReadCall) (resp.Value, bool) {
	var option, unit, number []byte
	switch c.Len() {
	case 4:
		option = c.At(3)
	case 6:
		option = c.At(3)
		unit = c.At(4)
		number = c.At(5)
		if !isNX(option) {
			option = c.At(5)
			unit = c.At(3)
			number = c.At(4)
		}
		if !isUnit(unit) || !isSmallTTL(number) {
			return resp.None, false
		}
	}
	if !isNX(option) {
		return resp.None, false
	}
	_, exists := c.View.Find(c.At(1))
	return resp.Null(), exists
}

func isNX(b []byte) bool { return bytes.EqualFold(b, []byte("nx")) }
func isUnit(b []byte) bool {
	return bytes.EqualFold(b, []byte("ex")) || bytes.EqualFold(b, []byte("px"))
}

// isSmallTTL reports whether b is a positive number with few enough digits to be a valid time in
// any unit.
func isSmallTTL(b []byte) bool {
	const digitsMax = 8
	n, ok := keyspace.ParseInt(b)
	return ok && n > 0 && len(b) <= digitsMax
}
