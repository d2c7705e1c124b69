package lua

// assignFunc assigns a value that is held in a register.
type assignFunc func(c *Call, v Value)

func (fc *functionCompiler) assignment(s *assignment) exec {
	if len(s.targets) == 1 && len(s.values) == 1 {
		return fc.assignOne(s.targets[0], s.values[0], s.line)
	}
	// The order is: the tables and keys of the targets, then the values, then the assignments from
	// last to first.
	free := fc.firstFreeRegister
	defer func() { fc.firstFreeRegister = free }()
	var prepare []exec
	for _, t := range s.targets {
		if x, ok := t.(*index); ok {
			prepare = append(prepare, fc.into(fc.firstFreeRegister, x.object))
			fc.allocRegs(1)
			prepare = append(prepare, fc.into(fc.firstFreeRegister, x.key))
			fc.allocRegs(1)
		}
	}
	at := fc.firstFreeRegister
	values := fc.list(s.values, len(s.targets))
	fc.allocRegs(len(s.targets))
	fc.codeWeight += len(s.targets)
	stores, r := make([]assignFunc, len(s.targets)), uint8(free)
	for i, t := range s.targets {
		if x, ok := t.(*index); ok {
			object, key := r, r+1
			r += 2
			site := fc.site(s.line, operandOf(x.object), operandName{})
			stores[i] = func(c *Call, v Value) { c.set(site, c.registers[object], c.registers[key], v) }
		} else {
			stores[i] = fc.store(t, s.line)
		}
	}
	return func(c *Call) controlFlow {
		for _, p := range prepare {
			p(c)
		}
		values(c)
		for i := len(stores) - 1; i >= 0; i-- {
			stores[i](c, c.registers[uint8(at+i)])
		}
		return flowNext
	}
}

// store compiles the assignment to a variable.
func (fc *functionCompiler) store(target expression, line int) assignFunc {
	switch t := target.(type) {
	case *localRef:
		r := uint8(t.local.register)
		if t.local.captured {
			return func(c *Call, v Value) { c.registers[r].cell().value = v }
		}
		return func(c *Call, v Value) { c.registers[r] = v }
	case *upvalue:
		i := t.index
		return func(c *Call, v Value) { c.fn.upvalues[i].value = v }
	}
	key := target.(*global).name.value()
	site := fc.site(line, operandName{}, operandName{})
	return func(c *Call, v Value) { c.set(site, c.globals.value(), key, v) }
}

func (fc *functionCompiler) assignOne(target, value expression, line int) exec {
	if r, ok := localRegister(target); ok {
		if run := fc.increment(r, value); run != nil {
			return run
		}
		return fc.into(int(r), value)
	}
	if x, ok := target.(*index); ok {
		return fc.assignField(x, value, line)
	}
	v, put := fc.expression(value), fc.store(target, line)
	return func(c *Call) controlFlow { put(c, v(c)); return flowNext }
}

// increment compiles x = x + y, where y is an uncaptured local or a number. Most loops have such a
// statement.
func (fc *functionCompiler) increment(r uint8, value expression) exec {
	e, ok := value.(*binary)
	if !ok || e.op != '+' {
		return nil
	}
	if l, ok := localRegister(e.left); !ok || l != r {
		return nil
	}
	weight := fc.codeWeight
	slow := fc.expression(value)
	fc.codeWeight = weight
	if k, ok := fc.constantOf(e.right); ok && k.isNumber() {
		n := k.float()
		return func(c *Call) controlFlow {
			if x := &c.registers[r]; x.isNumber() {
				x.setNumber(x.float() + n)
				return flowNext
			}
			c.registers[r] = slow(c)
			return flowNext
		}
	}
	if o, ok := localRegister(e.right); ok {
		return func(c *Call) controlFlow {
			if x, y := &c.registers[r], &c.registers[o]; x.isNumber() && y.isNumber() {
				x.setNumber(x.float() + y.float())
				return flowNext
			}
			c.registers[r] = slow(c)
			return flowNext
		}
	}
	return nil
}

// assignField compiles object[key] = value.
func (fc *functionCompiler) assignField(x *index, value expression, line int) exec {
	free := fc.firstFreeRegister
	defer func() { fc.firstFreeRegister = free }()
	object, objectPlain := localRegister(x.object)
	if k, ok := fc.constantOf(x.key); ok && k.isString() {
		if objectPlain {
			v := fc.expression(value)
			site := fc.site(line, operandOf(x.object), operandName{})
			return func(c *Call) controlFlow {
				v := v(c)
				c.setText(site, c.registers[object], k, v)
				return flowNext
			}
		}
		o, v := fc.pair(x.object, value)
		site := fc.site(line, operandOf(x.object), operandName{})
		return func(c *Call) controlFlow {
			o, v := evalPair(c, o, v)
			c.setText(site, o, k, v)
			return flowNext
		}
	}
	key, keyPlain := localRegister(x.key)
	if objectPlain && keyPlain {
		v := fc.expression(value)
		site := fc.site(line, operandOf(x.object), operandName{})
		return func(c *Call) controlFlow {
			v := v(c)
			c.set(site, c.registers[object], c.registers[key], v)
			return flowNext
		}
	}
	at := fc.firstFreeRegister
	first := fc.into(at, x.object)
	fc.allocRegs(1)
	second := fc.into(at+1, x.key)
	fc.allocRegs(1)
	v := fc.expression(value)
	site := fc.site(line, operandOf(x.object), operandName{})
	r := uint8(at)
	return func(c *Call) controlFlow {
		first(c)
		second(c)
		v := v(c)
		c.set(site, c.registers[r], c.registers[r+1], v)
		return flowNext
	}
}

// setText is object[key] = v for a string as key.
func (c *Call) setText(site int32, object, key, v Value) {
	if object.isTable() {
		if t := object.table(); !t.readOnly {
			if p := t.lookup(key.str()); p != nil && (p.object != nil || t.metatable == nil) {
				t.absentMetamethods = 0
				*p = v
				return
			}
		}
	}
	c.setSlowly(site, object, key, v)
}

// set is object[key] = v.
func (c *Call) set(site int32, object, key, v Value) {
	if object.isTable() && key.isNumber() {
		t, f := object.table(), key.float()
		if i := int(f); float64(i) == f && uint(i-1) < uint(len(t.arrayPart)) && !t.readOnly {
			if p := &t.arrayPart[i-1]; p.object != nil || t.metatable == nil {
				*p = v
				return
			}
		}
	}
	c.setSlowly(site, object, key, v)
}

func (c *Call) setSlowly(site int32, object, key, v Value) {
	c.siteIndex = site
	c.setCurrent()
	if !object.isTable() && c.metatable(object).event(eventNewIndex).IsNil() {
		c.failOperand("index", c.fn.proto.codeSites[site].firstOperand, object)
	}
	c.SetIndex(object, key, v)
}

// index is object[key], with the name of the object in the error.
func (c *Call) index(object, key Value) Value {
	if !object.isTable() && c.metatable(object).event(eventIndex).IsNil() {
		c.failOperand("index", c.fn.proto.codeSites[c.siteIndex].firstOperand, object)
	}
	return c.Index(object, key)
}
