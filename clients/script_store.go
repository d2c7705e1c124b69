package clients

import (
	"crypto/sha1"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/sm"
)

// EVAL_RO, and EVAL of a no-writes script, run as reads, but EVALSHA must find their text on every
// member afterward. So the session parks before such a command, or the EXEC of its transaction,
// while a new text goes through the log. If the text cannot be stored, the script runs anyway, and
// a later EVALSHA gets NOSCRIPT.

// staleStoreWaitMax is how long a READONLY session waits for its text to be stored. Its reads work
// without a quorum, and a member takes a while to notice that it has none.
const staleStoreWaitMax = 100 * time.Millisecond

// storeNewScripts is called for a script or EXEC that may run now. It returns why the session has
// to wait first, or None.
func (l *loop) storeNewScripts(s *Session, e *commandEntry, args [][]byte) waits.Reason {
	c, isStale := &s.readConfirmation, e.Read != nil && s.allowsStaleReads
	if !l.svc.mayStoreScripts() || isStale && !l.svc.replica.Leader().Known {
		return waits.None
	}
	calls := l.svc.callsWithNewScripts(s, e, args)
	switch {
	case len(calls) == 0 || c.commandOffset == c.storedOffset:
		return waits.None
	case s.pending.count() > 0:
		return waits.EarlierReplies
	}
	for i := range calls {
		calls[i] = argv.Clone(calls[i])
	}
	c.storedOffset = c.commandOffset
	end, offset := beginWait(s, waits.ScriptStore), c.receivedOffset
	unpark := func(failed bool) {
		end(func() {
			if failed && !l.svc.replica.Leader().Known {
				c.failedOffset = offset // or the read would wait as long again
			}
		})
	}
	if isStale {
		time.AfterFunc(staleStoreWaitMax, func() { unpark(false) })
	}
	l.svc.pool.Run(func() { l.svc.storeScripts(calls, unpark) })
	return waits.ScriptStore
}

// mayStoreScripts reports whether this node may propose a text. As for EVAL, lack of space is no
// obstacle, since stored scripts have their own limit.
func (svc *Service) mayStoreScripts() bool {
	return !svc.node.State.IsStarting() && !svc.writer.GrowthGuard.ForeignAlarmRaised.Load()
}

// callsWithNewScripts returns the command, or those of the transaction that it executes, that run
// a text as a read which the state does not have.
func (svc *Service) callsWithNewScripts(s *Session, e *commandEntry, args [][]byte) (calls [][][]byte) {
	add := func(e *commandEntry, args [][]byte) {
		if e.ScriptSource != command.ScriptText || e.Write != nil || svc.machine.HasScriptText(args[1]) {
			return
		}
		if limit := svc.limits.Load().RequestBytesMax; limit == 0 || int64(sm.RequestSize(args[:2])) <= limit {
			calls = append(calls, args)
		}
	}
	add(e, args)
	if e.ScriptSource == 0 && s.transaction.canExecute() {
		for _, q := range s.transaction.queued.commands {
			add(q.cmd, q.args)
		}
	}
	return calls
}

// storeScripts proposes the texts of the valid calls, and calls done when the last is decided. It
// compiles them, so it runs on the pool.
func (svc *Service) storeScripts(calls [][][]byte, done func(failed bool)) {
	isSeen := map[string]bool{}
	calls = slices.DeleteFunc(calls, func(args [][]byte) bool {
		if isSeen[string(args[1])] || !svc.machine.IsValidEval(args) {
			return true
		}
		isSeen[string(args[1])] = true
		return false
	})
	if len(calls) == 0 || svc.writer.Batcher.Busy() {
		done(false)
		return
	}
	for i, args := range calls {
		svc.writer.Submit(0, [][]byte{[]byte(command.StoreScript), args[1]}, func(_ []byte, failed bool) {
			if i == len(calls)-1 {
				done(failed)
			}
		})
	}
}

// readsScripts reports whether a command looks for stored scripts without running them.
func readsScripts(e *commandEntry) bool {
	return e.FullName == "script|exists" || e.FullName == "script|show"
}

// fetchScripts is called for a command that may run now in a shard. If that names scripts which
// only other shards have, the session parks while they are stored here.
func fetchScripts(s *Session, e *commandEntry, args [][]byte) waits.Reason {
	if e.ScriptSource != command.ScriptHash && e.FullName != "exec" && !readsScripts(e) || !spansShards(s) {
		return waits.None
	}
	svc, commands := s.svc, []queuedCommand{{e, args}}
	if s.transaction.canExecute() {
		commands = s.transaction.queued.commands
	}
	var hashes [][]byte
	for _, q := range commands {
		if q.cmd.ScriptSource == command.ScriptHash {
			hashes = append(hashes, q.args[1])
		} else if readsScripts(q.cmd) {
			hashes = append(hashes, q.args[2:]...)
		}
	}
	hashes = slices.DeleteFunc(hashes, func(hash []byte) bool {
		_, isStored := svc.machine.ScriptText(hash)
		return isStored || len(hash) != 2*sha1.Size
	})
	switch t := svc.machine.Slots(); {
	case len(hashes) == 0 || t == nil || s.readConfirmation.commandOffset == s.sharding.scriptsSoughtAt || !svc.mayStoreScripts():
		return waits.None
	case s.pending.count() > 0:
		return waits.EarlierReplies
	default:
		hashes, s.sharding.scriptsSoughtAt = argv.Clone(hashes), s.readConfirmation.commandOffset
		end := beginWait(s, waits.ScriptStore)
		svc.node.Shards.Go(func() {
			var calls [][][]byte
			for _, text := range svc.node.Shards.FindScripts(t, hashes) {
				calls = append(calls, [][]byte{[]byte("EVAL"), text, []byte("0")})
			}
			svc.storeScripts(calls, func(bool) { end(nil) })
		})
		return waits.ScriptStore
	}
}
