package lua

import "iter"

// coroutine is the object for a coroutine. It runs on its own goroutine. iter.Pull runs only one of
// them at a time: the goroutine that resumes a thread waits for it.
type coroutine struct {
	objectHeader
	objectID            uint32
	status              coroutineStatus
	bodyFunc            Value
	suspendedCall       *Call   // the call that was running when the thread was left
	nativeDepthAtResume int     // value of State.nativeCallDepth when the thread was resumed
	chargedStackHeight  int     // value of State.chargedStackHeight while the thread is not running
	stackBytes          int     // bytes of its stack beyond bytesThread
	transferredValues   []Value // arguments of resume or yield that are being handed over
	resumer             *coroutine
	stackSegments       [][]Value // of its stack, after the first one; under the strict rules
	resumeGoroutine     func() (struct{}, bool)
	stopGoroutine       func()
	yield               func(struct{}) bool
}

func (co *coroutine) value() Value { return Value{object: &co.objectHeader} }

type coroutineStatus uint8

const (
	suspended coroutineStatus = iota
	running
	normal // waits for a thread that it has resumed
	dead
)

func (s coroutineStatus) String() string {
	return [...]string{"suspended", "running", "normal", "dead"}[s]
}

// coroutineStopPanic is the panic that stops a thread which will never be resumed.
type coroutineStopPanic struct{}

const (
	threadStack      = 2 * windowSize
	threadPaidHeight = 50 // nested Go calls that bytesThread pays for
)

func (s *State) newThread(body Value) *coroutine {
	s.Charge(stepsThread)
	s.Grow(bytesThread)
	s.lastObjectID++
	return &coroutine{objectHeader: objectHeader{kind: KindThread}, objectID: s.lastObjectID, bodyFunc: body}
}

// resume runs a suspended thread until it yields or ends, and returns the values that it hands
// over. It returns an error that the thread did not catch.
func (s *State) resume(t *coroutine, args []Value) ([]Value, *Error) {
	s.ChargeStrict(workOfSwitch + 2*len(args))
	if t.resumeGoroutine == nil {
		s.ChargeStrict(workOfThread + len(s.liveCoroutines)/gapsPerStep) // removeThread searches the list
	}
	from := s.runningThread
	from.suspendedCall = s.runningCall
	from.status = normal
	from.chargedStackHeight = s.chargedStackHeight
	t.transferredValues = append([]Value(nil), args...)
	t.resumer, t.status = from, running
	levels := s.nativeCallDepth
	if t.resumeGoroutine == nil {
		t.suspendedCall, t.chargedStackHeight = newThreadRoot(s, threadStack), threadPaidHeight
		t.resumeGoroutine, t.stopGoroutine = iter.Pull(t.run)
		s.liveCoroutines = append(s.liveCoroutines, t)
	}
	t.nativeDepthAtResume = s.nativeCallDepth
	s.runningThread = t
	s.runningCall = t.suspendedCall
	s.chargedStackHeight = t.chargedStackHeight
	t.resumeGoroutine()
	t.suspendedCall = s.runningCall
	t.resumer = nil
	t.chargedStackHeight = s.chargedStackHeight
	s.chargedStackHeight = from.chargedStackHeight
	s.runningThread = from
	s.runningCall = from.suspendedCall
	s.nativeCallDepth = levels
	from.status = running
	height := t.suspendedCall.goStackHeight
	if t.status == dead {
		t.suspendedCall, t.stackSegments = nil, nil
	}
	if s.raisedErr == nil {
		return t.transferredValues, nil
	}
	err, ok := s.raisedErr.(*Error)
	if !ok {
		panic(s.raisedErr) // an exceeded limit aborts the whole script, not only the thread
	}
	s.raisedErr = nil
	s.ChargeStrict(height * workOfUnwind)
	return nil, err
}

// run is the thread's goroutine. An uncaught error stays in State.raisedErr for the thread that
// resumed this one.
func (co *coroutine) run(yield func(struct{}) bool) {
	s := co.suspendedCall.State
	defer func() {
		co.status = dead
		s.removeThread(co)
		if s.raisedErr != nil || s.stoppingThreads {
			recover()
		}
	}()
	co.yield = yield
	args := co.transferredValues
	co.transferredValues = append([]Value(nil), co.suspendedCall.callAny(co.bodyFunc, args, 0).values()...)
}

func (s *State) removeThread(t *coroutine) {
	for i, o := range s.liveCoroutines {
		if o == t {
			last := len(s.liveCoroutines) - 1
			s.liveCoroutines[i] = s.liveCoroutines[last]
			s.liveCoroutines[last] = nil
			s.liveCoroutines = s.liveCoroutines[:last]
			return
		}
	}
}

// suspend leaves the running thread, and returns the arguments of the next resume.
func (s *State) suspend(values []Value) []Value {
	t := s.runningThread
	t.transferredValues = append([]Value(nil), values...)
	t.status = suspended
	if !t.yield(struct{}{}) {
		panic(coroutineStopPanic{})
	}
	return t.transferredValues
}

// endThreads stops the threads that did not run to their end.
func (s *State) endThreads() {
	if len(s.liveCoroutines) == 0 {
		return
	}
	raised := s.raisedErr
	s.raisedErr, s.stoppingThreads = nil, true
	for len(s.liveCoroutines) > 0 {
		s.liveCoroutines[len(s.liveCoroutines)-1].stopGoroutine()
	}
	s.raisedErr, s.stoppingThreads = raised, false
}
