package lua

const scopeMethod = "method"

// compiledCall is a compiled call. It returns the Call that holds the results.
type compiledCall func(c *Call) *Call

// call compiles a call. The function goes into a register, and its arguments into the next ones,
// where the registers of the called function begin.
func (fc *functionCompiler) call(e *call) compiledCall {
	free := fc.firstFreeRegister
	defer func() { fc.firstFreeRegister = free }()
	prepare, n, site := fc.arguments(e)
	at, first := uint8(free), free+1
	if prepare.multiValueLastArg != nil {
		return func(c *Call) *Call {
			prepare.run(c)
			args, free := c.collect(site, first, n, prepare.multiValueLastArg)
			c.siteIndex = site
			c.setCurrent()
			return c.callAny(c.registers[at], args, free)
		}
	}
	switch {
	case e.method == nil && n == 0:
		f := prepare.evalFunction
		return func(c *Call) *Call {
			c.registers[at] = f(c)
			c.siteIndex = site
			return c.call(at, 0)
		}
	case e.method == nil && n == 1:
		f, a := prepare.evalFunction, prepare.args[0]
		return func(c *Call) *Call {
			c.registers[at] = f(c)
			c.registers[at+1] = a(c)
			c.siteIndex = site
			return c.call(at, 1)
		}
	}
	return func(c *Call) *Call {
		prepare.run(c)
		c.siteIndex = site
		return c.call(at, n)
	}
}

// callSetup puts a function and its arguments into registers.
type callSetup struct {
	functionRegister  int
	evalFunction      eval
	setMethodAndSelf  func(c *Call) // for methods, instead of evalFunction: sets two registers
	args              []eval
	firstArgRegister  int       // the register of args[0]
	multiValueLastArg evalMulti // the last argument, if it may have several values
}

func (s *callSetup) run(c *Call) {
	if s.setMethodAndSelf != nil {
		s.setMethodAndSelf(c)
	} else {
		c.registers[uint8(s.functionRegister)] = s.evalFunction(c)
	}
	for i, a := range s.args {
		c.registers[uint8(s.firstArgRegister+i)] = a(c)
	}
}

// arguments compiles the function and the arguments of a call. It leaves their registers allocated,
// and returns the number of arguments that are in registers.
func (fc *functionCompiler) arguments(e *call) (p *callSetup, n int, site int32) {
	what := operandOf(e.function)
	if e.method != nil {
		what = operandName{scopeMethod, e.method.text}
	}
	at := fc.firstFreeRegister
	p = &callSetup{functionRegister: at, firstArgRegister: at + 1}
	if e.method != nil {
		p.setMethodAndSelf = fc.method(e, at)
		fc.allocRegs(2)
		p.firstArgRegister++
		n = 1
	} else {
		p.evalFunction = fc.expression(e.function)
		fc.allocRegs(1)
	}
	site = fc.site(e.line, what, operandName{})
	for i, a := range e.args {
		if i == len(e.args)-1 && isMultiValue(a) {
			p.multiValueLastArg = fc.multiValue(a)
			break
		}
		p.args = append(p.args, fc.expression(a))
		fc.allocRegs(1)
		n++
	}
	return p, n, site
}

// method finds object:name, and puts the function and the object into registers.
func (fc *functionCompiler) method(e *call, at int) func(c *Call) {
	object, key := fc.expression(e.function), e.method
	site := fc.site(e.line, operandOf(e.function), operandName{})
	return func(c *Call) {
		o := object(c)
		var f Value
		if o.isTable() {
			f = o.table().getString(key)
		}
		if f.object == nil {
			c.siteIndex = site
			c.setCurrent()
			f = c.index(o, key.value())
		}
		c.registers[uint8(at)], c.registers[uint8(at+1)] = f, o
	}
}

// collect joins the values of n registers and those that more returns. The registers from free on
// are unused then.
func (c *Call) collect(site int32, from, n int, more evalMulti) (values []Value, free int) {
	further := more(c)
	n += from
	if end := n + len(further); end <= windowSize {
		c.ChargeStrict(len(further) / valuesPerStep)
		copy(c.registers[n:], further)
		return c.registers[from:end], end
	}
	values = append(append(c.argBuffer[:0], c.registers[from:n]...), further...)
	c.argBuffer = values
	c.siteIndex = site
	c.setCurrent()
	c.Charge(len(values))
	c.Grow(len(values) * bytesSlot)
	return values, from
}

// function compiles the creation of a closure.
func (fc *functionCompiler) function(e *body) eval {
	p := compile(fc.unit, e)
	site := fc.site(e.endLine, operandName{}, operandName{})
	size := bytesClosure + bytesUpvalue*len(p.upvalueSources)
	fc.codeWeight += weightPerStep * len(p.upvalueSources)
	return func(c *Call) Value {
		s := c.State
		c.siteIndex = site
		c.setCurrent()
		s.Charge(stepsClosure)
		s.Grow(size)
		s.GrowStrict(bytesCell * len(p.upvalueSources))
		s.lastObjectID++
		f := &function{objectHeader: objectHeader{kind: KindFunction}, objectID: s.lastObjectID, proto: p}
		if len(p.upvalueSources) > 0 {
			f.upvalues = make([]*upvalueCell, len(p.upvalueSources))
			for i, u := range p.upvalueSources {
				if u.inRegister {
					f.upvalues[i] = c.registers[uint8(u.index)].cell()
				} else {
					f.upvalues[i] = c.fn.upvalues[u.index]
				}
			}
		}
		return Value{object: &f.objectHeader}
	}
}
