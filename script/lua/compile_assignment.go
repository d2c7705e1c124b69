package lua

// store assigns a value that is held in a register.
type store func(c *Call, v Value)

func (b *builder) assignment(s *assignment) exec {
	if len(s.targets) == 1 && len(s.values) == 1 {
		return b.assignOne(s.targets[0], s.values[0], s.line)
	}
	// First come the tables and keys of the targets, then the values, then the assignments from the last to the first.
	free := b.free
	defer func() { b.free = free }()
	var prepare []exec
	for _, t := range s.targets {
		if x, ok := t.(*index); ok {
			prepare = append(prepare, b.into(b.free, x.object))
			b.take(1)
			prepare = append(prepare, b.into(b.free, x.key))
			b.take(1)
		}
	}
	at := b.free
	values := b.list(s.values, len(s.targets))
	b.take(len(s.targets))
	b.weight += len(s.targets)
	stores, r := make([]store, len(s.targets)), uint8(free)
	for i, t := range s.targets {
		if x, ok := t.(*index); ok {
			object, key := r, r+1
			r += 2
			site := b.site(s.line, name(x.object), operand{})
			stores[i] = func(c *Call, v Value) { c.set(site, c.regs[object], c.regs[key], v) }
		} else {
			stores[i] = b.store(t, s.line)
		}
	}
	return func(c *Call) signal {
		for _, p := range prepare {
			p(c)
		}
		values(c)
		for i := len(stores) - 1; i >= 0; i-- {
			stores[i](c, c.regs[uint8(at+i)])
		}
		return next
	}
}

// store compiles the assignment to a variable.
func (b *builder) store(target expression, line int) store {
	switch t := target.(type) {
	case *localRef:
		r := uint8(t.local.reg)
		if t.local.captured {
			return func(c *Call, v Value) { c.regs[r].cell().v = v }
		}
		return func(c *Call, v Value) { c.regs[r] = v }
	case *upvalue:
		i := t.index
		return func(c *Call, v Value) { c.fn.upvalues[i].v = v }
	}
	key := target.(*global).name.value()
	site := b.site(line, operand{}, operand{})
	return func(c *Call, v Value) { c.set(site, c.globals.value(), key, v) }
}

func (b *builder) assignOne(target, value expression, line int) exec {
	if r, ok := plain(target); ok {
		if run := b.count(r, value); run != nil {
			return run
		}
		return b.into(int(r), value)
	}
	if x, ok := target.(*index); ok {
		return b.assignField(x, value, line)
	}
	v, put := b.expression(value), b.store(target, line)
	return func(c *Call) signal { put(c, v(c)); return next }
}

// count compiles x = x + y, where y is a plain local or a number. Most loops have such a statement.
func (b *builder) count(r uint8, value expression) exec {
	e, ok := value.(*binary)
	if !ok || e.op != '+' {
		return nil
	}
	if l, ok := plain(e.left); !ok || l != r {
		return nil
	}
	weight := b.weight
	slow := b.expression(value)
	b.weight = weight
	if k, ok := b.fixed(e.right); ok && k.isNumber() {
		n := k.float()
		return func(c *Call) signal {
			if x := &c.regs[r]; x.isNumber() {
				x.setNumber(x.float() + n)
				return next
			}
			c.regs[r] = slow(c)
			return next
		}
	}
	if o, ok := plain(e.right); ok {
		return func(c *Call) signal {
			if x, y := &c.regs[r], &c.regs[o]; x.isNumber() && y.isNumber() {
				x.setNumber(x.float() + y.float())
				return next
			}
			c.regs[r] = slow(c)
			return next
		}
	}
	return nil
}

// assignField compiles object[key] = value.
func (b *builder) assignField(x *index, value expression, line int) exec {
	free := b.free
	defer func() { b.free = free }()
	object, objectPlain := plain(x.object)
	if k, ok := b.fixed(x.key); ok && k.isString() {
		if objectPlain {
			v := b.expression(value)
			site := b.site(line, name(x.object), operand{})
			return func(c *Call) signal {
				v := v(c)
				c.setText(site, c.regs[object], k, v)
				return next
			}
		}
		o, v := b.pair(x.object, value)
		site := b.site(line, name(x.object), operand{})
		return func(c *Call) signal {
			o, v := both(c, o, v)
			c.setText(site, o, k, v)
			return next
		}
	}
	key, keyPlain := plain(x.key)
	if objectPlain && keyPlain {
		v := b.expression(value)
		site := b.site(line, name(x.object), operand{})
		return func(c *Call) signal {
			v := v(c)
			c.set(site, c.regs[object], c.regs[key], v)
			return next
		}
	}
	at := b.free
	first := b.into(at, x.object)
	b.take(1)
	second := b.into(at+1, x.key)
	b.take(1)
	v := b.expression(value)
	site := b.site(line, name(x.object), operand{})
	r := uint8(at)
	return func(c *Call) signal {
		first(c)
		second(c)
		v := v(c)
		c.set(site, c.regs[r], c.regs[r+1], v)
		return next
	}
}

// setText is object[key] = v for a string as key.
func (c *Call) setText(site int32, object, key, v Value) {
	if object.isTable() {
		if t := object.table(); !t.readOnly {
			if p := t.lookup(key.str()); p != nil && (p.p != nil || t.meta == nil) {
				t.lacks = 0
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
		if i := int(f); float64(i) == f && uint(i-1) < uint(len(t.array)) && !t.readOnly {
			if p := &t.array[i-1]; p.p != nil || t.meta == nil {
				*p = v
				return
			}
		}
	}
	c.setSlowly(site, object, key, v)
}

func (c *Call) setSlowly(site int32, object, key, v Value) {
	c.site = site
	c.at()
	if !object.isTable() && c.metatable(object).event(eventNewIndex).IsNil() {
		c.failOperand("index", c.fn.proto.sites[site].what, object)
	}
	c.SetIndex(object, key, v)
}

// index is object[key], with the name of the object in the error.
func (c *Call) index(object, key Value) Value {
	if !object.isTable() && c.metatable(object).event(eventIndex).IsNil() {
		c.failOperand("index", c.fn.proto.sites[c.site].what, object)
	}
	return c.Index(object, key)
}
