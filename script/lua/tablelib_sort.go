package lua

// tableSorter sorts the elements of a table in place. It is the quicksort of Lua 5.1, with exactly
// the same comparisons. A script's function can observe these, and may change the table meanwhile
// or contradict itself.
type tableSorter struct {
	*Call
	table       *Table
	compareFunc Value    // the script's function, or nil for <
	compareArgs [2]Value // buffer for its arguments
}

func tableSort(c *Call) {
	t := c.Table(1)
	n := t.Len()
	if !c.Arg(2).IsNil() {
		c.Want(2, KindFunction)
	}
	s := tableSorter{Call: c, table: t, compareFunc: c.Arg(2)}
	if n > 1 {
		c.checkWritable(t)
	}
	s.sort(1, n)
	c.Return()
}

func (s *tableSorter) before(a, b Value) bool {
	s.Charge(1)
	s.ChargeStrict(2)
	if s.compareFunc.IsNil() {
		return s.Less(a, b)
	}
	s.Charge(invokeSteps)
	s.compareArgs = [2]Value{a, b}
	s.setResults(s.compareArgs[:]) // for the memory count: the function may remove them from the table
	return s.invoke1(s.compareFunc, s.compareArgs[:]...).Truth()
}

// invokeSteps is charged for each call of the script's function, in addition to what the call
// itself charges.
const invokeSteps = 8

// order swaps the elements at two positions if they are in the wrong order.
func (s *tableSorter) order(i, j int) (swapped bool) {
	a, b := s.table.GetInt(i), s.table.GetInt(j)
	if !s.before(b, a) {
		return false
	}
	s.table.SetInt(i, b)
	s.table.SetInt(j, a)
	return true
}

func (s *tableSorter) swap(i, j int) {
	a, b := s.table.GetInt(i), s.table.GetInt(j)
	s.table.SetInt(i, b)
	s.table.SetInt(j, a)
}

// sort sorts the elements from low to high. It recurses into the smaller part, which limits the
// depth.
func (s *tableSorter) sort(low, high int) {
	for low < high {
		s.order(low, high)
		if high-low == 1 {
			return
		}
		middle := (low + high) / 2
		if !s.order(low, middle) {
			s.order(middle, high)
		}
		if high-low == 2 {
			return
		}
		at := s.partition(low, high, middle)
		if at-low < high-at {
			s.sort(low, at-1)
			low = at + 1
		} else {
			s.sort(at+1, high)
			high = at - 1
		}
	}
}

// partition moves the elements that are less than the middle one before it, and the others after
// it. It returns the new position of the middle one.
func (s *tableSorter) partition(low, high, middle int) int {
	pivot := s.table.GetInt(middle)
	s.swap(middle, high-1)
	i, j := low, high-1
	for {
		for i++; s.before(s.table.GetInt(i), pivot); i++ {
			if i > high {
				s.Errorf("invalid order function for sorting")
			}
		}
		for j--; s.before(pivot, s.table.GetInt(j)); j-- {
			if j < low {
				s.Errorf("invalid order function for sorting")
			}
		}
		if j < i {
			break
		}
		s.swap(i, j)
	}
	s.swap(high-1, i)
	return i
}
