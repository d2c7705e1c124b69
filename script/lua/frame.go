package lua

import "unsafe"

// Size of the stack, in values, and limits of nesting.
const (
	windowSize           = 256
	registersMax         = 250
	firstSegmentSize     = 1024 // length of the first segment of the main stack, and of each further segment
	segmentSize          = 8192
	coroutineSegmentSize = 1024 // in coroutines

	depthMax  = 16383   // nested calls, as in Redis
	heightMax = 400_000 // nested Go calls of a script, each about 100 bytes of the Go stack
	levelsMax = 200     // nested calls through library functions, and nesting of source
)

// Call is one call of a function. Library functions use it until they return.
//
// The calls of a thread form a list that is reused, one Call for each depth, so that calls allocate
// nothing. The registers of a function begin with its arguments, which are in registers of its
// caller.
type Call struct {
	*State
	registers      *[windowSize]Value
	stackSlotsLeft int // number of values from registers to the end of this stack segment; at least windowSize
	fn             *function
	siteIndex      int32 // the position that a script's function has reached: see functionCompiler.site
	tailCallCount  int32 // how many functions this one has replaced by tail calls
	goStackHeight  int
	resultCount    int      // number of results
	firstResult    [1]Value // the first result, or nil
	results        []Value  // all results, if there are several
	resultBuf      []Value  // buffer for the results of a library function
	args           []Value  // arguments of a library function; varargs (...) of a script's function
	argBuffer      []Value  // for arguments whose number is not known at compile time
	stackSegment   []Value  // a stack segment that begins with this call, because the previous one was full
	prev, next     *Call
	callDepth      int
	pinnedBytes    int // set by Pin; if negative, everything allocated since the total was -1-pinnedBytes
}

func newThreadRoot(s *State, size int) *Call {
	c := &Call{State: s, stackSegment: make([]Value, size), stackSlotsLeft: size}
	c.registers = (*[windowSize]Value)(c.stackSegment)
	return c
}

// enter prepares the next call, whose registers begin at one of this call's.
func (c *Call) enter(at int) *Call {
	n := c.next
	if n == nil {
		n = c.newFrame()
	}
	n.stackSlotsLeft = c.stackSlotsLeft - at
	if n.stackSlotsLeft < windowSize {
		n.newSegment(c.registers[at:])
		return n
	}
	// This is safe, because stackSlotsLeft says that at least windowSize values follow.
	n.registers = (*[windowSize]Value)(unsafe.Add(unsafe.Pointer(c.registers), uintptr(at)*unsafe.Sizeof(Value{})))
	return n
}

func (c *Call) newFrame() *Call {
	if c.callDepth >= depthMax {
		c.setCurrent()
		c.fail("stack overflow")
	}
	c.next = &Call{State: c.State, prev: c, callDepth: c.callDepth + 1}
	return c.next
}

// newSegment gives a call a new stack segment, which begins with the registers that the caller has
// prepared.
func (c *Call) newSegment(prepared []Value) {
	if c.limits.StrictAccounting {
		c.nextSegment(prepared)
		return
	}
	if c.stackSegment == nil {
		c.stackSegment = c.allocSegment()
	}
	copy(c.stackSegment, prepared)
	c.registers, c.stackSlotsLeft = (*[windowSize]Value)(c.stackSegment), len(c.stackSegment)
}

func (c *Call) allocSegment() []Value {
	if c.runningThread == c.mainThread {
		return make([]Value, segmentSize)
	}
	c.prev.growStack(coroutineSegmentSize * bytesSlot)
	return make([]Value, coroutineSegmentSize)
}

// growGoStack accounts for a function whose Go calls nest deeper than any before in this thread.
// The main thread's stack is reused by all runs. A coroutine pays for its own stack, because there
// may be many.
func (c *Call) growGoStack(height int) {
	s := c.State
	if height > heightMax {
		c.setCurrent()
		c.fail("stack overflow")
	}
	paid := s.chargedStackHeight
	s.chargedStackHeight = min(height+height/2, heightMax)
	c.growStack((s.chargedStackHeight - paid) * bytesHeight)
}

func (c *Call) growStack(bytes int) {
	c.setCurrent()
	c.ChargeStrict(bytes / stackBytesPerStep)
	c.sweepDisabled = true
	c.Grow(bytes)
	c.sweepDisabled = false
	c.runningThread.stackBytes += bytes
}

// setCurrent makes this call the running one, for errors and for the memory count.
func (c *Call) setCurrent() { c.State.runningCall = c }

// values returns the results.
func (c *Call) values() []Value {
	if c.resultCount <= 1 {
		return c.firstResult[:c.resultCount]
	}
	return c.results
}

// setResults sets the results.
func (c *Call) setResults(values []Value) {
	c.resultCount = len(values)
	switch len(values) {
	case 0:
		c.firstResult[0] = Nil
	case 1:
		c.firstResult[0] = values[0]
	default:
		c.firstResult[0], c.results = values[0], values
	}
}

// call calls the value in a register with the values of the next n registers as arguments. It
// returns the Call with the results, which are valid until the next call.
func (c *Call) call(register uint8, n int) *Call {
	f, at := c.registers[register], int(register)
	if f.object == nil || f.object.kind != KindFunction {
		c.setCurrent()
		return c.callAny(f, c.registers[at+1:at+1+n], at+1+n)
	}
	fn := f.fn()
	if fn.proto == nil {
		return c.callLibrary(fn, c.registers[at+1:at+1+n], at+1+n)
	}
	p := fn.proto
	if p.variadic {
		return c.callScript(fn, c.registers[at+1:at+1+n], at+1+n)
	}
	m := c.enter(at + 1)
	for ; n < p.paramCount; n++ {
		m.registers[n] = Nil
	}
	return m.runScript(fn, c.goStackHeight)
}

// callLibrary calls a library's function. Its own registers begin at free.
func (c *Call) callLibrary(fn *function, args []Value, free int) *Call {
	s := c.State
	s.stepsUntilPause -= s.stepsOf(stepCost{stepsCall, stepsCall + workOfLibrary})
	if s.stepsUntilPause < 0 {
		s.stepsExhausted()
	}
	n := c.enter(free)
	n.fn = fn
	n.args = args
	n.resultCount = 0
	n.firstResult[0] = Nil
	n.pinnedBytes = 0
	n.goStackHeight = c.goStackHeight
	s.runningCall = n
	fn.goFunc(n)
	return n
}

// callScript calls a script's function with arguments from anywhere.
func (c *Call) callScript(fn *function, args []Value, free int) *Call {
	p := fn.proto
	n := c.enter(free)
	have := copy(n.registers[:p.paramCount], args)
	clear(n.registers[have:p.paramCount])
	n.args = args[have:]
	return n.runScript(fn, c.goStackHeight)
}

// callAny calls any value: a function, or one with __call.
func (c *Call) callAny(f Value, args []Value, free int) *Call {
	if !f.isClosure() {
		handler := c.metatable(f).event(eventCall)
		if !handler.isClosure() {
			c.failCall(f)
		}
		c.ChargeStrict(workOfInvoke + 2*len(args))
		args = append([]Value{f}, args...)
		f = handler
	}
	if fn := f.fn(); fn.proto == nil {
		return c.callLibrary(fn, args, free)
	}
	return c.callScript(f.fn(), args, free)
}

// runScript runs a script's function whose parameters are in its registers.
func (c *Call) runScript(fn *function, below int) *Call {
	s, p := c.State, fn.proto
	s.stepsUntilPause -= s.stepsOf(p.callCost)
	if s.stepsUntilPause < 0 {
		s.stepsExhausted()
	}
	c.goStackHeight = below + p.goStackHeight
	if c.goStackHeight > s.chargedStackHeight {
		c.prev.growGoStack(c.goStackHeight)
	}
	c.fn, c.tailCallCount = fn, 0
	if p.needsPrologue() {
		c.prologue(p)
	}
	switch p.runBody(c) {
	case flowNext:
		c.resultCount, c.firstResult[0] = 0, Nil
	case flowTailCall:
		c.runTailCalls(below)
	}
	return c
}

func (p *functionProto) needsPrologue() bool {
	return p.capturedParamRegs != nil || p.argTableRegister >= 0
}

// prologue moves captured parameters into cells, and makes the table arg.
func (c *Call) prologue(p *functionProto) {
	if p.argTableRegister >= 0 {
		c.registers[p.argTableRegister] = Nil
		if p.needsArgTable {
			c.siteIndex = 0
			c.setCurrent()
			c.ChargeStrict(len(c.args))
			t := c.NewTable(len(c.args), 1)
			copy(t.arrayPart, c.args)
			t.SetText("n", Int(len(c.args)))
			c.registers[p.argTableRegister] = t.Value()
		}
	}
	for _, r := range p.capturedParamRegs {
		c.registers[r] = newCell(c.registers[r])
	}
}

// runTailCalls runs the target of a tail call in the frame of the function that returned it. It
// repeats that for further tail calls, which may continue forever.
func (c *Call) runTailCalls(below int) {
	for again := true; again; {
		fn, args := c.firstResult[0].fn(), c.results
		s, p := c.State, fn.proto
		s.stepsUntilPause -= s.stepsOf(p.callCost)
		if s.stepsUntilPause < 0 {
			s.stepsExhausted()
		}
		c.goStackHeight = below + p.goStackHeight
		if c.goStackHeight > s.chargedStackHeight {
			c.growGoStack(c.goStackHeight)
		}
		if p.variadic { // the arguments may be in registers that the function will use
			c.ChargeStrict(workOfInvoke + 2*len(args))
			c.args = append([]Value(nil), args[min(len(args), p.paramCount):]...)
		}
		have := copy(c.registers[:p.paramCount], args)
		clear(c.registers[have:p.paramCount])
		c.fn = fn
		c.tailCallCount++
		if p.needsPrologue() {
			c.prologue(p)
		}
		switch p.runBody(c) {
		case flowNext:
			c.resultCount, c.firstResult[0] = 0, Nil
			again = false
		case flowReturn:
			again = false
		}
	}
}
