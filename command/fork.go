package command

import (
	"errors"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/script"
)

// Forks reports whether the command may run on a fork, which has the keys that commands name, and knows nothing of other keys, of the past,
// or of how keys are used.
func (s *Spec) Forks(argv [][]byte) bool {
	switch s.Group {
	case "string", "list", "hash", "set", "sorted-set", "geo", "bitmap", "hyperloglog", streamGroup, "pubsub":
		return true
	case "scripting", "redoubt":
		return s.Keys.Counted > 0 && (s.Group == "scripting" || s.Flags&Undoable != 0)
	}
	switch s.Name {
	case "RESTORE":
		for i := 4; i < len(argv); i++ {
			if args(argv).Is(i, "IDLETIME") || args(argv).Is(i, "FREQ") {
				return false
			}
		}
		return true
	case "COPY", "SORT", "SORT_RO", "DEL", "UNLINK", "EXISTS", "TYPE", "RENAME", "RENAMENX", "MOVE", "DUMP",
		"EXPIRE", "PEXPIRE", "EXPIREAT", "PEXPIREAT", "PERSIST", "TTL", "PTTL", "EXPIRETIME", "PEXPIRETIME":
		return true
	}
	return false
}

// BeginOn comes before each command on a fork. It panics with mvcc.ErrNoFork if the command cannot run there.
func (s *Spec) BeginOn(f *keyspace.Fork, argv [][]byte) {
	if !s.Forks(argv) || s.Flags&PubSub != 0 && f.Space.Slots() != nil { // a result has no messages for other shards
		panic(mvcc.ErrNoFork)
	}
	f.NextCommand()
}

// No other client waits for a script on a fork, so its commands count an eighth. The steps that it saves must fit into the request's budget,
// beside its own limit. So it runs no longer than another request may.
const (
	forkShare = 8
	// stepsOfAccess is what finding a key and an element takes beyond the steps that a script pays for them in apply.
	stepsOfAccess = 120
	accessShare   = 4   // beside that, each step takes a quarter longer on a fork
	stepsOfStream = 500 // in addition, for its head, its group and its consumer
	// stepsSpared is what the change of a counter saves in any case. It is the quickest write on a fork, and a million fit into the default limit.
	stepsSpared      = 174
	stepsOfIncrement = 50 // in addition for INCRBY and DECRBY, whose numbers are longer
)

// discount is what a script on a fork has saved.
type discount struct {
	limit  int64 // of the script's steps
	saved  int64 // at the cost of the budget
	spared bool  // the last command has changed a counter
}

// counts reports whether the command changes a counter.
func (s *Spec) counts() bool {
	return s.Name == "INCR" || s.Name == "INCRBY" || s.Name == "DECR" || s.Name == "DECRBY"
}

// discounted returns what the steps of the last command count for.
func (n *Nested) discounted(steps int) int {
	d, least := &n.discount, steps/forkShare
	if d.spared {
		steps, d.spared = max(steps-stepsSpared, least), false
	} else {
		steps += stepsOfAccess + steps/accessShare
	}
	saves := max(min(int64(steps-least), n.Tx.Budget().Limit()-d.limit-d.saved), 0)
	d.saved += saves
	return steps - int(saves)
}

// fitToRequest adapts a run to a fork or a trial, and reports whether a trial has lowered its steps.
func (e *nested) fitToRequest(r *script.Run) bool {
	if e.Tx == nil {
		e.fork = e.View.Fork()
		return false
	}
	if e.fork = e.Tx.Fork(); e.fork != nil {
		r.Discount, e.discount = e.discounted, discount{limit: r.Limits.Steps}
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
