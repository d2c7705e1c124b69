package clients

import (
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
)

// This file counts commands by hash slot, for CLUSTER SLOT-STATS.

// slotOf returns the slot of a command's keys, or slot.None. The keys of EXEC are those that its
// transaction has watched and queued.
func (s *Session) slotOf(e *commandEntry, args [][]byte) (n int, err error) {
	if e.name != "exec" || s.transaction.queued == nil {
		return s.svc.slotWith(e, args, slot.None)
	}
	n = slot.None
	for i := range s.transaction.watchedKeys {
		of := slot.Of(s.transaction.watchedKeys[i].Key)
		if n != slot.None && of != n {
			return slot.None, command.ErrCrossSlot
		}
		n = of
	}
	for _, q := range s.transaction.queued.commands {
		if n, err = s.svc.slotWith(q.cmd, q.args, n); err != nil {
			break
		}
	}
	return n, err
}

// slotWith is command.Spec.Slot, which also looks at the command that AT runs.
func (svc *Service) slotWith(e *commandEntry, args [][]byte, with int) (int, error) {
	if i := e.Permissions.InnerCommandIndex; i > 0 {
		if inner, _ := svc.lookup(svc.commandOf(args[i]), args[i:]); inner != nil {
			e, args = inner.form(args[i:]), args[i:]
		}
	}
	return e.Slot(args, with)
}

// countRequest counts a command that is about to run, or to be queued.
func (s *Session) countRequest(stats *diagnostics.SlotStats, e *commandEntry, args [][]byte) {
	n, err := s.slotOf(e, args)
	if err != nil {
		stats.CrossSlotCommands.Add(1)
	}
	if n == slot.None {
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
