package lua

import "fmt"

// A Function is a library function that scripts can call. It reads its arguments from c, numbered
// from 1 as in Lua, and sets its results, if any, with c.Return. Errors are raised, not returned.
type Function func(c *Call)

// Len is the number of arguments.
func (c *Call) Len() int { return len(c.args) }

// Args returns the arguments. The slice is valid until the function returns.
func (c *Call) Args() []Value { return c.args }

// Arg returns an argument, or Nil if it is missing.
func (c *Call) Arg(i int) Value {
	if i > len(c.args) {
		return Nil
	}
	return c.args[i-1]
}

// Any returns an argument that must be present, but may be nil.
func (c *Call) Any(i int) Value {
	if i > len(c.args) {
		c.ArgError(i, "value expected")
	}
	return c.args[i-1]
}

// Text is an argument that must be a string; numbers are converted.
func (c *Call) Text(i int) string {
	s, ok := c.ToText(c.Arg(i))
	if !ok {
		c.TypeError(i, "string")
	}
	return s
}

// OptText is Text with a default for a missing argument or nil.
func (c *Call) OptText(i int, fallback string) string {
	if c.Arg(i).IsNil() {
		return fallback
	}
	return c.Text(i)
}

// Number is an argument that must be a number; strings that look like one are converted.
func (c *Call) Number(i int) float64 {
	if v := c.Arg(i); v.isNumber() {
		return v.float()
	}
	f, ok := c.ToNumber(c.Arg(i))
	if !ok {
		c.TypeError(i, "number")
	}
	return f
}

// Int is an argument that must be a number, converted by ToInt.
func (c *Call) Int(i int) int { return ToInt(c.Number(i)) }

// OptInt is Int with a default for a missing argument or nil.
func (c *Call) OptInt(i, fallback int) int {
	if c.Arg(i).IsNil() {
		return fallback
	}
	return c.Int(i)
}

// Table is an argument that must be a table.
func (c *Call) Table(i int) *Table { return c.Want(i, KindTable).table() }

// Want is an argument that must be of a kind.
func (c *Call) Want(i int, kind Kind) Value {
	v := c.Arg(i)
	if v.Kind() != kind {
		c.TypeError(i, kind.String())
	}
	return v
}

// Return sets what the function returns. A second call replaces the first.
func (c *Call) Return(values ...Value) {
	c.resultCount = len(values)
	if c.resultCount == 1 {
		c.firstResult[0] = values[0]
		return
	}
	c.returnSeveral(values)
}

func (c *Call) returnSeveral(values []Value) {
	c.resultBuf = append(c.resultBuf[:0], values...)
	c.returnOut()
}

// Push adds to what the function returns, for results that come one by one.
func (c *Call) Push(v Value) {
	if c.resultCount <= 1 {
		c.resultBuf = append(c.resultBuf[:0], c.firstResult[:c.resultCount]...)
	}
	c.resultBuf = append(c.resultBuf, v)
	c.setResults(c.resultBuf)
}

// ArgError raises "bad argument #i to 'name' (text)", with the name by which the script called the
// function. It does not return.
func (c *Call) ArgError(i int, text string) {
	name := "?"
	if o := c.prev.callee(); o.variableKind != "" {
		name = o.name
		if o.variableKind == scopeMethod {
			i--
			if i == 0 {
				c.Errorf("calling '%s' on bad self (%s)", name, text)
			}
		}
	}
	c.Errorf("bad argument #%d to '%s' (%s)", i, name, text)
}

// TypeError raises ArgError with "string expected, got nil" and the like. It does not return.
func (c *Call) TypeError(i int, expected string) {
	got := "no value"
	if i <= len(c.args) {
		got = c.args[i-1].Kind().String()
	}
	c.ArgError(i, expected+" expected, got "+got)
}

// Errorf raises a message prefixed with the script's position, such as "user_script:1: ". It does
// not return.
func (c *Call) Errorf(format string, args ...any) {
	c.ChargeStrict(workOfError) // for its text
	for _, a := range args {
		if text, ok := a.(string); ok {
			c.ChargeStrict(len(text) / scanBytesPerStep)
			c.GrowStrict(2 * len(text)) // Sprintf copies it twice
		}
	}
	c.Throw(c.NewString(c.prev.location() + fmt.Sprintf(format, args...)))
}

// Invoke calls a value and returns its results. The value may be a table with __call. The results
// are valid until the next call of any function. Errors propagate.
func (s *State) Invoke(f Value, args ...Value) []Value { return s.invoke(f, args...).values() }

// invoke calls back from Go, and returns the call that holds the results.
func (s *State) invoke(f Value, args ...Value) *Call {
	c := s.runningCall
	if s.limits.StrictAccounting {
		s.stepsUntilPause -= workOfInvoke // the call checks whether any are left
	}
	s.nativeCallDepth++
	if s.nativeCallDepth >= levelsMax {
		s.nativeCallDepth--
		c.fail("C stack overflow")
	}
	free := 0
	if c.fn != nil && c.fn.proto != nil {
		free = int(c.fn.proto.codeSites[c.siteIndex].liveRegisters)
	}
	n := c.callAny(f, args, free)
	s.nativeCallDepth--
	s.runningCall = c
	return n
}

func (s *State) invoke1(f Value, args ...Value) Value { return s.invoke(f, args...).firstResult[0] }
