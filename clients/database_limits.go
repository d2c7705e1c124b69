package clients

import (
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
)

// This file applies database-maxmemory to a session's writes: see commit/database_limits.go. A
// write that waits for its database is not in the node's queue, where it would hold up all others.

// databaseLimitState is a session's state for that.
type databaseLimitState struct {
	demands []commit.DatabaseDemand // of the current command, until it is staged
	staged  []commit.DatabaseDemand // of the last one that was staged, which may be repeated in the background

	isRefused bool   // the current command gets the error of fullDB
	fullDB    uint32 // see isRefused
	hasWaited bool   // the current command has

	restrictsScript bool // the current command is a script that gets its FullDatabaseName
}

func (st *databaseLimitState) beginCommand() {
	st.isRefused, st.restrictsScript, st.demands = false, false, st.demands[:0]
}

// waitForDatabases returns why a command has to wait for the limit of a database. If it need not,
// the session's state says whether it is refused.
func (s *Session) waitForDatabases(e *commandEntry, args [][]byte) waits.Reason {
	st, w := &s.admission.databases, s.svc.writer
	isExec := s.transaction.queued != nil && e.FullName == "exec"
	if e.Write == nil && !isExec || !s.login.isAuthenticated() || s.admission.hasExpired(s) || s.svc.machine.IsReplica() {
		return waits.None
	}
	runsScript := s.collectDemands(e, args, isExec)
	// A queued command is checked again at EXEC. A blocking one usually finds nothing.
	mayWait := isExec || s.transaction.queued == nil && (e.Flags&command.Blocking == 0 || !e.Blocks(args))
	var refusedScript *commit.DatabaseDemand
	for i := range st.demands {
		switch demand := &st.demands[i]; w.CheckDatabase(demand) {
		case commit.MustWait:
			if mayWait {
				return s.awaitDatabase(demand)
			}
		case commit.Refused:
			if demand.OnlyByScripts {
				refusedScript = demand
			} else {
				st.isRefused, st.fullDB = true, demand.Database()
			}
		}
	}
	_, _, isSwap := e.SwappedDatabases(args)
	needsSizes := st.isRefused || refusedScript != nil || isSwap || len(st.demands) == 1 && st.demands[0].LacksSource()
	if needsSizes && s.pending.writes > 0 && s.transaction.queued == nil {
		return waits.EarlierReplies // they may delete keys, or create the one to be moved
	}
	if runsScript {
		isListed := w.UpdateFullDatabases()
		switch {
		case refusedScript == nil || isExec:
		case !isListed:
			s.outOfMemory = true // older members know only this refusal
		case !refusedScript.IsFull():
			st.restrictsScript = true
		}
	}
	if st.hasWaited = false; !mayWait {
		st.demands = st.demands[:0]
	}
	return waits.None
}

// collectDemands sets the demands of a command or a transaction, and refuses a SWAPDB that does not
// fit. It reports whether there is a script.
func (s *Session) collectDemands(e *commandEntry, args [][]byte, isExec bool) (runsScript bool) {
	st, w := &s.admission.databases, s.svc.writer
	add := func(db uint32, e *commandEntry, args [][]byte) {
		runsScript = runsScript || e.RunsScript()
		if first, second, isSwap := e.SwappedDatabases(args); isSwap && !st.isRefused {
			st.fullDB, st.isRefused = w.OverfilledBySwap(first, second)
		}
		st.demands = w.AddDemand(st.demands, db, e.Spec, args)
	}
	if !isExec {
		add(s.nextDB(), e, args)
		return runsScript
	}
	db := s.db
	for _, q := range s.transaction.queued.commands {
		if db = s.svc.dbAfter(db, q.cmd, q.args); q.cmd.Write != nil {
			add(db, q.cmd, q.args)
		}
	}
	return runsScript
}

func (s *Session) awaitDatabase(demand *commit.DatabaseDemand) waits.Reason {
	st := &s.admission.databases
	s.svc.writer.AwaitDatabase(demand, st.hasWaited, func(failed bool) {
		s.loop.post(func() {
			if s.waits.Remove(waits.DatabaseLimit) && failed { // or each part of a pipeline would wait for its own write-timeout
				s.admission.expiredOffset = s.readConfirmation.receivedOffset
			}
			s.loop.markDirty(s)
		})
	})
	st.hasWaited = true
	return waits.DatabaseLimit
}

// markStaged moves the demands of the current command to staged, and returns them.
func (st *databaseLimitState) markStaged() []commit.DatabaseDemand {
	st.demands, st.staged = st.staged[:0], st.demands
	return st.staged
}

// reserveDatabases is called when the current command is staged.
func (s *Session) reserveDatabases() {
	if st := &s.admission.databases; len(st.demands)+len(st.staged) > 0 {
		s.loop.stagedWrites.memoryReservation = s.svc.writer.ReserveDatabases(s.loop.stagedWrites.memoryReservation, st.markStaged())
	}
}
