package command

import (
	"bytes"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/internal/slot"
)

// ErrCrossSlot refuses a command, or a transaction, with keys of several slots.
const ErrCrossSlot Error = "CROSSSLOT Keys in request don't hash to the same slot"

// ErrNotIdempotent is the ErrCrossSlot of a transaction that is not split because of this command.
func (s *Spec) ErrNotIdempotent() Error {
	return ErrCrossSlot + Error(", and a transaction with "+s.Name+" is not split: give its keys one {hash tag}, or keep their "+
		"database whole with shard-databases")
}

// InShards says where a command without keys runs in a cluster of several shards. A command with
// the flag SingleShardOnly runs nowhere, and need not declare it.
type InShards uint8

const (
	OwnShard   InShards = iota + 1 // in the shard of the node that receives it
	FirstShard                     // in the first shard, from which the others copy functions and indexes

	// A node that forwards commands runs these in all shards, though not atomically. For a cluster
	// client they are like OwnShard.

	AllShardsFirstReply // the replies are equal, as those of FLUSHALL
	AllShardsSum        // integers are added up and arrays joined, as for DBSIZE and KEYS
	AllShardsAnyReply   // a random reply that is not null, as for RANDOMKEY
	AllShardsAnd        // arrays of 0 and 1 are combined by a logical AND, as for SCRIPT EXISTS
	AllShardsByCursor   // one shard after the other, as for SCAN
)

// IsAll reports whether a node that forwards commands runs this one in all shards.
func (in InShards) IsAll() bool { return in >= AllShardsFirstReply }

// Slot returns the slot of the command's keys. previous is the slot of earlier keys in the same
// request, or slot.None; it is also the result for a command without keys. The only error is
// ErrCrossSlot.
func (s *Spec) Slot(argv [][]byte, previous int) (int, error) {
	var buf [8]int
	for _, i := range s.Keys.Positions(buf[:0], argv) {
		n := slot.Of(argv[i])
		if previous != slot.None && n != previous {
			return slot.None, ErrCrossSlot
		}
		previous = n
	}
	return previous, nil
}

// SlotIn is Slot for a command in a database that may be whole. The table may be nil. Shard
// channels belong to no database, so they always have their hash slot.
func (s *Spec) SlotIn(t *slot.Table, db uint32, argv [][]byte, previous int) (int, error) {
	if !t.IsWhole(db) || s.Keys.AccessFlags == "not_key" {
		return s.Slot(argv, previous)
	}
	var buf [8]int
	if len(s.Keys.Positions(buf[:0], argv)) == 0 {
		return previous, nil
	}
	return SameSlot(previous, slot.Whole)
}

// SameSlot returns n, or ErrCrossSlot if the earlier keys of the request have another slot.
func SameSlot(previous, n int) (int, error) {
	if previous != slot.None && n != previous {
		return slot.None, ErrCrossSlot
	}
	return n, nil
}

// CoversDatabase reports whether a command names no keys, and concerns those of the selected
// database only, as DBSIZE does.
func (s *Spec) CoversDatabase() bool {
	return s.InShards.IsAll() && s.ACLCategories&acl.Keyspace != 0 && s.Name != "FLUSHALL"
}

// targetDatabase parses the database to which MOVE or COPY writes. Between a whole database and a
// divided one the key would change its slot.
func (c *WriteCall) targetDatabase(i int) (uint32, error) {
	db, err := c.database(i, c.Tx.Databases())
	if t := c.Tx.Slots(); err == nil && t.IsWhole(db) != t.IsWhole(c.Tx.Database()) {
		err = ErrCrossSlot
	}
	return db, err
}

// Errors of commands in a cluster of several shards.
const (
	// ErrMoving refuses a command while slots change their owner. That takes only a moment, and the
	// command can then be retried.
	ErrMoving Error = "TRYAGAIN slots are changing their shard; the command was not applied"

	errSingleShardOnly Error = "ERR this command is not allowed in a cluster of several shards"
	errNestedSlots     Error = "ERR Script attempted to access keys that do not hash to the same slot"
	errNestedForeign   Error = "ERR Script attempted to access a non local key in a cluster node"
)

// SlotInShard is like SlotIn, for a group that is a shard. It also returns an error for commands
// that would access data outside their slot.
func (s *Spec) SlotInShard(t *slot.Table, db uint32, argv [][]byte, previous int) (int, error) {
	switch {
	case s.Flags&SingleShardOnly != 0 && s.SearchesAllShards():
		return slot.None, ErrSearchInShards
	case s.Flags&SingleShardOnly != 0:
		return slot.None, errSingleShardOnly
	case t.Handoff != nil && s.Flags&Flushes != 0:
		// the target would keep the keys, and this shard may still need them
		return slot.None, ErrMoving
	case s.KeyPatterns != nil && !t.IsWhole(db):
		for _, use := range s.KeyPatterns(nil, argv) {
			if !staysInSlot(argv[use.At], slot.Of(argv[1])) {
				return slot.None, Error("ERR " + strings.ToUpper(string(argv[use.At-1])) +
					" option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots.")
			}
		}
	}
	return s.SlotIn(t, db, argv, previous)
}

// staysInSlot reports whether all keys formed by a SORT pattern are in slot n. That is the case if
// the pattern has a hash tag of that slot before the asterisk.
func staysInSlot(pattern []byte, n int) bool {
	prefix, _, hasStar := bytes.Cut(pattern, []byte("*"))
	return !hasStar || len(slot.Tag(prefix)) < len(prefix) && slot.Of(prefix) == n
}

// admitSlot refuses a script's command unless its keys are served by this shard and are in the same
// slot as the script's earlier keys.
func (c *ScriptCalls) admitSlot(t *slot.Table, spec *Spec, argv [][]byte) error {
	if c.missesShards(t, spec, argv) {
		c.walksShards, c.unfitForAttempt = true, true
		return errWalksShards
	}
	of, err := spec.SlotInShard(t, c.selectedDB(), argv, c.usedSlotPlusOne-1)
	switch {
	case err == ErrCrossSlot:
		return errNestedSlots
	case err != nil:
		return err
	case of != slot.None && !t.Serves(of):
		return errNestedForeign
	}
	c.usedSlotPlusOne = of + 1
	return nil
}

func (c *ScriptCalls) slots() *slot.Table {
	if c.Tx != nil {
		return c.Tx.Slots()
	}
	return c.View.Slots()
}

func (c *ScriptCalls) selectedDB() uint32 {
	if c.Tx != nil {
		return c.Tx.Database()
	}
	return c.View.Database()
}
