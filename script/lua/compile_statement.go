package lua

// block compiles statements. Their locals end with the block.
func (b *builder) block(e *block) exec {
	free := b.free
	defer func() { b.free = free }()
	return b.statements(e)
}

func (b *builder) statements(e *block) exec {
	all := make([]exec, 0, len(e.statements))
	for _, s := range e.statements {
		all = append(all, b.statement(s))
	}
	switch len(all) {
	case 0:
		return func(*Call) signal { return next }
	case 1:
		return all[0]
	case 2:
		first, second := all[0], all[1]
		return func(c *Call) signal {
			if s := first(c); s != next {
				return s
			}
			return second(c)
		}
	}
	return func(c *Call) signal {
		for _, run := range all {
			if s := run(c); s != next {
				return s
			}
		}
		return next
	}
}

func (b *builder) statement(s statement) exec {
	defer b.nested()()
	switch s := s.(type) {
	case *declaration:
		return b.declaration(s)
	case *functionDeclaration:
		if !s.local.captured {
			run := b.into(b.free, s.body)
			b.bind(s.local)
			return run
		}
		b.bind(s.local) // the variable is there before the function, which may call itself
		r := uint8(s.local.reg)
		f := b.expression(s.body)
		return func(c *Call) signal {
			c.regs[r] = newCell(Nil)
			v := f(c)
			c.regs[r].cell().v = v
			return next
		}
	case *assignment:
		return b.assignment(s)
	case *callStatement:
		run := b.call(s.call)
		return func(c *Call) signal { run(c); return next }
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
		return func(*Call) signal { return broken }
	case *returnStatement:
		return b.returnStatement(s)
	}
	panic("lua: a statement that the compiler does not know")
}

func (b *builder) declaration(s *declaration) exec {
	at := b.free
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

// boxed adds a step behind run, which moves captured locals into cells.
func boxed(run exec, locals []*local) exec {
	var cells []uint8
	for _, l := range locals {
		if l.captured {
			cells = append(cells, uint8(l.reg))
		}
	}
	if cells == nil {
		return run
	}
	return func(c *Call) signal {
		run(c)
		for _, r := range cells {
			c.regs[r] = newCell(c.regs[r])
		}
		return next
	}
}

// list puts the values of expressions into the next n registers. It drops extra values, and fills missing ones with nil.
func (b *builder) list(values []expression, n int) exec {
	free := b.free
	defer func() { b.free = free }()
	end := free + n
	b.weight += n / nilsPerWeight
	var steps []exec
	for i, e := range values {
		at := b.free
		if i == len(values)-1 && i < n-1 && several(e) {
			all := b.all(e)
			steps = append(steps, func(c *Call) signal {
				got := copy(c.regs[at:end], all(c))
				clear(c.regs[at+got : end])
				return next
			})
			b.free = end
			break
		}
		steps = append(steps, b.into(at, e))
		b.take(1)
	}
	if from := b.free; from < end {
		steps = append(steps, func(c *Call) signal { clear(c.regs[from:end]); return next })
	}
	if len(steps) == 1 {
		return steps[0]
	}
	return func(c *Call) signal {
		for _, s := range steps {
			s(c)
		}
		return next
	}
}

func (b *builder) ifStatement(s *ifStatement) exec {
	tests := make([]test, len(s.conditions))
	blocks := make([]exec, len(s.blocks))
	for i, e := range s.conditions {
		tests[i] = b.condition(e)
	}
	before, heaviest := b.weight, b.weight
	for i, e := range s.blocks {
		b.weight = before
		blocks[i] = b.block(e)
		heaviest = max(heaviest, b.weight)
	}
	b.weight = heaviest
	if len(tests) == 1 {
		test, then := tests[0], blocks[0]
		if len(blocks) == 1 {
			return func(c *Call) signal {
				if test(c) {
					return then(c)
				}
				return next
			}
		}
		otherwise := blocks[1]
		return func(c *Call) signal {
			if test(c) {
				return then(c)
			}
			return otherwise(c)
		}
	}
	return func(c *Call) signal {
		for i, test := range tests {
			if test(c) {
				return blocks[i](c)
			}
		}
		if len(blocks) > len(tests) {
			return blocks[len(tests)](c)
		}
		return next
	}
}

func (b *builder) returnStatement(s *returnStatement) exec {
	switch {
	case len(s.values) == 0:
		return func(c *Call) signal {
			c.count, c.first[0] = 0, Nil
			return returned
		}
	case len(s.values) > 1:
		return b.returnSeveral(s)
	}
	switch e := s.values[0].(type) {
	case *call:
		return b.tailCall(e)
	case *dots:
		return func(c *Call) signal { c.give(c.args); return returned }
	}
	v := b.expression(s.values[0])
	return func(c *Call) signal {
		c.first[0] = v(c)
		c.count = 1
		return returned
	}
}

func (b *builder) returnSeveral(s *returnStatement) exec {
	at, n := b.free, len(s.values)
	last := s.values[n-1]
	if !several(last) {
		run := b.list(s.values, n)
		return func(c *Call) signal {
			run(c)
			c.give(c.regs[at : at+n])
			return returned
		}
	}
	run := b.list(s.values[:n-1], n-1)
	b.take(n - 1)
	more := b.all(last)
	site := b.site(s.line, operand{}, operand{})
	b.free = at
	return func(c *Call) signal {
		run(c)
		all, _ := c.collect(site, at, n-1, more)
		c.give(all)
		return returned
	}
}
