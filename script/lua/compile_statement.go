package lua

// block compiles statements. Their locals end with the block.
func (b *functionCompiler) block(e *block) exec {
	free := b.firstFreeRegister
	defer func() { b.firstFreeRegister = free }()
	return b.statements(e)
}

func (b *functionCompiler) statements(e *block) exec {
	all := make([]exec, 0, len(e.statements))
	for _, s := range e.statements {
		all = append(all, b.statement(s))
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

func (b *functionCompiler) statement(s statement) exec {
	defer b.nested()()
	switch s := s.(type) {
	case *declaration:
		return b.declaration(s)
	case *functionDeclaration:
		if !s.local.captured {
			run := b.into(b.firstFreeRegister, s.body)
			b.bind(s.local)
			return run
		}
		b.bind(s.local) // the variable exists before the function, which may call itself
		r := uint8(s.local.register)
		f := b.expression(s.body)
		return func(c *Call) controlFlow {
			c.registers[r] = newCell(Nil)
			v := f(c)
			c.registers[r].cell().value = v
			return flowNext
		}
	case *assignment:
		return b.assignment(s)
	case *callStatement:
		run := b.call(s.call)
		return func(c *Call) controlFlow { run(c); return flowNext }
	case *doStatement:
		return b.block(s.block)
	case *ifStatement:
		return b.ifStatement(s)
	case *whileLoop:
		return b.whileLoop(s)
	case *repeatLoop:
		return b.repeatLoop(s)
	case *numericLoop:
		return b.numericLoop(s)
	case *genericLoop:
		return b.genericLoop(s)
	case *breakStatement:
		return func(*Call) controlFlow { return flowBreak }
	case *returnStatement:
		return b.returnStatement(s)
	}
	panic("lua: a statement that the compiler does not know")
}

func (b *functionCompiler) declaration(s *declaration) exec {
	at := b.firstFreeRegister
	var run exec
	if len(s.locals) == 1 && len(s.values) == 1 {
		run = b.into(at, s.values[0])
		b.bind(s.locals[0])
	} else {
		run = b.list(s.values, len(s.locals))
		for _, l := range s.locals {
			b.bind(l)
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
func (b *functionCompiler) list(values []expression, n int) exec {
	free := b.firstFreeRegister
	defer func() { b.firstFreeRegister = free }()
	end := free + n
	b.codeWeight += n / nilsPerWeight
	var steps []exec
	for i, e := range values {
		at := b.firstFreeRegister
		if i == len(values)-1 && i < n-1 && isMultiValue(e) {
			all := b.multiValue(e)
			steps = append(steps, func(c *Call) controlFlow {
				got := copy(c.registers[at:end], all(c))
				clear(c.registers[at+got : end])
				return flowNext
			})
			b.firstFreeRegister = end
			break
		}
		steps = append(steps, b.into(at, e))
		b.allocRegs(1)
	}
	if from := b.firstFreeRegister; from < end {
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

func (b *functionCompiler) ifStatement(s *ifStatement) exec {
	tests := make([]test, len(s.conditions))
	blocks := make([]exec, len(s.blocks))
	for i, e := range s.conditions {
		tests[i] = b.condition(e)
	}
	before, heaviest := b.codeWeight, b.codeWeight
	for i, e := range s.blocks {
		b.codeWeight = before
		blocks[i] = b.block(e)
		heaviest = max(heaviest, b.codeWeight)
	}
	b.codeWeight = heaviest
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

func (b *functionCompiler) returnStatement(s *returnStatement) exec {
	switch {
	case len(s.values) == 0:
		return func(c *Call) controlFlow {
			c.resultCount, c.firstResult[0] = 0, Nil
			return flowReturn
		}
	case len(s.values) > 1:
		return b.returnSeveral(s)
	}
	switch e := s.values[0].(type) {
	case *call:
		return b.tailCall(e)
	case *dots:
		return func(c *Call) controlFlow { c.setResults(c.args); return flowReturn }
	}
	v := b.expression(s.values[0])
	return func(c *Call) controlFlow {
		c.firstResult[0] = v(c)
		c.resultCount = 1
		return flowReturn
	}
}

func (b *functionCompiler) returnSeveral(s *returnStatement) exec {
	at, n := b.firstFreeRegister, len(s.values)
	last := s.values[n-1]
	if !isMultiValue(last) {
		run := b.list(s.values, n)
		return func(c *Call) controlFlow {
			run(c)
			c.setResults(c.registers[at : at+n])
			return flowReturn
		}
	}
	run := b.list(s.values[:n-1], n-1)
	b.allocRegs(n - 1)
	more := b.multiValue(last)
	site := b.site(s.line, operandName{}, operandName{})
	b.firstFreeRegister = at
	return func(c *Call) controlFlow {
		run(c)
		all, _ := c.collect(site, at, n-1, more)
		c.setResults(all)
		return flowReturn
	}
}
