package command

import (
	"errors"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/script"
)

// Forks reports whether the command may run on a fork. That has the keys of all databases, but no
// history and no leases, and its result cannot change scripts or functions.
func (s *Spec) Forks() bool {
	switch s.Group {
	case "scripting":
		return s.Keys.Counted > 0
	case "redoubt": // scripts under the names that a node gives them
		return s.Keys.Counted > 0 && s.Flags&Undoable != 0
	}
	return true
}

// BeginOn comes before each command on a fork. It panics with mvcc.ErrNoFork if the command cannot run there.
func (s *Spec) BeginOn(f *keyspace.Fork) {
	if !s.Forks() {
		panic(mvcc.ErrNoFork)
	}
	f.NextCommand()
}

// stepsOfAccess is what a script paid in addition for each command that could not run on a fork,
// from keyspace.SemanticsOfScriptCosts until keyspace.SemanticsOfRelease4.
const stepsOfAccess = 120

// paidForAccess reports whether the command was one of those.
func (s *Spec) paidForAccess(argv [][]byte) bool {
	if s.Group != "generic" && s.Group != "server" {
		return !s.Forks()
	}
	switch s.Name {
	case "RESTORE":
		for i := 4; i < len(argv); i++ {
			if args(argv).Is(i, "IDLETIME") || args(argv).Is(i, "FREQ") {
				return true
			}
		}
		return false
	case "COPY", "SORT", "SORT_RO", "DEL", "UNLINK", "EXISTS", "TYPE", "RENAME", "RENAMENX", "MOVE", "DUMP",
		"EXPIRE", "PEXPIRE", "EXPIREAT", "PEXPIREAT", "PERSIST", "TTL", "PTTL", "EXPIRETIME", "PEXPIRETIME":
		return false
	}
	return true
}

// fitToRequest gives a run the limits of a fork or a trial, and reports whether a trial has lowered its steps.
func (e *nested) fitToRequest(r *script.Run) bool {
	if e.Tx == nil {
		e.fork = e.View.Fork()
	} else {
		e.fork = e.Tx.Fork()
	}
	if e.fork != nil {
		r.Limits = script.Limits(e.fork.RunLimits())
	}
	if e.Tx == nil {
		return false
	}
	steps := e.Tx.TrialSteps()
	if steps == 0 || steps >= r.Limits.Steps {
		return false
	}
	r.Limits.Steps = steps
	return true
}

// failsTrial reports whether the script of a trial, which has returned err, will run again.
func (e *nested) failsTrial(err error) bool {
	if err != nil {
		var limit *script.LimitError
		if errors.As(err, &limit) && limit.Resource == script.Steps {
			e.Tx.FailTrial()
		}
	}
	return e.Tx.TooLarge()
}

// Killed reports whether SCRIPT KILL or FUNCTION KILL has ended the command that returned err.
func Killed(err error) bool { return err == error(errScriptKilled) }
