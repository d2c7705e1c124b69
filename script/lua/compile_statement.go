package lua

// block compiles statements. Their locals end with the block.
func (fc *functionCompiler) block(e *block) exec {
	free := fc.firstFreeRegister
	defer func() { fc.firstFreeRegister = free }()
	return fc.statements(e)
}

func (fc *functionCompiler) statements(e *block) exec {
	all := make([]exec, 0, len(e.statements))
	for _, s := range e.statements {
		all = append(all, fc.statement(s))
	}
	switch len(all) {
	case 0:
		return func(*Call) controlFlow { return flowNext }
	case 1:
		return all[0]
	case 2:
		first, second := all[0], all[1]
		return func(c *Call) controlFlow {
			if s := first(c); s != flowNext {
				return s
			}
			return second(c)
		}
	}
	return func(c *Call) controlFlow {
		for _, run := range all {
			if s := run(c); s != flowNext {
				return s
			}
		}
		return flowNext
	}
}

func (fc *functionCompiler) statement(s statement) exec {
	defer fc.nested()()
	switch s := s.(type) {
	case *declaration:
		return fc.declaration(s)
	case *functionDeclaration:
		if !s.local.captured {
			run := fc.into(fc.firstFreeRegister, s.body)
			fc.bind(s.local)
			return run
		}
		fc.bind(s.local) // the variable exists before the function, which may call itself
		r := uint8(s.local.register)
		f := fc.expression(s.body)
		return func(c *Call) controlFlow {
			c.registers[r] = newCell(Nil)
			v := f(c)
			c.registers[r].cell().value = v
			return flowNext
		}
	case *assignment:
		return fc.assignment(s)
	case *callStatement:
		run := fc.call(s.call)
		return func(c *Call) controlFlow { run(c); return flowNext }
	case *doStatement:
		return fc.block(s.block)
	case *ifStatement:
		return fc.ifStatement(s)
	case *whileLoop:
		return fc.whileLoop(s)
	case *repeatLoop:
		return fc.repeatLoop(s)
	case *numericLoop:
		return fc.numericLoop(s)
	case *genericLoop:
		return fc.genericLoop(s)
	case *breakStatement:
		return func(*Call) controlFlow { return flowBreak }
	case *returnStatement:
		return fc.returnStatement(s)
	}
	panic("lua: a statement that the compiler does not know")
}

func (fc *functionCompiler) declaration(s *declaration) exec {
	at := fc.firstFreeRegister
	var run exec
	if len(s.locals) == 1 && len(s.values) == 1 {
		run = fc.into(at, s.values[0])
		fc.bind(s.locals[0])
	} else {
		run = fc.list(s.values, len(s.locals))
		for _, l := range s.locals {
			fc.bind(l)
		}
	}
	return boxed(run, s.locals)
}

// boxed adds a step after run that moves captured locals into cells.
func boxed(run exec, locals []*localVariable) exec {
	var cells []uint8
	for _, l := range locals {
		if l.captured {
			cells = append(cells, uint8(l.register))
		}
	}
	if cells == nil {
		return run
	}
	return func(c *Call) controlFlow {
		run(c)
		for _, r := range cells {
			c.registers[r] = newCell(c.registers[r])
		}
		return flowNext
	}
}

// list puts the values of expressions into the next n registers. It drops extra values, and fills
// missing ones with nil.
func (fc *functionCompiler) list(values []expression, n int) exec {
	free := fc.firstFreeRegister
	defer func() { fc.firstFreeRegister = free }()
	end := free + n
	fc.codeWeight += n / nilsPerWeight
	var steps []exec
	for i, e := range values {
		at := fc.firstFreeRegister
		if i == len(values)-1 && i < n-1 && isMultiValue(e) {
			all := fc.multiValue(e)
			steps = append(steps, func(c *Call) controlFlow {
				got := copy(c.registers[at:end], all(c))
				clear(c.registers[at+got : end])
				return flowNext
			})
			fc.firstFreeRegister = end
			break
		}
		steps = append(steps, fc.into(at, e))
		fc.allocRegs(1)
	}
	if from := fc.firstFreeRegister; from < end {
		steps = append(steps, func(c *Call) controlFlow { clear(c.registers[from:end]); return flowNext })
	}
	if len(steps) == 1 {
		return steps[0]
	}
	return func(c *Call) controlFlow {
		for _, s := range steps {
			s(c)
		}
		return flowNext
	}
}

func (fc *functionCompiler) ifStatement(s *ifStatement) exec {
	tests := make([]test, len(s.conditions))
	blocks := make([]exec, len(s.blocks))
	for i, e := range s.conditions {
		tests[i] = fc.condition(e)
	}
	before, heaviest := fc.codeWeight, fc.codeWeight
	for i, e := range s.blocks {
		fc.codeWeight = before
		blocks[i] = fc.block(e)
		heaviest = max(heaviest, fc.codeWeight)
	}
	fc.codeWeight = heaviest
	if len(tests) == 1 {
		test, then := tests[0], blocks[0]
		if len(blocks) == 1 {
			return func(c *Call) controlFlow {
				if test(c) {
					return then(c)
				}
				return flowNext
			}
		}
		otherwise := blocks[1]
		return func(c *Call) controlFlow {
			if test(c) {
				return then(c)
			}
			return otherwise(c)
		}
	}
	return func(c *Call) controlFlow {
		for i, test := range tests {
			if test(c) {
				return blocks[i](c)
			}
		}
		if len(blocks) > len(tests) {
			return blocks[len(tests)](c)
		}
		return flowNext
	}
}

func (fc *functionCompiler) returnStatement(s *returnStatement) exec {
	switch {
	case len(s.values) == 0:
		return func(c *Call) controlFlow {
			c.resultCount, c.firstResult[0] = 0, Nil
			return flowReturn
		}
	case len(s.values) > 1:
		return fc.returnSeveral(s)
	}
	switch e := s.values[0].(type) {
	case *call:
		return fc.tailCall(e)
	case *dots:
		return func(c *Call) controlFlow { c.setResults(c.args); return flowReturn }
	}
	v := fc.expression(s.values[0])
	return func(c *Call) controlFlow {
		c.firstResult[0] = v(c)
		c.resultCount = 1
		return flowReturn
	}
}

func (fc *functionCompiler) returnSeveral(s *returnStatement) exec {
	at, n := fc.firstFreeRegister, len(s.values)
	last := s.values[n-1]
	if !isMultiValue(last) {
		run := fc.list(s.values, n)
		return func(c *Call) controlFlow {
			run(c)
			c.setResults(c.registers[at : at+n])
			return flowReturn
		}
	}
	run := fc.list(s.values[:n-1], n-1)
	fc.allocRegs(n - 1)
	more := fc.multiValue(last)
	site := fc.site(s.line, operandName{}, operandName{})
	fc.firstFreeRegister = at
	return func(c *Call) controlFlow {
		run(c)
		all, _ := c.collect(site, at, n-1, more)
		c.setResults(all)
		return flowReturn
	}
}
