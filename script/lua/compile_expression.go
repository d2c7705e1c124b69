package lua

// expression compiles an expression for a single value.
func (fc *functionCompiler) expression(e expression) eval {
	defer fc.nested()()
	switch e := e.(type) {
	case *constant:
		v, _ := fc.constantOf(e)
		return func(*Call) Value { return v }
	case *localRef:
		r := uint8(e.local.register)
		if e.local.captured {
			return func(c *Call) Value { return c.registers[r].cell().value }
		}
		return func(c *Call) Value { return c.registers[r] }
	case *upvalue:
		i := e.index
		return func(c *Call) Value { return c.fn.upvalues[i].value }
	case *global:
		return fc.global(e)
	case *single:
		return fc.expression(e.of)
	case *dots:
		return func(c *Call) Value {
			if len(c.args) == 0 {
				return Nil
			}
			return c.args[0]
		}
	case *index:
		return fc.index(e)
	case *call:
		run := fc.call(e)
		return func(c *Call) Value { return run(c).firstResult[0] }
	case *concatChain:
		return fc.chain(e)
	case *table:
		return fc.table(e)
	case *body:
		return fc.function(e)
	case *unary:
		return fc.unary(e)
	case *binary:
		switch {
		case isArithmetic(e.op):
			return fc.arithmetic(e)
		case e.op == tokenAnd:
			left, right := fc.expression(e.left), fc.expression(e.right)
			return func(c *Call) Value {
				if v := left(c); !v.Truth() {
					return v
				}
				return right(c)
			}
		case e.op == tokenOr:
			left, right := fc.expression(e.left), fc.expression(e.right)
			return func(c *Call) Value {
				if v := left(c); v.Truth() {
					return v
				}
				return right(c)
			}
		}
		t := fc.comparison(e)
		return func(c *Call) Value { return Bool(t(c)) }
	}
	panic("lua: an expression that the compiler does not know")
}

// multiValue compiles an expression with any number of values.
func (fc *functionCompiler) multiValue(e expression) evalMulti {
	if c, ok := e.(*call); ok {
		defer fc.nested()()
		run := fc.call(c)
		return func(c *Call) []Value { return run(c).values() }
	}
	return func(c *Call) []Value { return c.args } // the function's varargs
}

// into compiles an expression whose value goes into a register.
func (fc *functionCompiler) into(r int, e expression) exec {
	to := uint8(r)
	fc.codeWeight++
	if k, ok := fc.constantOf(e); ok {
		return func(c *Call) controlFlow { c.registers[to] = k; return flowNext }
	}
	if from, ok := localRegister(e); ok {
		return func(c *Call) controlFlow { c.registers[to] = c.registers[from]; return flowNext }
	}
	v := fc.expression(e)
	return func(c *Call) controlFlow { c.registers[to] = v(c); return flowNext }
}

func (fc *functionCompiler) global(e *global) eval {
	key := e.name
	fc.codeWeight += weightOfLookup
	site := fc.site(e.line, operandName{}, operandName{})
	return func(c *Call) Value {
		t := c.globals
		if v := t.getString(key); v.object != nil || t.metatable == nil {
			return v
		}
		c.siteIndex = site
		c.setCurrent()
		return c.Index(t.value(), key.value())
	}
}

func (fc *functionCompiler) index(e *index) eval {
	fc.codeWeight += weightOfLookup
	site := fc.site(e.line, operandOf(e.object), operandName{})
	if k, ok := fc.constantOf(e.key); ok && k.isString() {
		return fc.field(e, k.str(), site)
	}
	slow := func(c *Call, object, key Value) Value {
		c.siteIndex = site
		c.setCurrent()
		return c.index(object, key)
	}
	o, ok1 := localRegister(e.object)
	k, ok2 := localRegister(e.key)
	if ok1 && ok2 {
		return func(c *Call) Value {
			object, key := c.registers[o], c.registers[k]
			if object.isTable() {
				t := object.table()
				if v := t.Get(key); v.object != nil || t.metatable == nil {
					return v
				}
			}
			return slow(c, object, key)
		}
	}
	object, key := fc.pair(e.object, e.key)
	return func(c *Call) Value {
		object, key := evalPair(c, object, key)
		if object.isTable() {
			t := object.table()
			if v := t.Get(key); v.object != nil || t.metatable == nil {
				return v
			}
		}
		return slow(c, object, key)
	}
}

// field is object.name.
func (fc *functionCompiler) field(e *index, key *stringObject, site int32) eval {
	slow := func(c *Call, object Value) Value {
		c.siteIndex = site
		c.setCurrent()
		return c.index(object, key.value())
	}
	if r, ok := localRegister(e.object); ok {
		return func(c *Call) Value {
			object := c.registers[r]
			if object.isTable() {
				t := object.table()
				if v := t.getString(key); v.object != nil || t.metatable == nil {
					return v
				}
			}
			return slow(c, object)
		}
	}
	object := fc.expression(e.object)
	return func(c *Call) Value {
		object := object(c)
		if object.isTable() {
			t := object.table()
			if v := t.getString(key); v.object != nil || t.metatable == nil {
				return v
			}
		}
		return slow(c, object)
	}
}

// leftOperand is a compiled operand whose value must survive the evaluation of the right operand.
type leftOperand struct {
	value           eval // nil for a local, which is read when the operation is done
	spillToRegister bool // store the value in register in the meantime, where the memory count finds it
	register        uint8
}

// pair compiles two operands of one operation. As in Lua, a local is read last: in a + f() it has
// the value that f gave it.
func (fc *functionCompiler) pair(left, right expression) (leftOperand, eval) {
	if l, ok := left.(*localRef); ok {
		if !l.local.captured {
			return leftOperand{register: uint8(l.local.register)}, fc.expression(right)
		}
		at := fc.firstFreeRegister
		r := fc.expression(right)
		fc.firstFreeRegister = at
		return leftOperand{register: uint8(l.local.register), value: nil, spillToRegister: true}, r
	}
	h := leftOperand{value: fc.expression(left)}
	if isPure(right) {
		return h, fc.expression(right)
	}
	h.spillToRegister = true
	at := fc.allocRegs(1)
	h.register = uint8(at)
	r := fc.expression(right)
	fc.firstFreeRegister = at
	return h, r
}

// evalPair returns the values of two operands.
func evalPair(c *Call, left leftOperand, right eval) (Value, Value) {
	if left.value == nil {
		r := right(c)
		if left.spillToRegister {
			return c.registers[left.register].cell().value, r
		}
		return c.registers[left.register], r
	}
	l := left.value(c)
	if left.spillToRegister {
		c.registers[left.register] = l
	}
	return l, right(c)
}
