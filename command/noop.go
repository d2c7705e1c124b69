package command

import (
	"bytes"
	"slices"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// The functions in this file answer write commands that would change nothing: see Spec.ReplyIfNoOp.
// Programs often repeat such commands: they pop from an empty queue, try to take a lock that is
// held, or add a member that exists. Redis does not sync anything for them either.

// AnswerNoOp calls ReplyIfNoOp. If that answers, the command counts as an access to its keys, as it
// would in the log.
func (s *Spec) AnswerNoOp(c *ReadCall) (v resp.Value, ok bool) {
	if v, ok = s.ReplyIfNoOp(c); ok && c.View.Need() == 0 {
		var positions [4]int
		for _, at := range s.Keys.Positions(positions[:0], c.From(0)) {
			c.View.TouchUncounted(c.At(at))
		}
	}
	return v, ok
}

func popNoOp(c *ReadCall) (resp.Value, bool) {
	return resp.Null(), c.Len() == 2 && c.View.Absent(c.At(1))
}

func zPopNoOp(c *ReadCall) (resp.Value, bool) {
	return resp.Array(), c.Len() == 2 && c.View.Absent(c.At(1))
}

// blockingPopNoOp answers a command whose arguments are keys and a timeout.
func blockingPopNoOp(c *ReadCall) (resp.Value, bool) {
	last := c.Len() - 1
	return resp.NullArray(), wouldBlock(c, c.args[1:last], last)
}

func bRPopLPushNoOp(c *ReadCall) (resp.Value, bool) {
	return resp.Null(), wouldBlock(c, c.args[1:2], 3)
}

func bLMoveNoOp(c *ReadCall) (resp.Value, bool) {
	_, fromErr := c.end(3)
	_, toErr := c.end(4)
	return resp.Null(), fromErr == nil && toErr == nil && wouldBlock(c, c.args[1:2], 5)
}

func bLMoveMNoOp(c *ReadCall) (resp.Value, bool) {
	m, err := c.moveOptions(6)
	if err != nil {
		return resp.None, false
	}
	sources := c.args[1:2]
	if n := c.View.Ready(c.At(1), mvcc.List); m.allOrNothing && 0 < n && n < m.count {
		sources = nil // the list exists, but is too short
	}
	return resp.NullArray(), wouldBlock(c, sources, 5)
}

func bLMPopNoOp(c *ReadCall) (resp.Value, bool) {
	keys, _, _, err := c.mPopArgs(2)
	return resp.NullArray(), err == nil && wouldBlock(c, keys, 1)
}

func bZMPopNoOp(c *ReadCall) (resp.Value, bool) {
	keys, _, _, err := c.zMPopArgs(2)
	return resp.NullArray(), err == nil && wouldBlock(c, keys, 1)
}

// wouldBlock reports whether the command has a valid timeout, and none of the keys exists.
func wouldBlock(c *ReadCall, keys [][]byte, timeoutArgIndex int) bool {
	_, err := c.timeout(timeoutArgIndex)
	return err == nil && allAbsent(c, keys)
}

func allAbsent(c *ReadCall, keys [][]byte) bool {
	return !slices.ContainsFunc(keys, func(key []byte) bool { return !c.View.Absent(key) })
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

func delNoOp(c *ReadCall) (resp.Value, bool) { return resp.Int(0), allAbsent(c, c.From(1)) }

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
