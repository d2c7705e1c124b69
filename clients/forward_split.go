package clients

import (
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/shards/router"
)

// splitError returns nil if a command, or the transaction of EXEC, may have keys of several slots.
func splitError(s *Session, e *commandEntry, args [][]byte) error {
	if !s.shouldForward() || !s.svc.limits.Load().SplitsCommands || s.transaction.queued != nil && len(s.transaction.watchedKeys) > 0 {
		return command.ErrCrossSlot
	}
	if e.FullName != "exec" {
		if !e.MaySplit(args) {
			return command.ErrCrossSlot
		}
		return nil
	}
	if !fitsRound(s, router.Several, e, args) || s.transaction.hasQueued(func(q queuedCommand) bool {
		switch routed(s, q).Slot {
		case router.Several:
			return !q.cmd.MaySplit(q.args)
		case slot.None: // PUBLISH would have to wait for all parts
			return q.cmd.Flags&command.Inert == 0
		}
		return false
	}) {
		return command.ErrCrossSlot
	}
	return checkSplitWrites(s)
}

// checkSplitWrites refuses a transaction that writes in several slots, unless its client can
// complete it after an error by repeating it. Others, such as transfers, rely on atomicity. So does
// a read followed by a change of the same key, such as LRANGE and DEL: it is a pop.
func checkSplitWrites(s *Session) (err error) {
	written, isRead := slot.None, map[string]bool{}
	for _, q := range s.transaction.queued.commands {
		keys := q.cmd.Keys.Positions(nil, q.args)
		if q.cmd.Write == nil {
			for _, i := range keys {
				isRead[string(q.args[i])] = true
			}
			continue
		}
		changesRead := !setsOnlyTTL(q.cmd.Name) && slices.ContainsFunc(keys, func(i int) bool { return isRead[string(q.args[i])] })
		if n := routed(s, q).Slot; written == slot.None {
			written = n
		} else if n != written {
			written = router.Several
		}
		if err == nil && (changesRead || q.cmd.IsIdempotent == nil || !q.cmd.IsIdempotent(q.args)) {
			err = q.cmd.ErrNotIdempotent()
		}
	}
	if written != router.Several {
		return nil
	}
	return err
}

func setsOnlyTTL(name string) bool {
	return strings.Contains(name, "EXPIRE") || strings.HasSuffix(name, "PERSIST")
}
