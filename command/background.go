package command

import (
	"errors"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/script"
)

// RunsInBackground reports whether the command may run on a scratch store. A scratch store has the
// keys of all databases, but no history and no leases, and its result cannot change scripts or
// functions.
func (s *Spec) RunsInBackground() bool { return s.Flags&RealStoreOnly == 0 }

// BeginOnScratch must be called before each command on a scratch store. It panics with
// mvcc.ErrNeedsRealStore if the command cannot run there.
func (s *Spec) BeginOnScratch(f *keyspace.ScratchSpace) {
	if !s.RunsInBackground() {
		panic(mvcc.ErrNeedsRealStore)
	}
	f.NextCommand()
}

// applyRequestLimits gives a run the limits of its scratch store or bounded attempt, and reports
// whether a bounded attempt has lowered its step limit.
func (s *scriptRunner) applyRequestLimits(r *script.RunRequest) bool {
	if s.Tx == nil {
		s.scratch = s.View.Scratch()
	} else {
		s.scratch = s.Tx.Scratch()
	}
	if s.scratch != nil {
		r.Limits = script.Limits(s.scratch.RunLimits())
	}
	if s.Tx == nil {
		return false
	}
	steps := s.Tx.AttemptSteps()
	if steps == 0 || steps >= r.Limits.StepsMax {
		return false
	}
	r.Limits.StepsMax = steps
	return true
}

// failsAttempt reports whether the script of a bounded attempt, which has returned err, will run
// again.
func (s *scriptRunner) failsAttempt(err error) bool {
	if err != nil {
		var limit *script.LimitError
		if errors.As(err, &limit) && limit.Resource == script.Steps {
			s.Tx.FailAttempt()
		}
	}
	return s.Tx.AttemptTooLarge()
}

// IsKilled reports whether err means that SCRIPT KILL or FUNCTION KILL aborted the command.
func IsKilled(err error) bool { return err == error(errScriptKilled) }
