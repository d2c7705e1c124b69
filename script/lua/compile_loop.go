package lua

// chargeIteration charges for one iteration of a loop.
func (c *Call) chargeIteration(steps int64) {
	s := c.State
	if s.steps -= steps; s.steps < 0 {
		s.stepsExhausted()
	}
}

// priceSince returns the cost of one iteration of a loop. nodes and weight are the builder's values
// from before the body. The builder's weight is reset to that value, because each iteration pays
// for itself.
func (b *builder) priceSince(nodes, weight int) price {
	p := price{stepsLoop + int64((b.nodes-nodes)/nodesPerStep), stepsLoop + int64((b.weight-weight)/weightPerStep)}
	b.weight = weight
	return p
}

func (b *builder) whileLoop(s *whileLoop) exec {
	nodes, weight := b.nodes, b.weight
	test := b.condition(s.condition)
	tested := b.weight
	body := b.block(s.block)
	iteration := b.priceSince(nodes, weight)
	b.weight = tested // the last test belongs to no iteration
	return func(c *Call) controlFlow {
		steps := c.stepsOf(iteration)
		for test(c) {
			c.chargeIteration(steps)
			if s := body(c); s != flowNext {
				if s == flowBreak {
					break
				}
				return s
			}
		}
		return flowNext
	}
}

func (b *builder) repeatLoop(s *repeatLoop) exec {
	free := b.freeReg
	defer func() { b.freeReg = free }()
	nodes, weight := b.nodes, b.weight
	body := b.statements(s.block)
	until := b.condition(s.until)
	iteration := b.priceSince(nodes, weight)
	return func(c *Call) controlFlow {
		steps := c.stepsOf(iteration)
		for {
			c.chargeIteration(steps)
			if s := body(c); s != flowNext {
				if s == flowBreak {
					break
				}
				return s
			}
			if until(c) {
				break
			}
		}
		return flowNext
	}
}

func (b *builder) numericLoop(s *numericLoop) exec {
	free := b.freeReg
	defer func() { b.freeReg = free }()
	step := s.step
	if step == nil {
		step = &constant{Int(1)}
	}
	site := b.site(s.line, operand{}, operand{})
	prepare := b.list([]expression{s.start, s.stop, step}, 3)
	weight := b.weight
	b.bind(s.local)
	r, captured := uint8(s.local.reg), s.local.captured
	nodes := b.nodes
	body := b.block(s.block)
	iteration := b.priceSince(nodes, weight)
	return func(c *Call) controlFlow {
		steps := c.stepsOf(iteration)
		prepare(c)
		c.site = site
		i := c.loopNumber(c.regs[r], "initial value")
		stop := c.loopNumber(c.regs[r+1], "limit")
		step := c.loopNumber(c.regs[r+2], "step")
		for ; step > 0 && i <= stop || step <= 0 && stop <= i; i += step {
			c.chargeIteration(steps)
			if captured {
				c.regs[r] = newCell(Number(i))
			} else {
				c.regs[r].setNumber(i)
			}
			if s := body(c); s != flowNext {
				if s == flowBreak {
					break
				}
				return s
			}
		}
		return flowNext
	}
}

func (c *Call) loopNumber(v Value, what string) float64 {
	f, ok := c.ToNumber(v)
	if !ok {
		c.setCurrent()
		c.fail("'for' " + what + " must be a number")
	}
	return f
}

// genericLoop keeps the iterator, its state and the last key in three registers, as Lua does. The
// locals follow.
func (b *builder) genericLoop(s *genericLoop) exec {
	free := b.freeReg
	defer func() { b.freeReg = free }()
	prepare := b.list(s.values, 3)
	at := uint8(b.allocRegs(3))
	n := len(s.locals)
	first := b.freeReg
	site := b.site(s.line, operand{}, operand{"local", "(for generator)"})
	weight := b.weight
	b.weight += n / nilsPerWeight
	for _, l := range s.locals {
		b.bind(l)
	}
	b.freeReg = max(b.freeReg, first+3) // the registers for calling the iterator
	b.allocRegs(0)
	box := boxed(func(*Call) controlFlow { return flowNext }, s.locals)
	b.freeReg = first + n
	nodes := b.nodes
	body := b.block(s.block)
	iteration := b.priceSince(nodes, weight)
	return func(c *Call) controlFlow {
		steps := c.stepsOf(iteration)
		prepare(c)
		position := 0
		for {
			c.chargeIteration(steps)
			c.site = site
			if !c.iterateInline(at, first, n, &position) {
				copy(c.regs[first:first+3], c.regs[at:at+3])
				c.levels++ // coroutines cannot yield in an iterator
				results := c.call(uint8(first), 2).values()
				c.levels--
				got := copy(c.regs[first:first+n], results)
				clear(c.regs[first+got : first+n])
			}
			key := c.regs[uint8(first)]
			if key.IsNil() {
				return flowNext
			}
			c.regs[at+2] = key
			box(c)
			if s := body(c); s != flowNext {
				if s == flowBreak {
					return flowNext
				}
				return s
			}
		}
	}
}

// iterateInline does the work of next or of the iterator of ipairs without a call. It returns false
// if the iterator is another function.
func (c *Call) iterateInline(at uint8, first, n int, position *int) bool {
	f := c.regs[at]
	if !f.isClosure() || f.fn().iterator == 0 || !c.regs[at+1].isTable() {
		return false
	}
	if c.steps -= stepsCall; c.steps < 0 {
		c.stepsExhausted()
	}
	t, last := c.regs[at+1].table(), c.regs[at+2]
	var key, value Value
	if f.fn().iterator == iteratesKeys {
		if !t.isAt(*position, last) {
			p, ok := t.position(last)
			if !ok {
				return false // calling next raises the error
			}
			*position = p
		}
		key, value, *position = c.nextEntry(t, *position)
	} else {
		if !last.isNumber() {
			return false
		}
		i := int(last.float()) + 1
		if value = t.GetInt(i); !value.IsNil() {
			key = Int(i)
		}
	}
	c.regs[uint8(first)] = key
	if n > 1 {
		c.regs[uint8(first+1)] = value
		clear(c.regs[first+2 : first+n])
	}
	return true
}

// nextEntry returns the first key at or after a position, and charges for the empty slots that it
// skipped.
func (s *State) nextEntry(t *Table, from int) (key, value Value, after int) {
	key, value, after = t.entryFrom(from)
	skipped := after - from
	if key.IsNil() {
		skipped = len(t.array) + len(t.nodes) - from
	}
	s.Charge(skipped / bytesPerStep)
	return key, value, after
}

// isAt reports whether a key is still right before a position.
func (t *Table) isAt(position int, key Value) bool {
	if position == 0 {
		return key.IsNil()
	}
	i := position - 1 - len(t.array)
	if i < 0 {
		return key.isNumber() && key.float() == float64(position)
	}
	return i < len(t.nodes) && t.nodes[i].key == key
}
