package lua

import "math/bits"

// fieldsPerFlush is how many elements of a constructor Lua collects before it stores them. This is
// visible only in constructors such as {x, [1] = y}.
const fieldsPerFlush = 50

// table compiles a constructor. As in Lua, the new table is presized for the items in the source,
// which affects the order of pairs.
func (fc *functionCompiler) table(e *table) eval {
	site := fc.site(e.line, operandName{}, operandName{})
	if len(e.items) == 0 {
		return func(c *Call) Value {
			c.siteIndex = site
			c.setCurrent()
			return c.NewTable(0, 0).value()
		}
	}
	at := fc.allocRegs(1)
	defer func() { fc.firstFreeRegister = at }()
	filling := fc.site(e.line, operandName{}, operandName{}) // the table is in its register
	elements, keys := 0, 0
	var more evalMulti
	fill := make([]func(c *Call, t *Table), 0, len(e.items))
	for i, it := range e.items {
		switch {
		case it.key != nil:
			keys++
			fill = append(fill, fc.keyed(it, elements/fieldsPerFlush*fieldsPerFlush, elements))
		case i == len(e.items)-1 && isMultiValue(it.value):
			more = fc.multiValue(it.value)
		default:
			value, n := fc.expression(it.value), elements
			elements++
			fill = append(fill, func(c *Call, t *Table) { v := value(c); t.arrayPart[n] = v })
		}
	}
	total := elements
	fc.codeWeight += weightPerStep * len(e.items)
	elements, keys = rounded(elements), rounded(keys)
	return func(c *Call) Value {
		c.siteIndex = site
		c.setCurrent()
		t := c.NewTable(elements, keys)
		c.registers[uint8(at)] = t.value()
		c.siteIndex = filling
		for _, f := range fill {
			f(c, t)
		}
		if more != nil {
			values := more(c)
			c.siteIndex = filling
			t.extend(c, total, values)
		}
		return t.value()
	}
}

// extend stores the values of the last item after the elements.
func (t *Table) extend(c *Call, elements int, values []Value) {
	c.setCurrent()
	c.Charge(len(values))
	if n := elements + len(values); n > len(t.arrayPart) {
		c.sweepDisabled = true
		t.resize(n, len(t.hashNodes))
		c.sweepDisabled = false
	}
	copy(t.arrayPart[elements:], values)
}

// keyed compiles [key] = value. elements is the number of list elements before it in the
// constructor, of which the first stored are already in the table. The others are stored later, and
// overwrite the value if they have the same key.
func (fc *functionCompiler) keyed(it item, stored, elements int) func(c *Call, t *Table) {
	if k, ok := fc.constantOf(it.key); ok && k.isString() {
		value := fc.expression(it.value)
		return func(c *Call, t *Table) {
			v := value(c)
			c.setCurrent()
			*t.slot(k) = v
		}
	}
	site := fc.site(0, operandName{}, operandName{})
	left, right := fc.pair(it.key, it.value)
	return func(c *Call, t *Table) {
		key, v := evalPair(c, left, right)
		c.siteIndex = site
		c.setCurrent()
		c.checkKey(key)
		if i := arrayIndex(key); i > stored && i <= elements {
			return
		}
		*t.slot(key) = v
	}
}

// rounded returns the capacity that Lua's NEWTABLE instruction requests: n, rounded up to four
// significant bits.
func rounded(n int) int {
	if n < 16 {
		return n
	}
	shift := bits.Len(uint(n)) - 4
	high := (n + 1<<shift - 1) >> shift
	return high << shift
}

// chain compiles a .. fc .. c.
func (fc *functionCompiler) chain(e *concatChain) eval {
	free := fc.firstFreeRegister
	defer func() { fc.firstFreeRegister = free }()
	parts := make([]exec, len(e.parts))
	for i, part := range e.parts {
		parts[i] = fc.into(free+i, part)
		fc.allocRegs(1)
	}
	var names []operandName
	for _, part := range e.parts {
		names = append(names, operandOf(part))
	}
	site := fc.site(e.line, operandName{}, operandName{})
	n := len(parts)
	return func(c *Call) Value {
		for _, p := range parts {
			p(c)
		}
		c.siteIndex = site
		c.setCurrent()
		return c.concat(c.registers[free:free+n], names)
	}
}
