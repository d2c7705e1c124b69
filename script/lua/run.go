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
	for _, reset := range s.resetFuncs {
		reset()
	}
	defer func() {
		s.end()
		if s.raisedErr == nil {
			return // the run has ended, or the panic is not the engine's
		}
		recover()
		results = nil
		err = s.raisedErr
		s.raisedErr = nil
	}()
	return s.invoke(f, args...).values(), nil
}

func (s *State) begin(limits Limits) {
	s.limits, s.stepsAfterPause = limits, limits.StepsMax
	s.refillSteps()
	s.initialAllocBudget = min(allocBudgetMin, limits.BytesMax)
	s.bytesUntilRecount = s.initialAllocBudget
	s.bytesAllocatedBefore = 0
	s.sweepDisabled = false
	s.lastObjectID, s.stackSegmentsUsed = firstSerial, 0
	s.runningThread = s.mainThread
	s.runningCall = s.rootCall
	s.nativeCallDepth = 0
	s.mainThread.status = running
}

// end cleans up after a run: it stops its threads and, if it allocated much, clears the stack.
func (s *State) end() {
	s.endThreads()
	s.lastRunUsage.stepsUntilPause, s.lastRunUsage.bytes = s.limits.StepsMax-max(s.stepsUntilPause+s.stepsAfterPause, 0),
		s.bytesAllocatedBefore+s.initialAllocBudget-s.bytesUntilRecount
	s.disableLimits()
	if len(s.retainedValues) > 0 {
		clear(s.retainedValues)
		s.retainedValues, s.retainedBytes = s.retainedValues[:0], 0
	}
	if s.lastRunUsage.bytes < staleStackBytesMax && len(s.mainThread.stackSegments) <= 1 {
		return
	}
	results := s.rootCall.next // the results may be on the stack
	if results == nil {
		return
	}
	saved := append([]Value(nil), results.values()...)
	clear(s.rootCall.stackSegment)
	s.rootCall.next = nil
	s.mainThread.suspendedCall = nil
	s.mainThread.stackSegments = nil
	n := &Call{State: s, prev: s.rootCall, callDepth: 1}
	n.setResults(saved)
	s.rootCall.next = n
}

// disableLimits turns all limits off until the next run, so that the program can create tables and
// strings for it, such as its arguments.
func (s *State) disableLimits() {
	s.runningThread = s.mainThread
	s.runningCall = s.rootCall
	s.nativeCallDepth = 0
	s.chargedStackHeight = heightMax
	s.lastObjectID = idleSerial
	s.stepsUntilPause = math.MaxInt64
	s.stepsAfterPause = 0
	s.initialAllocBudget = math.MaxInt64
	s.bytesUntilRecount = math.MaxInt64
	s.bytesAllocatedBefore = 0
}

// OnRun sets a function that runs before each run. Libraries use it to reset their settings, since
// a run must not affect the next one.
func (s *State) OnRun(f func()) { s.resetFuncs = append(s.resetFuncs, f) }

// Used returns the steps that the last run took, and the bytes that it allocated, whether they are
// still in use or not.
func (s *State) Used() (steps, bytes int64) {
	return s.lastRunUsage.stepsUntilPause, s.lastRunUsage.bytes
}
