package diagnose

import (
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
)

// This file counts commands by hash slot, for CLUSTER SLOT-STATS.

// CountRequest counts a command in slot n that is about to run, or to be queued.
func CountRequest(stats *diagnostics.SlotStats, args [][]byte, n int, crossesSlots bool) {
	if crossesSlots {
		stats.CrossSlotCommands.Add(1)
	}
	if n == slot.None || n == slot.Whole {
		return
	}
	var buf [24]byte
	size := len(resp.AppendHeader(buf[:0], '*', len(args)))
	for _, a := range args {
		size += len(resp.AppendHeader(buf[:0], '$', len(a))) + len(a) + len("\r\n")
	}
	stats.BySlot[n].BytesIn.Add(int64(size))
}

// CountReply counts the time that a command took, and the bytes of its reply.
func CountReply(stats *diagnostics.SlotStats, spec *command.Spec, args [][]byte, nanos int64, size int) {
	if len(args) == 0 { // the command was staged before counting began
		return
	}
	if n, _ := spec.Slot(args, slot.None); n != slot.None {
		stats.BySlot[n].Nanos.Add(nanos)
		stats.BySlot[n].BytesOut.Add(int64(size))
	}
}
