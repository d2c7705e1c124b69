package clients

import (
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
)

// This file counts commands by hash slot, for CLUSTER SLOT-STATS.

// countRequest counts a command that is about to run, or to be queued.
func (s *Session) countRequest(stats *diagnostics.SlotStats, e *commandEntry, args [][]byte) {
	n, err := s.slotOf(e, args)
	if err != nil {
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

// countReply counts the time that a command took, and the bytes of its reply.
func countReply(stats *diagnostics.SlotStats, spec *command.Spec, args [][]byte, nanos int64, size int) {
	if len(args) == 0 { // the command was staged before counting began
		return
	}
	if n, _ := spec.Slot(args, slot.None); n != slot.None {
		stats.BySlot[n].Nanos.Add(nanos)
		stats.BySlot[n].BytesOut.Add(int64(size))
	}
}
