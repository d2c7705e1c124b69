package command

import "github.com/redoubt-db/redoubt/shards/slot"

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
