package lua

import "unsafe"

// Size of the stack, in values, and limits of nesting.
const (
	windowSize   = 256
	registersMax = 250
	stretchFirst = 1024 // length of the first part of the main stack, and of each further part
	stretchSize  = 8192
	stretchSmall = 1024 // in coroutines

	depthMax  = 16383   // nested calls, as in Redis
	heightMax = 400_000 // nested Go calls of a script, each about 100 bytes of Go's stack
	levelsMax = 200     // nested calls through library functions, and nesting of source
)

// Call is one call of a function. Library functions use it until they return.
//
// The calls of a thread form a list that is reused, one Call for each depth, so that calls allocate nothing. The registers of a function
// begin with its arguments, which are in registers of its caller.
type Call struct {
	*State
	regs       *[windowSize]Value
	left       int // number of values from regs to the end of this part of the stack; at least windowSize
	fn         *function
	site       int32 // the place that a script's function has reached: see builder.site
	tails      int32 // how many functions this one has replaced by tail calls
	height     int
	count      int      // number of results
	first      [1]Value // the first result, or nil
	results    []Value  // all results, if there are several
	out        []Value  // buffer for the results of a library function
	args       []Value  // arguments of a library function; further arguments (...) of a script's function
	spread     []Value  // buffer for arguments whose number is not known before
	stretch    []Value  // a part of the stack that begins with this call, because the one before was full
	prev, next *Call
	depth      int
	held       int // bytes that a library function has told Hold about; if negative, all that was made since the total was -1-held
}

func newThreadRoot(s *State, size int) *Call {
	c := &Call{State: s, stretch: make([]Value, size), left: size}
	c.regs = (*[windowSize]Value)(c.stretch)
	return c
}

// enter prepares the next call, whose registers begin at one of this call's.
func (c *Call) enter(at int) *Call {
	n := c.next
	if n == nil {
		n = c.deepen()
	}
	n.left = c.left - at
	if n.left < windowSize {
		n.newStretch(c.regs[at:])
		return n
	}
	// This is safe, since left says that at least windowSize values follow.
	n.regs = (*[windowSize]Value)(unsafe.Add(unsafe.Pointer(c.regs), uintptr(at)*unsafe.Sizeof(Value{})))
	return n
}

func (c *Call) deepen() *Call {
	if c.depth >= depthMax {
		c.at()
		c.fail("stack overflow")
	}
	c.next = &Call{State: c.State, prev: c, depth: c.depth + 1}
	return c.next
}

// newStretch gives a call a new part of the stack. It begins with the registers that the caller has prepared.
func (c *Call) newStretch(prepared []Value) {
	if c.limits.Strict {
		c.nextPart(prepared)
		return
	}
	if c.stretch == nil {
		c.stretch = c.makeStretch()
	}
	copy(c.stretch, prepared)
	c.regs, c.left = (*[windowSize]Value)(c.stretch), len(c.stretch)
}

func (c *Call) makeStretch() []Value {
	if c.thread == c.main {
		return make([]Value, stretchSize)
	}
	c.prev.growStack(stretchSmall * bytesSlot)
	return make([]Value, stretchSmall)
}

// rise prepares the stack for a function whose Go calls go deeper than any before in this thread. The main thread's stack is kept for all
// runs. A coroutine pays for its own stack, since there may be many.
func (c *Call) rise(height int) {
	s := c.State
	if height > heightMax {
		c.at()
		c.fail("stack overflow")
	}
	paid := s.highest
	s.highest = min(height+height/2, heightMax)
	c.growStack((s.highest - paid) * bytesHeight)
}

func (c *Call) growStack(bytes int) {
	c.at()
	c.Work(bytes / stackPerStep)
	c.passing = true
	c.Grow(bytes)
	c.passing = false
	c.thread.stack += bytes
}

// at makes this call the running one, for errors and for the count of memory.
func (c *Call) at() { c.State.top = c }

// values returns the results.
func (c *Call) values() []Value {
	if c.count <= 1 {
		return c.first[:c.count]
	}
	return c.results
}

// give sets the results.
func (c *Call) give(values []Value) {
	c.count = len(values)
	switch len(values) {
	case 0:
		c.first[0] = Nil
	case 1:
		c.first[0] = values[0]
	default:
		c.first[0], c.results = values[0], values
	}
}

// call calls the value in a register with the values of the next n registers as arguments. It returns the Call with the results, which are
// valid until the next call.
func (c *Call) call(register uint8, n int) *Call {
	f, at := c.regs[register], int(register)
	if f.p == nil || f.p.kind != KindFunction {
		c.at()
		return c.callAny(f, c.regs[at+1:at+1+n], at+1+n)
	}
	fn := f.fn()
	if fn.proto == nil {
		return c.callLibrary(fn, c.regs[at+1:at+1+n], at+1+n)
	}
	p := fn.proto
	if p.variadic {
		return c.callScript(fn, c.regs[at+1:at+1+n], at+1+n)
	}
	m := c.enter(at + 1)
	for ; n < p.params; n++ {
		m.regs[n] = Nil
	}
	return m.script(fn, c.height)
}

// callLibrary calls a library's function. Its own registers begin at free.
func (c *Call) callLibrary(fn *function, args []Value, free int) *Call {
	s := c.State
	if s.steps -= s.stepsOf(price{stepsCall, stepsCall + workOfLibrary}); s.steps < 0 {
		s.spent()
	}
	n := c.enter(free)
	n.fn, n.args, n.count, n.first[0], n.held = fn, args, 0, Nil, 0
	n.height = c.height
	s.top = n
	fn.native(n)
	return n
}

// callScript calls a script's function with arguments from anywhere.
func (c *Call) callScript(fn *function, args []Value, free int) *Call {
	p := fn.proto
	n := c.enter(free)
	have := copy(n.regs[:p.params], args)
	clear(n.regs[have:p.params])
	n.args = args[have:]
	return n.script(fn, c.height)
}

// callAny calls any value: a function, or one with __call.
func (c *Call) callAny(f Value, args []Value, free int) *Call {
	if !f.isClosure() {
		handler := c.metatable(f).event(eventCall)
		if !handler.isClosure() {
			c.failCall(f)
		}
		c.Work(workOfInvoke + 2*len(args))
		args = append([]Value{f}, args...)
		f = handler
	}
	if fn := f.fn(); fn.proto == nil {
		return c.callLibrary(fn, args, free)
	}
	return c.callScript(f.fn(), args, free)
}

// script runs a script's function whose parameters are in its registers.
func (c *Call) script(fn *function, below int) *Call {
	s, p := c.State, fn.proto
	if s.steps -= s.stepsOf(p.price); s.steps < 0 {
		s.spent()
	}
	if c.height = below + p.height; c.height > s.highest {
		c.prev.rise(c.height)
	}
	c.fn, c.tails = fn, 0
	if p.special() {
		c.prepare(p)
	}
	switch p.run(c) {
	case next:
		c.count, c.first[0] = 0, Nil
	case tail:
		c.replace(below)
	}
	return c
}

func (p *proto) special() bool { return p.boxed != nil || p.arg >= 0 }

// prepare moves captured parameters into cells, and makes the table arg.
func (c *Call) prepare(p *proto) {
	if p.arg >= 0 {
		c.regs[p.arg] = Nil
		if p.argUsed {
			c.site = 0
			c.at()
			c.Work(len(c.args))
			t := c.NewTable(len(c.args), 1)
			copy(t.array, c.args)
			t.SetText("n", Int(len(c.args)))
			c.regs[p.arg] = t.Value()
		}
	}
	for _, r := range p.boxed {
		c.regs[r] = newCell(c.regs[r])
	}
}

// replace runs the function of a tail call in place of the one that returned it. It repeats that for further tail calls, which may go on
// for ever.
func (c *Call) replace(below int) {
	for again := true; again; {
		fn, args := c.first[0].fn(), c.results
		s, p := c.State, fn.proto
		if s.steps -= s.stepsOf(p.price); s.steps < 0 {
			s.spent()
		}
		if c.height = below + p.height; c.height > s.highest {
			c.rise(c.height)
		}
		if p.variadic { // the arguments may be in registers that the function will use
			c.Work(workOfInvoke + 2*len(args))
			c.args = append([]Value(nil), args[min(len(args), p.params):]...)
		}
		have := copy(c.regs[:p.params], args)
		clear(c.regs[have:p.params])
		c.fn = fn
		c.tails++
		if p.special() {
			c.prepare(p)
		}
		switch p.run(c) {
		case next:
			c.count, c.first[0] = 0, Nil
			again = false
		case returned:
			again = false
		}
	}
}
