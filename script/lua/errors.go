package lua

import (
	"strconv"
	"strings"
)

// Error is what a script raised and did not catch.
type Error struct {
	Value  Value  // usually a string that begins with the position
	Source string // source of the function that was running, as given to Compile; "=[C]" for a library function
	Line   int    // the line in Source, or -1
}

// Error is the text of the value.
func (e *Error) Error() string {
	if s, ok := ToText(e.Value); ok {
		return s
	}
	return "(error object is a " + e.Value.Kind().String() + " value)"
}

// raise unwinds the running code, up to a pcall or the end of the run. It sets State.raisedErr,
// which marks the panic as the engine's own. Other panics are bugs and propagate.
func (s *State) raise(err error) {
	s.raisedErr = err
	panic(err)
}

// Throw raises a value as error does. It does not return.
func (s *State) Throw(v Value) {
	s.ChargeStrict(workOfError)
	c := s.runningCall
	if c.isLibrary() && c.prev != nil {
		c = c.prev
	}
	source, line := c.where()
	s.raise(&Error{Value: v, Source: source, Line: line})
}

// fail raises an engine error. If a script's function is running, the text is prefixed with its
// position.
func (s *State) fail(text string) { s.Throw(s.NewString(s.runningCall.location() + text)) }

// failOperand raises an error about a value, with the name that the value has in the source.
func (c *Call) failOperand(act string, o operandName, v Value) {
	c.fail("attempt to " + act + " " + o.describe(v.Kind()))
}

func (c *Call) failCall(f Value) {
	c.setCurrent()
	if c.isLibrary() {
		c.failOperand("call", operandName{}, f)
	}
	c.failOperand("call", c.fn.proto.codeSites[c.siteIndex].firstOperand, f)
}

func (c *Call) isLibrary() bool { return c.fn == nil || c.fn.proto == nil }

// where returns the current position of a call: the source as Lua names it, and the line.
func (c *Call) where() (source string, line int) {
	if c.isLibrary() {
		return "=[C]", -1
	}
	p := c.fn.proto
	return p.sourceName, int(p.codeSites[c.siteIndex].line)
}

// location returns the position as a prefix for error messages: "user_script:1: ", or "" for a
// library function.
func (c *Call) location() string {
	source, line := c.where()
	if line <= 0 {
		return ""
	}
	return shownSource(source) + ":" + strconv.Itoa(line) + ": "
}

// callee returns the name of the function that this call is calling.
func (c *Call) callee() operandName {
	if c.isLibrary() {
		return operandName{}
	}
	s := &c.fn.proto.codeSites[c.siteIndex]
	if s.secondOperand.variableKind != "" {
		return s.secondOperand
	}
	return s.firstOperand
}

// sourceShownMax is the length limit of a source's name in error messages, including the
// surrounding text.
const sourceShownMax = 60

// shownSource is how error texts name a source: what follows @ or =, or else the beginning of the
// text itself.
func shownSource(source string) string {
	if source != "" && (source[0] == '=' || source[0] == '@') {
		if rest := source[1:]; len(rest) < sourceShownMax || source[0] == '=' {
			return rest[:min(len(rest), sourceShownMax-1)]
		}
		return "..." + source[len(source)-(sourceShownMax-len("...")-1):]
	}
	const around = `[string "..."]`
	line, _, more := strings.Cut(source[:min(len(source), sourceShownMax)], "\n")
	if i := strings.IndexByte(line, '\r'); i >= 0 {
		line, more = line[:i], true
	}
	if max := sourceShownMax - len(around) - 1; len(line) > max {
		line, more = line[:max], true
	}
	if more {
		line += "..."
	}
	return `[string "` + line + `"]`
}
