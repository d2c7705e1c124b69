package lua

import "math/bits"

// itemsPerStep is how many elements of a constructor Lua collects before it stores them. This shows only in constructors such as {x, [1] =
// y}.
const itemsPerStep = 50

// table compiles a constructor. As in Lua, the new table gets room for the items in the source, which affects the order of pairs.
func (b *builder) table(e *table) eval {
	site := b.site(e.line, operand{}, operand{})
	if len(e.items) == 0 {
		return func(c *Call) Value {
			c.site = site
			c.at()
			return c.NewTable(0, 0).value()
		}
	}
	at := b.take(1)
	defer func() { b.free = at }()
	filling := b.site(e.line, operand{}, operand{}) // the table is in its register
	elements, keys := 0, 0
	var more spread
	fill := make([]func(c *Call, t *Table), 0, len(e.items))
	for i, it := range e.items {
		switch {
		case it.key != nil:
			keys++
			fill = append(fill, b.keyed(it, elements/itemsPerStep*itemsPerStep, elements))
		case i == len(e.items)-1 && several(it.value):
			more = b.all(it.value)
		default:
			value, n := b.expression(it.value), elements
			elements++
			fill = append(fill, func(c *Call, t *Table) { v := value(c); t.array[n] = v })
		}
	}
	total := elements
	b.weight += weightPerStep * len(e.items)
	elements, keys = rounded(elements), rounded(keys)
	return func(c *Call) Value {
		c.site = site
		c.at()
		t := c.NewTable(elements, keys)
		c.regs[uint8(at)] = t.value()
		c.site = filling
		for _, f := range fill {
			f(c, t)
		}
		if more != nil {
			values := more(c)
			c.site = filling
			t.extend(c, total, values)
		}
		return t.value()
	}
}

// extend stores the values of the last item after the elements.
func (t *Table) extend(c *Call, elements int, values []Value) {
	c.at()
	c.Charge(len(values))
	if n := elements + len(values); n > len(t.array) {
		c.passing = true
		t.resize(n, len(t.nodes))
		c.passing = false
	}
	copy(t.array[elements:], values)
}

// keyed compiles [key] = value. Some elements stand before it in the constructor. The first ones are stored already. The others are stored
// later, and replace the value if they have the same key.
func (b *builder) keyed(it item, stored, elements int) func(c *Call, t *Table) {
	if k, ok := b.fixed(it.key); ok && k.isString() {
		value := b.expression(it.value)
		return func(c *Call, t *Table) {
			v := value(c)
			c.at()
			*t.slot(k) = v
		}
	}
	site := b.site(0, operand{}, operand{})
	left, right := b.pair(it.key, it.value)
	return func(c *Call, t *Table) {
		key, v := both(c, left, right)
		c.site = site
		c.at()
		c.checkKey(key)
		if i := arrayIndex(key); i > stored && i <= elements {
			return
		}
		*t.slot(key) = v
	}
}

// rounded returns the room that Lua's instruction asks for, which has four significant bits above 15. It rounds up.
func rounded(n int) int {
	if n < 16 {
		return n
	}
	shift := bits.Len(uint(n)) - 4
	high := (n + 1<<shift - 1) >> shift
	return high << shift
}

// chain compiles a .. b .. c.
func (b *builder) chain(e *chain) eval {
	free := b.free
	defer func() { b.free = free }()
	parts := make([]exec, len(e.parts))
	for i, part := range e.parts {
		parts[i] = b.into(free+i, part)
		b.take(1)
	}
	var names []operand
	for _, part := range e.parts {
		names = append(names, name(part))
	}
	site := b.site(e.line, operand{}, operand{})
	n := len(parts)
	return func(c *Call) Value {
		for _, p := range parts {
			p(c)
		}
		c.site = site
		c.at()
		return c.concat(c.regs[free:free+n], names)
	}
}
