package lua

// chargeIteration charges for one iteration of a loop.
func (c *Call) chargeIteration(steps int64) {
	s := c.State
	s.stepsUntilPause -= steps
	if s.stepsUntilPause < 0 {
		s.stepsExhausted()
	}
}

// priceSince returns the cost of one iteration of a loop. nodes and weight are the builder's values
// from before the body. The builder's weight is reset to that value, because each iteration pays
// for itself.
func (fc *functionCompiler) priceSince(nodes, weight int) stepCost {
	p := stepCost{stepsLoop + int64((fc.nodesCompiled-nodes)/nodesPerStep), stepsLoop + int64((fc.codeWeight-weight)/weightPerStep)}
	fc.codeWeight = weight
	return p
}

func (fc *functionCompiler) whileLoop(s *whileLoop) exec {
	nodes, weight := fc.nodesCompiled, fc.codeWeight
	test := fc.condition(s.condition)
	tested := fc.codeWeight
	body := fc.block(s.block)
	iteration := fc.priceSince(nodes, weight)
	fc.codeWeight = tested // the last test belongs to no iteration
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

func (fc *functionCompiler) repeatLoop(s *repeatLoop) exec {
	free := fc.firstFreeRegister
	defer func() { fc.firstFreeRegister = free }()
	nodes, weight := fc.nodesCompiled, fc.codeWeight
	body := fc.statements(s.block)
	until := fc.condition(s.until)
	iteration := fc.priceSince(nodes, weight)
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

func (fc *functionCompiler) numericLoop(s *numericLoop) exec {
	free := fc.firstFreeRegister
	defer func() { fc.firstFreeRegister = free }()
	step := s.step
	if step == nil {
		step = &constant{Int(1)}
	}
	site := fc.site(s.line, operandName{}, operandName{})
	prepare := fc.list([]expression{s.start, s.stop, step}, 3)
	weight := fc.codeWeight
	fc.bind(s.local)
	r, captured := uint8(s.local.register), s.local.captured
	nodes := fc.nodesCompiled
	body := fc.block(s.block)
	iteration := fc.priceSince(nodes, weight)
	return func(c *Call) controlFlow {
		steps := c.stepsOf(iteration)
		prepare(c)
		c.siteIndex = site
		i := c.loopNumber(c.registers[r], "initial value")
		stop := c.loopNumber(c.registers[r+1], "limit")
		step := c.loopNumber(c.registers[r+2], "step")
		for ; step > 0 && i <= stop || step <= 0 && stop <= i; i += step {
			c.chargeIteration(steps)
			if captured {
				c.registers[r] = newCell(Number(i))
			} else {
				c.registers[r].setNumber(i)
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
func (fc *functionCompiler) genericLoop(s *genericLoop) exec {
	free := fc.firstFreeRegister
	defer func() { fc.firstFreeRegister = free }()
	prepare := fc.list(s.values, 3)
	at := uint8(fc.allocRegs(3))
	n := len(s.locals)
	first := fc.firstFreeRegister
	site := fc.site(s.line, operandName{}, operandName{"local", "(for generator)"})
	weight := fc.codeWeight
	fc.codeWeight += n / nilsPerWeight
	for _, l := range s.locals {
		fc.bind(l)
	}
	fc.firstFreeRegister = max(fc.firstFreeRegister, first+3) // the registers for calling the iterator
	fc.allocRegs(0)
	box := boxed(func(*Call) controlFlow { return flowNext }, s.locals)
	fc.firstFreeRegister = first + n
	nodes := fc.nodesCompiled
	body := fc.block(s.block)
	iteration := fc.priceSince(nodes, weight)
	return func(c *Call) controlFlow {
		steps := c.stepsOf(iteration)
		prepare(c)
		position := 0
		for {
			c.chargeIteration(steps)
			c.siteIndex = site
			if !c.iterateInline(at, first, n, &position) {
				copy(c.registers[first:first+3], c.registers[at:at+3])
				c.nativeCallDepth++ // coroutines cannot yield in an iterator
				results := c.call(uint8(first), 2).values()
				c.nativeCallDepth--
				got := copy(c.registers[first:first+n], results)
				clear(c.registers[first+got : first+n])
			}
			key := c.registers[uint8(first)]
			if key.IsNil() {
				return flowNext
			}
			c.registers[at+2] = key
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
	f := c.registers[at]
	if !f.isClosure() || f.fn().iterator == 0 || !c.registers[at+1].isTable() {
		return false
	}
	c.stepsUntilPause -= stepsCall
	if c.stepsUntilPause < 0 {
		c.stepsExhausted()
	}
	t, last := c.registers[at+1].table(), c.registers[at+2]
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
	c.registers[uint8(first)] = key
	if n > 1 {
		c.registers[uint8(first+1)] = value
		clear(c.registers[first+2 : first+n])
	}
	return true
}

// nextEntry returns the first key at or after a position, and charges for the empty slots that it
// skipped.
func (s *State) nextEntry(t *Table, from int) (key, value Value, after int) {
	key, value, after = t.entryFrom(from)
	skipped := after - from
	if key.IsNil() {
		skipped = len(t.arrayPart) + len(t.hashNodes) - from
	}
	s.Charge(skipped / bytesPerStep)
	return key, value, after
}

// isAt reports whether a key is still right before a position.
func (t *Table) isAt(position int, key Value) bool {
	if position == 0 {
		return key.IsNil()
	}
	i := position - 1 - len(t.arrayPart)
	if i < 0 {
		return key.isNumber() && key.float() == float64(position)
	}
	return i < len(t.hashNodes) && t.hashNodes[i].key == key
}
