package command

import (
	"bytes"
	"strings"

	"github.com/redoubt-db/redoubt/shards/slot"
)

// ErrCrossSlot refuses a command, or a transaction, with keys of several slots.
const ErrCrossSlot Error = "CROSSSLOT Keys in request don't hash to the same slot"

// Slot returns the slot of the command's keys. with is the slot of the keys before them in the same request, or slot.None; a command without
// keys returns it. The error is ErrCrossSlot.
func (s *Spec) Slot(argv [][]byte, with int) (int, error) {
	var room [8]int
	for _, i := range s.Keys.Positions(room[:0], argv) {
		n := slot.Of(argv[i])
		if with != slot.None && n != with {
			return slot.None, ErrCrossSlot
		}
		with = n
	}
	return with, nil
}

// Errors of commands in a cluster of several shards.
const (
	// ErrMoving refuses a command that can run when slots have changed their owner, which takes a moment.
	ErrMoving Error = "TRYAGAIN slots are changing their shard; the command was not applied"

	errOneShard      Error = "ERR this command is not allowed in a cluster of several shards"
	errNestedSlots   Error = "ERR Script attempted to access keys that do not hash to the same slot"
	errNestedForeign Error = "ERR Script attempted to access a non local key in a cluster node"
)

// InShard is Slot for a group that is a shard. It also returns an error for commands that would reach beyond their slot.
func (s *Spec) InShard(t *slot.Table, argv [][]byte, with int) (int, error) {
	switch {
	case s.Flags&OneShard != 0:
		return slot.None, errOneShard
	case t.Out != nil && (s.Name == "FLUSHALL" || s.Name == "FLUSHDB"): // the target would keep the keys, and this shard may still need them
		return slot.None, ErrMoving
	case s.Name == "SORT" || s.Name == "SORT_RO":
		for _, use := range sortPatterns(nil, argv) {
			if !staysInSlot(argv[use.At], slot.Of(argv[1])) {
				return slot.None, Error("ERR " + strings.ToUpper(string(argv[use.At-1])) + " option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots.")
			}
		}
	}
	return s.Slot(argv, with)
}

// staysInSlot reports whether all keys that a pattern of SORT forms are in a slot. They are if it has their tag in front of the star.
func staysInSlot(pattern []byte, n int) bool {
	front, _, forms := bytes.Cut(pattern, []byte("*"))
	return !forms || len(slot.Tag(front)) < len(front) && slot.Of(front) == n
}

// admitSlot refuses a script's command unless its keys are served here, and are in the slot of those that the script has used before.
func (n *Nested) admitSlot(t *slot.Table, spec *Spec, argv [][]byte) error {
	of, err := spec.InShard(t, argv, n.slot-1)
	switch {
	case err == ErrCrossSlot:
		return errNestedSlots
	case err != nil:
		return err
	case of != slot.None && !t.Serves(of):
		return errNestedForeign
	}
	n.slot = of + 1
	return nil
}

func (n *Nested) slots() *slot.Table {
	if n.Tx != nil {
		return n.Tx.Slots()
	}
	return n.View.Slots()
}
