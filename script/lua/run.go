package lua

import "math"

const (
	idleSerial         = 1 << 20  // the first serial of objects created between runs
	firstSerial        = 1 << 21  // the first serial of objects created by a run, so that scripts cannot observe earlier runs
	staleStackBytesMax = 64 << 10 // how many bytes of values a run may leave in the stack
)

// Run calls a function with the limits of a new run. An uncaught error of the script is returned as
// *Error, and an exceeded limit as *LimitError. Any other panic is a bug and propagates. The
// results are valid until the next run.
func (s *State) Run(f Value, limits Limits, args ...Value) (results []Value, err error) {
	s.begin(limits)
	for _, reset := range s.resets {
		reset()
	}
	defer func() {
		s.end()
		if s.raised == nil {
			return // the run has ended, or the panic is not the engine's
		}
		recover()
		results, err, s.raised = nil, s.raised, nil
	}()
	return s.invoke(f, args...).values(), nil
}

func (s *State) begin(limits Limits) {
	s.limits, s.reserveSteps = limits, limits.Steps
	s.refillSteps()
	s.initialBudget = min(allocBudgetMin, limits.Bytes)
	s.allocBudget, s.allocatedBefore, s.sweepDisabled = s.initialBudget, 0, false
	s.serial, s.segmentsUsed = firstSerial, 0
	s.thread, s.top, s.levels = s.main, s.root, 0
	s.main.status = running
}

// end cleans up after a run: it stops its threads and, if it allocated much, clears the stack.
func (s *State) end() {
	s.endThreads()
	s.used.steps, s.used.bytes = s.limits.Steps-max(s.steps+s.reserveSteps, 0), s.allocatedBefore+s.initialBudget-s.allocBudget
	s.disableLimits()
	if len(s.retained) > 0 {
		clear(s.retained)
		s.retained, s.retainedBytes = s.retained[:0], 0
	}
	if s.used.bytes < staleStackBytesMax && len(s.main.segments) <= 1 {
		return
	}
	results := s.root.next // the results may be on the stack
	if results == nil {
		return
	}
	saved := append([]Value(nil), results.values()...)
	clear(s.root.segment)
	s.root.next, s.main.top, s.main.segments = nil, nil, nil
	n := &Call{State: s, prev: s.root, depth: 1}
	n.setResults(saved)
	s.root.next = n
}

// disableLimits turns all limits off until the next run, so that the program can create tables and
// strings for it, such as its arguments.
func (s *State) disableLimits() {
	s.thread, s.top, s.levels, s.paidHeight, s.serial = s.main, s.root, 0, heightMax, idleSerial
	s.steps, s.reserveSteps, s.initialBudget, s.allocBudget, s.allocatedBefore = math.MaxInt64, 0, math.MaxInt64, math.MaxInt64, 0
}

// OnRun sets a function that runs before each run. Libraries use it to reset their settings, since
// a run must not affect the next one.
func (s *State) OnRun(f func()) { s.resets = append(s.resets, f) }

// Used returns the steps that the last run took, and the bytes that it allocated, whether they are
// still in use or not.
func (s *State) Used() (steps, bytes int64) { return s.used.steps, s.used.bytes }
