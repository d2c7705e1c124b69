package lua

import (
	"math"

	"github.com/redoubt-db/redoubt/internal/exact"
)

// arithmetic applies an operator to two numbers.
func arithmetic(op token, a, b float64) float64 {
	switch op {
	case '+':
		return a + b
	case '-':
		return a - b
	case '*':
		return a * b
	case '/':
		return a / b
	case '%':
		return modulo(a, b)
	}
	return power(a, b)
}

// modulo returns a result with the sign of b, as in Lua. The product is rounded before it is
// subtracted: some CPUs would fuse both operations, with a different result.
func modulo(a, b float64) float64 {
	return a - float64(math.Floor(a/b)*b)
}

// power returns a to the power of b. The result is the same on every CPU, unlike that of math.Pow.
func power(a, b float64) float64 { return exact.Pow(a, b) }

func arithmeticEvent(op token) metamethod {
	switch op {
	case '+':
		return eventAdd
	case '-':
		return eventSub
	case '*':
		return eventMul
	case '/':
		return eventDiv
	case '%':
		return eventMod
	}
	return eventPow
}

// arithmeticSlow applies an operator to values that are not both numbers. It converts numeric
// strings, or calls a metamethod.
func (c *Call) arithmeticSlow(site int32, op token, a, b Value) Value {
	c.siteIndex = site
	c.setCurrent()
	x, ok1 := c.ToNumber(a)
	y, ok2 := c.ToNumber(b)
	if ok1 && ok2 {
		return Number(arithmetic(op, x, y))
	}
	e := arithmeticEvent(op)
	f := c.metatable(a).event(e)
	if f.IsNil() {
		f = c.metatable(b).event(e)
	}
	if f.IsNil() {
		loc := &c.fn.proto.codeSites[site]
		if !ok1 {
			c.failOperand("perform arithmetic on", loc.firstOperand, a)
		}
		c.failOperand("perform arithmetic on", loc.secondOperand, b)
	}
	return c.invoke1(f, a, b)
}

// setNumber does not write the pointer if the value is a number already, which is faster.
func (v *Value) setNumber(f float64) {
	if v.object != &numberHeader {
		v.object = &numberHeader
	}
	v.bits = math.Float64bits(f)
}

func (fc *functionCompiler) arithmetic(e *binary) eval {
	op := e.op
	left, leftPlain := localRegister(e.left)
	right, rightPlain := localRegister(e.right)
	k, rightFixed := fc.constantOf(e.right)
	site := fc.site(e.line, operandOf(e.left), operandOf(e.right))
	switch {
	case op == '^':
		l, r := fc.pair(e.left, e.right)
		return func(c *Call) Value {
			x, y := evalPair(c, l, r)
			c.Charge(stepsPower)
			if x.isNumber() && y.isNumber() {
				return Number(power(x.float(), y.float()))
			}
			return c.arithmeticSlow(site, op, x, y)
		}
	case leftPlain && rightFixed && k.isNumber():
		return arithmeticLocalConst(op, left, k, site)
	case leftPlain && rightPlain:
		return arithmeticLocals(op, left, right, site)
	}
	l, r := fc.pair(e.left, e.right)
	slow := func(c *Call, x, y Value) Value { return c.arithmeticSlow(site, op, x, y) }
	if keep := l.register; l.value != nil && l.spillToRegister && op == '+' {
		l := l.value
		return func(c *Call) Value {
			x := l(c)
			c.registers[keep] = x
			y := r(c)
			if x.isNumber() && y.isNumber() {
				return Number(x.float() + y.float())
			}
			return slow(c, x, y)
		}
	}
	return func(c *Call) Value {
		x, y := evalPair(c, l, r)
		if x.isNumber() && y.isNumber() {
			return Number(arithmetic(op, x.float(), y.float()))
		}
		return slow(c, x, y)
	}
}

// arithmeticLocalConst compiles an operation on a local and a number.
func arithmeticLocalConst(op token, r uint8, k Value, site int32) eval {
	n := k.float()
	switch op {
	case '+':
		return func(c *Call) Value {
			if v := c.registers[r]; v.isNumber() {
				return Number(v.float() + n)
			}
			return c.arithmeticSlow(site, op, c.registers[r], k)
		}
	case '-':
		return func(c *Call) Value {
			if v := c.registers[r]; v.isNumber() {
				return Number(v.float() - n)
			}
			return c.arithmeticSlow(site, op, c.registers[r], k)
		}
	}
	return func(c *Call) Value {
		if v := c.registers[r]; v.isNumber() {
			return Number(arithmetic(op, v.float(), n))
		}
		return c.arithmeticSlow(site, op, c.registers[r], k)
	}
}

// arithmeticLocals compiles an operation on two locals.
func arithmeticLocals(op token, l, r uint8, site int32) eval {
	switch op {
	case '+':
		return func(c *Call) Value {
			if x, y := c.registers[l], c.registers[r]; x.isNumber() && y.isNumber() {
				return Number(x.float() + y.float())
			}
			return c.arithmeticSlow(site, op, c.registers[l], c.registers[r])
		}
	case '-':
		return func(c *Call) Value {
			if x, y := c.registers[l], c.registers[r]; x.isNumber() && y.isNumber() {
				return Number(x.float() - y.float())
			}
			return c.arithmeticSlow(site, op, c.registers[l], c.registers[r])
		}
	case '*':
		return func(c *Call) Value {
			if x, y := c.registers[l], c.registers[r]; x.isNumber() && y.isNumber() {
				return Number(x.float() * y.float())
			}
			return c.arithmeticSlow(site, op, c.registers[l], c.registers[r])
		}
	}
	return func(c *Call) Value {
		if x, y := c.registers[l], c.registers[r]; x.isNumber() && y.isNumber() {
			return Number(arithmetic(op, x.float(), y.float()))
		}
		return c.arithmeticSlow(site, op, c.registers[l], c.registers[r])
	}
}

func (fc *functionCompiler) unary(e *unary) eval {
	of := fc.expression(e.of)
	switch e.op {
	case tokenNot:
		return func(c *Call) Value { return Bool(!of(c).Truth()) }
	case '-':
		site := fc.site(e.line, operandOf(e.of), operandName{})
		return func(c *Call) Value {
			v := of(c)
			if v.isNumber() {
				return Number(-v.float())
			}
			return c.negate(site, v)
		}
	}
	site := fc.site(e.line, operandOf(e.of), operandName{})
	fc.codeWeight += weightOfLength
	return func(c *Call) Value {
		v := of(c)
		switch v.Kind() {
		case KindTable:
			return Int(v.table().Len())
		case KindString:
			return Int(len(v.str().text))
		}
		c.siteIndex = site
		c.setCurrent()
		f := c.metatable(v).event(eventLen)
		if f.IsNil() {
			c.failOperand("get length of", c.fn.proto.codeSites[site].firstOperand, v)
		}
		return c.invoke1(f, v)
	}
}

func (c *Call) negate(site int32, v Value) Value {
	c.siteIndex = site
	c.setCurrent()
	if f, ok := c.ToNumber(v); ok {
		return Number(-f)
	}
	f := c.metatable(v).event(eventUnm)
	if f.IsNil() {
		c.failOperand("perform arithmetic on", c.fn.proto.codeSites[site].firstOperand, v)
	}
	return c.invoke1(f, v, v)
}
