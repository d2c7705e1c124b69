package lua

// condition compiles an expression that is only tested for truth.
func (fc *functionCompiler) condition(e expression) test {
	defer fc.nested()()
	switch e := e.(type) {
	case *constant:
		yes := e.value.Truth()
		return func(*Call) bool { return yes }
	case *unary:
		if e.op == tokenNot {
			of := fc.condition(e.of)
			return func(c *Call) bool { return !of(c) }
		}
	case *binary:
		switch e.op {
		case tokenAnd:
			left, right := fc.condition(e.left), fc.condition(e.right)
			return func(c *Call) bool { return left(c) && right(c) }
		case tokenOr:
			left, right := fc.condition(e.left), fc.condition(e.right)
			return func(c *Call) bool { return left(c) || right(c) }
		}
		if !isArithmetic(e.op) {
			return fc.comparison(e)
		}
	}
	if r, ok := localRegister(e); ok {
		return func(c *Call) bool { return c.registers[r].Truth() }
	}
	v := fc.expression(e)
	return func(c *Call) bool { return v(c).Truth() }
}

func (fc *functionCompiler) comparison(e *binary) test {
	site := fc.site(e.line, operandName{}, operandName{})
	r, leftPlain := localRegister(e.left)
	k, rightFixed := fc.constantOf(e.right)
	if leftPlain && rightFixed {
		return comparisonLocalConst(e.op, r, k, site)
	}
	left, right := fc.pair(e.left, e.right)
	switch e.op {
	case tokenEq:
		return func(c *Call) bool { x, y := evalPair(c, left, right); return c.equal(site, x, y) }
	case tokenNe:
		return func(c *Call) bool { x, y := evalPair(c, left, right); return !c.equal(site, x, y) }
	case '<':
		return func(c *Call) bool { x, y := evalPair(c, left, right); return c.less(site, x, y) }
	case '>':
		return func(c *Call) bool { x, y := evalPair(c, left, right); return c.less(site, y, x) }
	case tokenLe:
		return func(c *Call) bool { x, y := evalPair(c, left, right); return c.lessOrEqual(site, x, y) }
	}
	return func(c *Call) bool { x, y := evalPair(c, left, right); return c.lessOrEqual(site, y, x) }
}

// comparisonLocalConst compares a local with a constant.
func comparisonLocalConst(op token, r uint8, k Value, site int32) test {
	n := k.float()
	if !k.isNumber() {
		n = 0
	}
	switch op {
	case tokenEq:
		return func(c *Call) bool { return c.equal(site, c.registers[r], k) }
	case tokenNe:
		return func(c *Call) bool { return !c.equal(site, c.registers[r], k) }
	case '<':
		if k.isNumber() {
			return func(c *Call) bool {
				if v := c.registers[r]; v.isNumber() {
					return v.float() < n
				}
				return c.less(site, c.registers[r], k)
			}
		}
		return func(c *Call) bool { return c.less(site, c.registers[r], k) }
	case '>':
		return func(c *Call) bool { return c.less(site, k, c.registers[r]) }
	case tokenLe:
		return func(c *Call) bool { return c.lessOrEqual(site, c.registers[r], k) }
	}
	return func(c *Call) bool { return c.lessOrEqual(site, k, c.registers[r]) }
}

func (c *Call) equal(site int32, a, b Value) bool {
	if a.isString() && b.isString() {
		return c.equalTexts(a.str(), b.str())
	}
	if RawEqual(a, b) {
		return true
	}
	if !a.isTable() || !b.isTable() || a.table().metatable == nil || b.table().metatable == nil {
		return false
	}
	c.siteIndex = site
	c.setCurrent()
	return c.Equal(a, b)
}

func (c *Call) less(site int32, a, b Value) bool {
	if a.isNumber() && b.isNumber() {
		return a.float() < b.float()
	}
	c.siteIndex = site
	c.setCurrent()
	return c.Less(a, b)
}

func (c *Call) lessOrEqual(site int32, a, b Value) bool {
	if a.isNumber() && b.isNumber() {
		return a.float() <= b.float()
	}
	c.siteIndex = site
	c.setCurrent()
	return c.State.lessOrEqual(a, b)
}

const (
	freeCompareBytes    = 256 // bytes of strings that are compared without a charge
	compareBytesPerStep = 64

	uncachedCompareBytesPerStep = 32 // in addition, for keys beyond bytesCached
)

// equalTexts charges for long strings of equal length: only those have to be read.
func (s *State) equalTexts(a, b *stringObject) bool {
	if n := len(a.text); a != b && n == len(b.text) && n > freeCompareBytes {
		s.Charge(n / compareBytesPerStep)
	}
	return a.equal(b)
}

// Equal is a == b, with metamethods.
func (s *State) Equal(a, b Value) bool {
	if a.isString() && b.isString() {
		return s.equalTexts(a.str(), b.str())
	}
	if RawEqual(a, b) {
		return true
	}
	if !a.isTable() || !b.isTable() {
		return false
	}
	f := s.sharedMetamethod(a, b, eventEq)
	return !f.IsNil() && s.invoke1(f, a, b).Truth()
}

// Less is a < b, with metamethods.
func (s *State) Less(a, b Value) bool {
	if a.isNumber() && b.isNumber() {
		return a.float() < b.float()
	}
	if a.isString() && b.isString() {
		s.Charge(min(len(a.str().text), len(b.str().text)) / bytesPerStep)
		return a.str().text < b.str().text
	}
	if a.Kind() == b.Kind() {
		if f := s.sharedMetamethod(a, b, eventLt); !f.IsNil() {
			return s.invoke1(f, a, b).Truth()
		}
	}
	s.failCompare(a, b)
	return false
}

// lessOrEqual is a <= b, with metamethods. Without __le, it is the opposite of b < a.
func (s *State) lessOrEqual(a, b Value) bool {
	if a.isNumber() && b.isNumber() {
		return a.float() <= b.float()
	}
	if a.isString() && b.isString() {
		s.Charge(min(len(a.str().text), len(b.str().text)) / bytesPerStep)
		return a.str().text <= b.str().text
	}
	if a.Kind() == b.Kind() {
		if f := s.sharedMetamethod(a, b, eventLe); !f.IsNil() {
			return s.invoke1(f, a, b).Truth()
		}
		if f := s.sharedMetamethod(a, b, eventLt); !f.IsNil() {
			return !s.invoke1(f, b, a).Truth()
		}
	}
	s.failCompare(a, b)
	return false
}

// sharedMetamethod returns the metamethod if both values have the same one.
func (s *State) sharedMetamethod(a, b Value, e metamethod) Value {
	f := s.metatable(a).event(e)
	s.ChargeStrict(2 * workOfProbe)
	if text, ok := f.Text(); ok {
		s.ChargeStrict(len(text) / compareBytesPerStep)
	}
	if f.IsNil() || !RawEqual(f, s.metatable(b).event(e)) {
		return Nil
	}
	return f
}

func (s *State) failCompare(a, b Value) {
	if a.Kind() == b.Kind() {
		s.fail("attempt to compare two " + a.Kind().String() + " values")
	}
	s.fail("attempt to compare " + a.Kind().String() + " with " + b.Kind().String())
}
