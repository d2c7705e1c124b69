package lua

import "iter"

// thread is the object for a coroutine. It runs on its own goroutine. iter.Pull runs only one of
// them at a time: the goroutine that resumes a thread waits for it.
type thread struct {
	header
	serial     uint32
	status     status
	body       Value
	top        *Call   // the call that was running when the thread was left
	levels     int     // value of State.levels when the thread was resumed
	paidHeight int     // value of State.paidHeight while the thread is not running
	stackBytes int     // bytes of its stack beyond bytesThread
	transfer   []Value // arguments of resume or yield that are being handed over
	resumer    *thread
	segments   [][]Value // of its stack, after the first one; under the strict rules
	next       func() (struct{}, bool)
	stop       func()
	yield      func(struct{}) bool
}

func (t *thread) value() Value { return Value{p: &t.header} }

type status uint8

const (
	suspended status = iota
	running
	normal // waits for a thread that it has resumed
	dead
)

func (t status) String() string { return [...]string{"suspended", "running", "normal", "dead"}[t] }

// threadStopped is the panic that stops a thread which will never be resumed.
type threadStopped struct{}

const (
	threadStack      = 2 * windowSize
	threadPaidHeight = 50 // nested Go calls that bytesThread pays for
)

func (s *State) newThread(body Value) *thread {
	s.Charge(stepsThread)
	s.Grow(bytesThread)
	s.serial++
	return &thread{header: header{kind: KindThread}, serial: s.serial, body: body}
}

// resume runs a suspended thread until it yields or ends, and returns the values that it hands
// over. It returns an error that the thread did not catch.
func (s *State) resume(t *thread, args []Value) ([]Value, *Error) {
	s.ChargeStrict(workOfSwitch + 2*len(args))
	if t.next == nil {
		s.ChargeStrict(workOfThread + len(s.threads)/gapsPerStep) // removeThread searches the list
	}
	from := s.thread
	from.top, from.status, from.paidHeight = s.top, normal, s.paidHeight
	t.transfer = append([]Value(nil), args...)
	t.resumer, t.status = from, running
	levels := s.levels
	if t.next == nil {
		t.top, t.paidHeight = newThreadRoot(s, threadStack), threadPaidHeight
		t.next, t.stop = iter.Pull(t.run)
		s.threads = append(s.threads, t)
	}
	t.levels = s.levels
	s.thread, s.top, s.paidHeight = t, t.top, t.paidHeight
	t.next()
	t.top, t.resumer, t.paidHeight = s.top, nil, s.paidHeight
	s.paidHeight = from.paidHeight
	s.thread, s.top, s.levels = from, from.top, levels
	from.status = running
	height := t.top.height
	if t.status == dead {
		t.top, t.segments = nil, nil
	}
	if s.raised == nil {
		return t.transfer, nil
	}
	err, ok := s.raised.(*Error)
	if !ok {
		panic(s.raised) // an exceeded limit aborts the whole script, not only the thread
	}
	s.raised = nil
	s.ChargeStrict(height * workOfUnwind)
	return nil, err
}

// run is the thread's goroutine. An uncaught error stays in State.raised for the thread that
// resumed this one.
func (t *thread) run(yield func(struct{}) bool) {
	s := t.top.State
	defer func() {
		t.status = dead
		s.removeThread(t)
		if s.raised != nil || s.stoppingThreads {
			recover()
		}
	}()
	t.yield = yield
	args := t.transfer
	t.transfer = append([]Value(nil), t.top.callAny(t.body, args, 0).values()...)
}

func (s *State) removeThread(t *thread) {
	for i, o := range s.threads {
		if o == t {
			last := len(s.threads) - 1
			s.threads[i] = s.threads[last]
			s.threads[last] = nil
			s.threads = s.threads[:last]
			return
		}
	}
}

// suspend leaves the running thread, and returns the arguments of the next resume.
func (s *State) suspend(values []Value) []Value {
	t := s.thread
	t.transfer = append([]Value(nil), values...)
	t.status = suspended
	if !t.yield(struct{}{}) {
		panic(threadStopped{})
	}
	return t.transfer
}

// endThreads stops the threads that did not run to their end.
func (s *State) endThreads() {
	if len(s.threads) == 0 {
		return
	}
	raised := s.raised
	s.raised, s.stoppingThreads = nil, true
	for len(s.threads) > 0 {
		s.threads[len(s.threads)-1].stop()
	}
	s.raised, s.stoppingThreads = raised, false
}
