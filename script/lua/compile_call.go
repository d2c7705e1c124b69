package lua

const scopeMethod = "method"

// caller is a compiled call. It returns the Call that holds the results.
type caller func(c *Call) *Call

// call compiles a call. The function goes into a register, and its arguments into the next ones,
// where the registers of the called function begin.
func (b *builder) call(e *call) caller {
	free := b.freeReg
	defer func() { b.freeReg = free }()
	prepare, n, site := b.arguments(e)
	at, first := uint8(free), free+1
	if prepare.more != nil {
		return func(c *Call) *Call {
			prepare.run(c)
			args, free := c.collect(site, first, n, prepare.more)
			c.site = site
			c.setCurrent()
			return c.callAny(c.regs[at], args, free)
		}
	}
	switch {
	case e.method == nil && n == 0:
		f := prepare.function
		return func(c *Call) *Call {
			c.regs[at] = f(c)
			c.site = site
			return c.call(at, 0)
		}
	case e.method == nil && n == 1:
		f, a := prepare.function, prepare.args[0]
		return func(c *Call) *Call {
			c.regs[at] = f(c)
			c.regs[at+1] = a(c)
			c.site = site
			return c.call(at, 1)
		}
	}
	return func(c *Call) *Call {
		prepare.run(c)
		c.site = site
		return c.call(at, n)
	}
}

// callSetup puts a function and its arguments into registers.
type callSetup struct {
	at       int
	function eval
	self     func(c *Call) // for methods, instead of function: sets two registers
	args     []eval
	first    int       // the register of args[0]
	more     evalMulti // the last argument, if it may have several values
}

func (p *callSetup) run(c *Call) {
	if p.self != nil {
		p.self(c)
	} else {
		c.regs[uint8(p.at)] = p.function(c)
	}
	for i, a := range p.args {
		c.regs[uint8(p.first+i)] = a(c)
	}
}

// arguments compiles the function and the arguments of a call. It leaves their registers allocated,
// and returns the number of arguments that are in registers.
func (b *builder) arguments(e *call) (p *callSetup, n int, site int32) {
	what := operandOf(e.function)
	if e.method != nil {
		what = operand{scopeMethod, e.method.text}
	}
	at := b.freeReg
	p = &callSetup{at: at, first: at + 1}
	if e.method != nil {
		p.self = b.method(e, at)
		b.allocRegs(2)
		p.first++
		n = 1
	} else {
		p.function = b.expression(e.function)
		b.allocRegs(1)
	}
	site = b.site(e.line, what, operand{})
	for i, a := range e.args {
		if i == len(e.args)-1 && isMultiValue(a) {
			p.more = b.multiValue(a)
			break
		}
		p.args = append(p.args, b.expression(a))
		b.allocRegs(1)
		n++
	}
	return p, n, site
}

// method finds object:name, and puts the function and the object into registers.
func (b *builder) method(e *call, at int) func(c *Call) {
	object, key := b.expression(e.function), e.method
	site := b.site(e.line, operandOf(e.function), operand{})
	return func(c *Call) {
		o := object(c)
		var f Value
		if o.isTable() {
			f = o.table().getString(key)
		}
		if f.p == nil {
			c.site = site
			c.setCurrent()
			f = c.index(o, key.value())
		}
		c.regs[uint8(at)], c.regs[uint8(at+1)] = f, o
	}
}

// collect joins the values of n registers and those that more returns. The registers from free on
// are unused then.
func (c *Call) collect(site int32, from, n int, more evalMulti) (values []Value, free int) {
	further := more(c)
	n += from
	if end := n + len(further); end <= windowSize {
		c.ChargeStrict(len(further) / valuesPerStep)
		copy(c.regs[n:], further)
		return c.regs[from:end], end
	}
	values = append(append(c.argBuffer[:0], c.regs[from:n]...), further...)
	c.argBuffer = values
	c.site = site
	c.setCurrent()
	c.Charge(len(values))
	c.Grow(len(values) * bytesSlot)
	return values, from
}

// function compiles the creation of a closure.
func (b *builder) function(e *body) eval {
	p := compile(b.unit, e)
	site := b.site(e.endLine, operand{}, operand{})
	size := bytesClosure + bytesUpvalue*len(p.captures)
	b.weight += weightPerStep * len(p.captures)
	return func(c *Call) Value {
		s := c.State
		c.site = site
		c.setCurrent()
		s.Charge(stepsClosure)
		s.Grow(size)
		s.GrowStrict(bytesCell * len(p.captures))
		s.serial++
		f := &function{header: header{kind: KindFunction}, serial: s.serial, proto: p}
		if len(p.captures) > 0 {
			f.upvalues = make([]*cell, len(p.captures))
			for i, u := range p.captures {
				if u.register {
					f.upvalues[i] = c.regs[uint8(u.index)].cell()
				} else {
					f.upvalues[i] = c.fn.upvalues[u.index]
				}
			}
		}
		return Value{p: &f.header}
	}
}
