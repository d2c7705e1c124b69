package lua

import (
	"slices"
	"strings"
)

// AddBase adds Lua's basic functions and coroutines to the globals. As in Redis, it leaves out
// functions that reach outside the script: print, dofile, loadfile, setfenv, getfenv, newproxy.
func (s *State) AddBase() {
	s.globals.SetText("_G", s.globals.Value())
	s.globals.SetText("_VERSION", String("Lua 5.1"))
	s.Register(s.globals,
		NamedFunction{"assert", baseAssert}, NamedFunction{"collectgarbage", baseCollect}, NamedFunction{"error", baseError}, NamedFunction{
			"gcinfo", baseInfo,
		},
		NamedFunction{"getmetatable", baseGetMetatable}, NamedFunction{"loadstring", baseLoadString}, NamedFunction{"load", baseLoad},
		NamedFunction{"next", baseNext},
		NamedFunction{"pcall", basePcall}, NamedFunction{"rawequal", baseRawEqual}, NamedFunction{"rawget", baseRawGet}, NamedFunction{
			"rawset", baseRawSet,
		},
		NamedFunction{"select", baseSelect}, NamedFunction{"setmetatable", baseSetMetatable}, NamedFunction{"tonumber", baseToNumber},
		NamedFunction{
			"tostring", baseToString,
		},
		NamedFunction{"type", baseType}, NamedFunction{"unpack", baseUnpack}, NamedFunction{"xpcall", baseXpcall})
	s.globals.GetText("next").fn().iterator = iteratesKeys
	next, step := s.globals.GetText("next"), s.NewFunction(ipairsIterator)
	step.fn().iterator = iteratesArray
	s.globals.SetText("ipairs", s.NewFunction(func(c *Call) { c.Return(step, c.Table(1).Value(), Int(0)) }))
	s.globals.SetText("pairs", s.NewFunction(func(c *Call) { c.Return(next, c.Table(1).Value(), Nil) }))
	coroutines := s.NewTable(0, 0)
	s.Register(coroutines,
		NamedFunction{"create", coCreate}, NamedFunction{"resume", coResume}, NamedFunction{"running", coRunning},
		NamedFunction{"status", coStatus}, NamedFunction{"wrap", coWrap},
		NamedFunction{"yield", coYield})
	s.globals.SetText("coroutine", coroutines.Value())
}

func baseAssert(c *Call) {
	if !c.Any(1).Truth() {
		c.Errorf("%s", c.OptText(2, "assertion failed!"))
	}
	c.Return(c.args...)
}

func baseError(c *Call) {
	v := c.Arg(1)
	level := c.OptInt(2, 1)
	if text, ok := c.ToText(v); ok && level > 0 {
		c.GrowStrict(len(text))
		v = c.NewString(c.callerLocation(level) + text)
	}
	c.Throw(v)
}

// callerLocation returns the error prefix for the call that is level frames up the stack. It is
// empty for a function that was replaced by a tail call.
func (c *Call) callerLocation(level int) string {
	c.ChargeStrict(min(level, c.callDepth))
	at := c
	for ; level > 0; level-- {
		skip := int(at.tailCallCount)
		if at.isLibrary() {
			skip = 0
		}
		if level <= skip {
			return ""
		}
		level -= skip
		if at = at.prev; at == nil {
			return ""
		}
	}
	return at.location()
}

func baseNext(c *Call) {
	t := c.Table(1)
	at, ok := t.position(c.Arg(2))
	if !ok {
		c.fail("invalid key to 'next'")
	}
	key, value, _ := c.nextEntry(t, at)
	if key.IsNil() {
		c.Return(Nil)
		return
	}
	c.Return(key, value)
}

// ipairsIterator is the iterator that ipairs returns.
func ipairsIterator(c *Call) {
	i := c.Int(2) + 1
	if v := c.Table(1).GetInt(i); !v.IsNil() {
		c.Return(Int(i), v)
	}
}

func baseRawEqual(c *Call) {
	a, b := c.Any(1), c.Any(2)
	if a.isString() && b.isString() {
		c.Return(Bool(c.equalTexts(a.str(), b.str())))
		return
	}
	c.Return(Bool(RawEqual(a, b)))
}

func baseRawGet(c *Call) { c.Return(c.Table(1).Get(c.Any(2))) }

func baseRawSet(c *Call) {
	t := c.Table(1)
	key := c.Any(2)
	value := c.Any(3)
	c.RawSet(t, key, value)
	c.Return(t.Value())
}

// RawSet gives a key a value without metamethods. It raises an error for what scripts may not do:
// keys that are nil or NaN, and changes of read-only tables.
func (s *State) RawSet(t *Table, key, value Value) {
	if t.readOnly {
		s.fail(readOnlyText)
	}
	s.checkKey(key)
	t.Set(key, value)
}

func baseSelect(c *Call) {
	if s, ok := c.Arg(1).Text(); ok && strings.HasPrefix(s, "#") {
		c.Return(Int(len(c.args) - 1))
		return
	}
	n, i := len(c.args), int(int32(c.Int(1)))
	if i < 0 {
		i += n
	}
	if i < 1 {
		c.ArgError(1, "index out of range")
	}
	c.Return(c.args[min(i, n):]...)
}

func baseGetMetatable(c *Call) {
	t := c.metatable(c.Any(1))
	if t == nil {
		c.Return(Nil)
		return
	}
	if v := t.event(eventMetatable); !v.IsNil() {
		c.Return(v)
		return
	}
	c.Return(t.Value())
}

func baseSetMetatable(c *Call) {
	t, meta := c.Table(1), c.Arg(2)
	if len(c.args) < 2 || !meta.IsNil() && !meta.isTable() {
		c.ArgError(2, "nil or table expected")
	}
	if !t.metatable.event(eventMetatable).IsNil() {
		c.Errorf("cannot change a protected metatable")
	}
	if t.readOnly {
		c.fail(readOnlyText)
	}
	t.SetMetatable(meta.Table())
	c.Return(t.Value())
}

func baseToString(c *Call) { c.Return(c.ToString(c.Any(1))) }

func baseType(c *Call) { c.Return(c.kindNames[c.Any(1).Kind()]) }

// resultsMax is how many results unpack can return, with its arguments.
const resultsMax = 8000

func baseUnpack(c *Call) {
	t := c.Table(1)
	from := int(int32(c.OptInt(2, 1)))
	to := 0
	if c.Arg(3).IsNil() {
		to = t.Len()
	} else {
		to = int(int32(c.Int(3)))
	}
	if from > to {
		return
	}
	n := to - from + 1
	if n > resultsMax-len(c.args) {
		c.Errorf("too many results to unpack")
	}
	c.Charge(n)
	c.resultBuf = slices.Grow(c.resultBuf[:0], n)
	for i := from; i <= to; i++ {
		c.resultBuf = append(c.resultBuf, t.GetInt(i))
	}
	c.returnOut()
}

// baseCollect pretends to collect garbage. Go's collector does the real work.
func baseCollect(c *Call) {
	option := c.OptText(1, "collect")
	c.OptInt(2, 0)
	switch option {
	case "collect", "stop", "restart":
		c.Return(Int(0))
	case "count":
		bytes := c.bytesAllocatedBefore + c.initialAllocBudget - c.bytesUntilRecount
		c.Return(Number(float64(bytes) / 1024))
	case "step":
		c.Return(True)
	case "setpause", "setstepmul":
		c.Return(Int(200))
	default:
		c.ArgError(1, "invalid option '"+option+"'")
	}
}

func baseInfo(c *Call) {
	bytes := c.bytesAllocatedBefore + c.initialAllocBudget - c.bytesUntilRecount
	c.Return(Int(int(bytes / 1024)))
}
