package lua

// AddTable adds the table of functions on tables.
func (s *State) AddTable() {
	functions := []NamedFunction{
		{"concat", tableConcat},
		{"foreach", tableForeach},
		{"foreachi", tableForeachi},
		{"getn", tableGetn},
		{"maxn", tableMaxn},
		{"insert", tableInsert},
		{"remove", tableRemove},
		{"setn", tableSetn},
		{"sort", tableSort},
	}
	lib := s.NewTable(0, len(functions))
	s.Register(lib, functions...)
	s.Globals().SetText("table", lib.Value())
}

// checkWritable raises an error for a read-only table.
func (c *Call) checkWritable(t *Table) {
	if t.readOnly {
		c.Throw(c.NewString("Attempt to modify a readonly table"))
	}
}

func tableConcat(c *Call) {
	t, between := c.Table(1), c.OptText(2, "")
	from, to := c.optInt32(3, 1), 0
	if c.Arg(4).IsNil() {
		to = t.Len()
	} else {
		to = c.int32(4)
	}
	b := c.NewBuffer()
	for i := from; i <= to; i++ {
		c.Charge(1)
		c.ChargeStrict(3)
		switch v := t.GetInt(i); {
		case v.isString():
			b.Add(v.str().text)
		case v.isNumber():
			c.ChargeStrict(FormatSteps(v.float()))
			b.Reserve(numberLen)
			b.Bytes = FormatFloat(b.Bytes, v.float(), digitsShown)
		default:
			c.Errorf("invalid value (%s) at index %d in table for 'concat'", v.Kind(), i)
		}
		if i < to {
			b.Add(between)
		}
	}
	c.Return(b.Value())
}

// numberLen is the largest number of bytes that a number with 14 digits takes.
const numberLen = 32

// tableForeach calls a function with each key and its value, until it returns something.
func tableForeach(c *Call) {
	t, f := c.Table(1), c.Want(2, KindFunction)
	c.ChargeStrict(workOfInvoke + workOfHop)
	for key := Nil; ; {
		next, value, ok := t.Next(key)
		if !ok {
			c.Throw(c.NewString("invalid key to 'next'"))
		}
		if next.IsNil() {
			return
		}
		c.ChargeStrict(workOfVisit)
		c.Return(next, value) // for the memory count: f may remove them from the table
		if results := c.Invoke(f, next, value); len(results) > 0 && !results[0].IsNil() {
			c.Return(results[0])
			return
		}
		c.Return()
		key = next
	}
}

func tableForeachi(c *Call) {
	t, f := c.Table(1), c.Want(2, KindFunction)
	n := t.Len()
	for i := 1; i <= n; i++ {
		c.ChargeStrict(workOfVisit)
		if results := c.Invoke(f, Int(i), t.GetInt(i)); len(results) > 0 && !results[0].IsNil() {
			c.Return(results[0])
			return
		}
	}
}

func tableGetn(c *Call) { c.Return(Int(c.Table(1).Len())) }

func tableSetn(c *Call) {
	c.Table(1)
	c.Errorf("'setn' is obsolete")
}

// tableMaxn returns the largest key that is a number.
func tableMaxn(c *Call) {
	t := c.Table(1)
	c.ChargeStrict(2 * workOfInvoke)
	largest := 0.0
	for at := 0; ; {
		key, _, after := t.entryFrom(at)
		if key.IsNil() {
			break
		}
		c.Charge(1)
		c.ChargeStrict(4)
		if key.isNumber() && key.float() > largest {
			largest = key.float()
		}
		at = after
	}
	c.Return(Number(largest))
}

func tableInsert(c *Call) {
	t := c.Table(1)
	end := t.Len() + 1
	at := end
	switch c.Len() {
	case 2:
	case 3:
		at = c.int32(2)
		end = max(end, at)
	default:
		c.Errorf("wrong number of arguments to 'insert'")
	}
	c.checkWritable(t)
	c.Charge(insertSteps)
	for i := end; i > at; i-- {
		c.Charge(1)
		t.SetInt(i, t.GetInt(i-1))
	}
	t.SetInt(at, c.Arg(c.Len()))
}

// insertSteps is the cost of an insert, most of which is finding the end of the table.
const insertSteps = 5

func tableRemove(c *Call) {
	t := c.Table(1)
	end := t.Len()
	at := c.optInt32(2, end)
	if at < 1 || at > end {
		return
	}
	c.checkWritable(t)
	c.Return(t.GetInt(at))
	for ; at < end; at++ {
		c.Charge(1)
		t.SetInt(at, t.GetInt(at+1))
	}
	t.SetInt(end, Nil)
}
