package clients

import (
	"bytes"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/shards/router"
)

// This file decides which commands of a plain client join a round, and which of them are split.

// runsAtShard reports whether a plain client's command is forwarded, now or with its transaction.
func runsAtShard(s *Session, e *commandEntry, args [][]byte) bool {
	if e.Keys.First > 0 {
		return true
	}
	n, err := s.slotOf(e, args)
	return n != slot.None || err != nil
}

// mayPassRound reports whether a command may run at this node while earlier ones wait in a round.
func mayPassRound(s *Session, e *commandEntry) bool {
	const independent = command.Inert | command.Immediate
	return s.transaction.queued != nil && !runsInMulti(e) || e.FullName == "multi" || e.Flags&independent == independent
}

// fitsRound reports whether a command whose slot is n can do without a connection of its own.
func fitsRound(s *Session, n int, e *commandEntry, args [][]byte) bool {
	if e.FullName == "exec" {
		return len(s.transaction.watchedKeys) == 0 &&
			!s.transaction.hasQueued(func(q queuedCommand) bool { return q.cmd.IsSession() && q.cmd.Flags&command.Inert == 0 })
	}
	return n != slot.None && !e.IsSession() && !(e.Flags&command.Blocking != 0 && e.Blocks(args))
}

// maySplit reports whether a command, or the transaction of EXEC, may have keys of several slots.
func maySplit(s *Session, e *commandEntry, args [][]byte) bool {
	if !s.shouldForward() || !s.svc.limits.Load().SplitsCommands || s.transaction.queued != nil && len(s.transaction.watchedKeys) > 0 {
		return false
	}
	if e.FullName != "exec" {
		return e.MaySplit(args)
	}
	return fitsRound(s, router.Several, e, args) && !s.transaction.hasQueued(func(q queuedCommand) bool {
		switch routed(s, q).Slot {
		case router.Several:
			return !q.cmd.MaySplit(q.args)
		case slot.None: // PUBLISH would have to wait for all parts
			return q.cmd.Flags&command.Inert == 0
		}
		return false
	})
}

func routed(s *Session, q queuedCommand) router.Command {
	n, err := s.slotWith(s.db, q.cmd, q.args, slot.None)
	if err != nil {
		n = router.Several
	}
	return router.Command{Spec: q.cmd.Spec, Args: q.args, Slot: n}
}

// joinRound adds a command whose slot is n to the session's round.
func joinRound(s *Session, n int, e *commandEntry, args [][]byte) slotRoutingResult {
	r, isExec := roundsOf(s), e.FullName == "exec"
	if isExec && n == router.Several {
		for _, q := range s.transaction.queued.commands {
			if denial := s.denial(q.cmd, q.args); !denial.IsNone() { // the user has changed since
				return s.reject(e, s.refusalReply(args, denial))
			}
		}
	}
	if !r.admit(n, isExec || e.ScriptSource != 0 || n == slot.Whole || e.Flags&command.PubSub != 0 || !s.svc.limits.Load().SplitsCommands) {
		return routeAfterReplies
	}
	s.pending.forwarded++
	isMuted := s.owner() != any(s)
	if !isExec {
		r.round.AddCommand(router.Command{Spec: e.Spec, Args: args, Slot: n}, isMuted)
		return routeAnswered
	}
	commands := make([]router.Command, len(s.transaction.queued.commands))
	for i, q := range s.transaction.queued.commands {
		q.args[0] = bytes.TrimLeft(q.args[0], " ") // the shard decides for itself whether it is out of memory
		commands[i] = routed(s, q)
	}
	r.round.AddTransaction(n, commands, isMuted)
	s.endMulti()
	return routeAnswered
}
