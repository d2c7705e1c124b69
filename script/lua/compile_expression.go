package lua

// expression compiles an expression for a single value.
func (b *builder) expression(e expression) eval {
	defer b.nested()()
	switch e := e.(type) {
	case *constant:
		v, _ := b.constantOf(e)
		return func(*Call) Value { return v }
	case *localRef:
		r := uint8(e.local.reg)
		if e.local.captured {
			return func(c *Call) Value { return c.regs[r].cell().v }
		}
		return func(c *Call) Value { return c.regs[r] }
	case *upvalue:
		i := e.index
		return func(c *Call) Value { return c.fn.upvalues[i].v }
	case *global:
		return b.global(e)
	case *single:
		return b.expression(e.of)
	case *dots:
		return func(c *Call) Value {
			if len(c.args) == 0 {
				return Nil
			}
			return c.args[0]
		}
	case *index:
		return b.index(e)
	case *call:
		run := b.call(e)
		return func(c *Call) Value { return run(c).first[0] }
	case *concatChain:
		return b.chain(e)
	case *table:
		return b.table(e)
	case *body:
		return b.function(e)
	case *unary:
		return b.unary(e)
	case *binary:
		switch {
		case isArithmetic(e.op):
			return b.arithmetic(e)
		case e.op == tokenAnd:
			left, right := b.expression(e.left), b.expression(e.right)
			return func(c *Call) Value {
				if v := left(c); !v.Truth() {
					return v
				}
				return right(c)
			}
		case e.op == tokenOr:
			left, right := b.expression(e.left), b.expression(e.right)
			return func(c *Call) Value {
				if v := left(c); v.Truth() {
					return v
				}
				return right(c)
			}
		}
		t := b.comparison(e)
		return func(c *Call) Value { return Bool(t(c)) }
	}
	panic("lua: an expression that the compiler does not know")
}

// multiValue compiles an expression with any number of values.
func (b *builder) multiValue(e expression) evalMulti {
	if c, ok := e.(*call); ok {
		defer b.nested()()
		run := b.call(c)
		return func(c *Call) []Value { return run(c).values() }
	}
	return func(c *Call) []Value { return c.args } // the function's varargs
}

// into compiles an expression whose value goes into a register.
func (b *builder) into(r int, e expression) exec {
	to := uint8(r)
	b.weight++
	if k, ok := b.constantOf(e); ok {
		return func(c *Call) controlFlow { c.regs[to] = k; return flowNext }
	}
	if from, ok := localRegister(e); ok {
		return func(c *Call) controlFlow { c.regs[to] = c.regs[from]; return flowNext }
	}
	v := b.expression(e)
	return func(c *Call) controlFlow { c.regs[to] = v(c); return flowNext }
}

func (b *builder) global(e *global) eval {
	key := e.name
	b.weight += weightOfLookup
	site := b.site(e.line, operand{}, operand{})
	return func(c *Call) Value {
		t := c.globals
		if v := t.getString(key); v.p != nil || t.meta == nil {
			return v
		}
		c.site = site
		c.setCurrent()
		return c.Index(t.value(), key.value())
	}
}

func (b *builder) index(e *index) eval {
	b.weight += weightOfLookup
	site := b.site(e.line, operandOf(e.object), operand{})
	if k, ok := b.constantOf(e.key); ok && k.isString() {
		return b.field(e, k.str(), site)
	}
	slow := func(c *Call, object, key Value) Value {
		c.site = site
		c.setCurrent()
		return c.index(object, key)
	}
	o, ok1 := localRegister(e.object)
	k, ok2 := localRegister(e.key)
	if ok1 && ok2 {
		return func(c *Call) Value {
			object, key := c.regs[o], c.regs[k]
			if object.isTable() {
				t := object.table()
				if v := t.Get(key); v.p != nil || t.meta == nil {
					return v
				}
			}
			return slow(c, object, key)
		}
	}
	object, key := b.pair(e.object, e.key)
	return func(c *Call) Value {
		object, key := evalPair(c, object, key)
		if object.isTable() {
			t := object.table()
			if v := t.Get(key); v.p != nil || t.meta == nil {
				return v
			}
		}
		return slow(c, object, key)
	}
}

// field is object.name.
func (b *builder) field(e *index, key *str, site int32) eval {
	slow := func(c *Call, object Value) Value {
		c.site = site
		c.setCurrent()
		return c.index(object, key.value())
	}
	if r, ok := localRegister(e.object); ok {
		return func(c *Call) Value {
			object := c.regs[r]
			if object.isTable() {
				t := object.table()
				if v := t.getString(key); v.p != nil || t.meta == nil {
					return v
				}
			}
			return slow(c, object)
		}
	}
	object := b.expression(e.object)
	return func(c *Call) Value {
		object := object(c)
		if object.isTable() {
			t := object.table()
			if v := t.getString(key); v.p != nil || t.meta == nil {
				return v
			}
		}
		return slow(c, object)
	}
}

// leftOperand is a compiled operand whose value must survive the evaluation of the right operand.
type leftOperand struct {
	value eval // nil for a local, which is read when the operation is done
	spill bool // store the value in reg in the meantime, where the memory count finds it
	reg   uint8
}

// pair compiles two operands of one operation. As in Lua, a local is read last: in a + f() it has
// the value that f gave it.
func (b *builder) pair(left, right expression) (leftOperand, eval) {
	if l, ok := left.(*localRef); ok {
		if !l.local.captured {
			return leftOperand{reg: uint8(l.local.reg)}, b.expression(right)
		}
		at := b.freeReg
		r := b.expression(right)
		b.freeReg = at
		return leftOperand{reg: uint8(l.local.reg), value: nil, spill: true}, r
	}
	h := leftOperand{value: b.expression(left)}
	if isPure(right) {
		return h, b.expression(right)
	}
	h.spill = true
	at := b.allocRegs(1)
	h.reg = uint8(at)
	r := b.expression(right)
	b.freeReg = at
	return h, r
}

// evalPair returns the values of two operands.
func evalPair(c *Call, left leftOperand, right eval) (Value, Value) {
	if left.value == nil {
		r := right(c)
		if left.spill {
			return c.regs[left.reg].cell().v, r
		}
		return c.regs[left.reg], r
	}
	l := left.value(c)
	if left.spill {
		c.regs[left.reg] = l
	}
	return l, right(c)
}
