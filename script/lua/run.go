package lua

import "math"

const (
	idleSerial   = 1 << 20  // the first serial of objects made between runs
	firstSerial  = 1 << 21  // the first serial of objects made by a run, so that scripts do not see what was made before
	keptBytesMax = 64 << 10 // how many bytes of values a run may leave in the stack
)

// Run calls a function with the limits of a new run. An uncaught error of the script is returned as *Error, and a passed limit as
// *LimitError. Every other panic is a fault of the program and passes through. The results are valid until the next run.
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
	s.limits, s.rest = limits, limits.Steps
	s.portion()
	s.given = min(roomMin, limits.Bytes)
	s.room, s.made, s.passing = s.given, 0, false
	s.serial, s.reached = firstSerial, 0
	s.thread, s.top, s.levels = s.main, s.root, 0
	s.main.status = running
}

// end removes what the run left: its threads and, if it made much, the values in the stack.
func (s *State) end() {
	s.endThreads()
	s.used.steps, s.used.bytes = s.limits.Steps-max(s.steps+s.rest, 0), s.made+s.given-s.room
	s.idle()
	if len(s.kept) > 0 {
		clear(s.kept)
		s.kept, s.keptBytes = s.kept[:0], 0
	}
	if s.used.bytes < keptBytesMax && len(s.main.parts) <= 1 {
		return
	}
	results := s.root.next // the results may lie there
	if results == nil {
		return
	}
	kept := append([]Value(nil), results.values()...)
	clear(s.root.stretch)
	s.root.next, s.main.top, s.main.parts = nil, nil, nil
	n := &Call{State: s, prev: s.root, depth: 1}
	n.give(kept)
	s.root.next = n
}

// idle turns all limits off until the next run, so that the program can make tables and strings for it, such as its arguments.
func (s *State) idle() {
	s.thread, s.top, s.levels, s.highest, s.serial = s.main, s.root, 0, heightMax, idleSerial
	s.steps, s.rest, s.given, s.room, s.made = math.MaxInt64, 0, math.MaxInt64, math.MaxInt64, 0
}

// OnRun sets a function that runs before each run. Libraries use it to reset their settings, since a run must not affect the next one.
func (s *State) OnRun(f func()) { s.resets = append(s.resets, f) }

// Used returns what the last run took: its steps, and the bytes that it made, whether they are still in use or not.
func (s *State) Used() (steps, bytes int64) { return s.used.steps, s.used.bytes }
