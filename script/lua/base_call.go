package lua

import (
	"math"
	"strings"
)

// Protect calls f, and returns any error that a script or a library function raised in it. Exceeded
// limits and Go panics propagate. It is for libraries that have their own pcall, such as Redis'.
func (c *Call) Protect(f Value, args ...Value) (results []Value, err *Error) {
	s, levels := c.State, c.nativeCallDepth
	s.Charge(stepsProtected)
	defer func() {
		e, ok := s.raisedErr.(*Error)
		if !ok {
			return // no error, an exceeded limit, or a Go panic
		}
		recover()
		unwound := max(s.runningCall.goStackHeight-c.goStackHeight, 0)
		s.raisedErr = nil
		s.nativeCallDepth = levels
		s.runningCall = c
		err = e
		s.ChargeStrict(unwound * workOfUnwind)
	}()
	return s.invoke(f, args...).values(), nil
}

func basePcall(c *Call) {
	c.Any(1)
	results, err := c.Protect(c.args[0], c.args[1:]...)
	if err != nil {
		c.Charge(stepsCaught)
		c.Return(False, err.Value)
		return
	}
	c.resultBuf = append(append(c.resultBuf[:0], True), results...)
	c.returnOut()
}

func baseXpcall(c *Call) {
	handler := c.Any(2)
	results, err := c.Protect(c.args[0])
	if err == nil {
		c.resultBuf = append(append(c.resultBuf[:0], True), results...)
		c.returnOut()
		return
	}
	c.Charge(stepsCaught)
	results, failed := c.Protect(handler, err.Value)
	if failed != nil {
		c.Return(False, c.NewString("error in error handling"))
		return
	}
	if len(results) == 0 {
		results = []Value{Nil}
	}
	c.Return(False, results[0])
}

func baseLoadString(c *Call) {
	text := c.Text(1)
	c.load(c.OptText(2, text), text)
}

const readerText = "reader function must return a string"

// baseLoad collects a text from a function that returns it piece by piece.
func baseLoad(c *Call) {
	f := c.Want(1, KindFunction)
	source := c.OptText(2, "=(load)")
	var b strings.Builder
	for {
		piece := c.invoke1(f)
		if piece.IsNil() {
			break
		}
		s, ok := c.ToText(piece)
		if !ok {
			c.Return(Nil, c.NewString(readerText))
			return
		}
		if s == "" {
			break
		}
		c.ChargeStrict(len(s) / scanBytesPerStep)
		c.Grow(len(s))
		b.WriteString(s)
		c.Pin(b.Len())
	}
	c.load(source, b.String())
}

const (
	stepsPerSourceByte = 5
	bytesPerSourceByte = 30 // memory of the compiled code
)

func (c *Call) load(source, text string) {
	if c.limits.StrictAccounting {
		c.loadMetered(source, text)
		return
	}
	c.Charge(stepsClosure + len(text)*stepsPerSourceByte)
	c.Grow(len(text) * bytesPerSourceByte)
	chunk, err := Compile(strings.Clone(source), text)
	if err != nil {
		c.Return(Nil, c.NewString(err.Error()))
		return
	}
	f := c.Load(chunk)
	f.fn().accountedBytes = len(text) * bytesPerSourceByte
	c.Return(f)
}

// loadMetered is load under the strict rules, which charge while the text is compiled.
func (c *Call) loadMetered(source, text string) {
	c.PinAll()
	code := &loadedCode{}
	u := compilationUnit{sourceName: source, loaded: code, meter: func(steps, bytes int) {
		c.Charge(steps)
		c.Grow(bytes)
		code.memoryBytes += bytes
	}}
	chunk, err := u.compile(text)
	if err != nil {
		c.Charge(workOfError)
		c.Return(Nil, c.NewString(err.Error()))
		return
	}
	c.Return(c.Load(chunk))
}

func baseToNumber(c *Call) {
	v := c.Any(1)
	base := int(int32(c.OptInt(2, 10)))
	if base == 10 {
		if f, ok := c.ToNumber(v); ok {
			c.Return(Number(f))
			return
		}
		c.Return(Nil)
		return
	}
	text := c.Text(1)
	if base < 2 || base > 36 {
		c.ArgError(2, "base out of range")
	}
	c.ChargeStrict(workOfInteger + 2*len(text))
	if f, ok := parseInteger(text, base); ok {
		c.Return(Number(f))
		return
	}
	c.Return(Nil)
}

// parseInteger reads digits of a base as C's strtoul does. A number that does not fit becomes the
// largest one, and a minus sign counts down from 2^64.
func parseInteger(s string, base int) (float64, bool) {
	s = strings.Trim(cString(s), blanks)
	negative := strings.HasPrefix(s, "-")
	if negative || strings.HasPrefix(s, "+") {
		s = s[1:]
	}
	if base == 16 && len(s) > 2 && s[0] == '0' && s[1]|0x20 == 'x' {
		s = s[2:]
	}
	if s == "" {
		return 0, false
	}
	var n uint64
	full := false
	for i := range len(s) {
		d := digit(s[i])
		if d >= base {
			return 0, false
		}
		if n > (math.MaxUint64-uint64(d))/uint64(base) {
			full = true
		}
		n = n*uint64(base) + uint64(d)
	}
	if full {
		return math.MaxUint64, true
	}
	if negative {
		n = -n
	}
	return float64(n), true
}

func digit(c byte) int {
	switch {
	case isDigit(c):
		return int(c - '0')
	case c != '_' && isLetter(c):
		return int(c|0x20-'a') + 10
	}
	return math.MaxInt
}
