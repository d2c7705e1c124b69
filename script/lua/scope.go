package lua

import "fmt"

// Limits of Lua 5.1 on one function and on nesting.
const (
	localsMax   = 200
	upvaluesMax = 60
	nestingMax  = 199  // statements and expressions inside each other
	linksMax    = 2000 // operators or calls in a row, as in a + b + c; Lua itself has no such limit
)

// functionScope is a function that is being parsed.
type functionScope struct {
	outer        *functionScope
	body         *body
	activeLocals []*localVariable // in order of declaration
	loopDepth    int              // loops around the current position
}

func (p *parser) declare(l *localVariable) {
	if len(p.scope.activeLocals) >= localsMax {
		p.limit(localsMax, "local variables")
	}
	p.scope.activeLocals = append(p.scope.activeLocals, l)
}

func (p *parser) limit(max int, what string) {
	if line := p.scope.body.line; line > 0 {
		p.fail(fmt.Sprintf("function at line %d has more than %d %s", line, max, what))
	}
	p.fail(fmt.Sprintf("main function has more than %d %s", max, what))
}

// resolve returns the variable that a name refers to.
func (p *parser) resolve(name string) expression {
	p.meter(p.scope.searchSteps(name), 0)
	if l := p.scope.find(name); l != nil {
		return &localRef{l}
	}
	if i := p.capture(p.scope, name); i >= 0 {
		return &upvalue{i, name}
	}
	return &global{p.constant(name).str(), p.line}
}

func (s *functionScope) find(name string) *localVariable {
	for i := len(s.activeLocals) - 1; i >= 0; i-- {
		if s.activeLocals[i].name == name {
			return s.activeLocals[i]
		}
	}
	return nil
}

// capture returns the number of the upvalue through which a function sees a variable of the
// functions around it, or -1.
func (p *parser) capture(s *functionScope, name string) int {
	if s.outer == nil {
		return -1
	}
	for i, u := range s.body.upvalues {
		if u.name == name {
			return i
		}
	}
	c := capturedVariable{name: name, outerLocal: s.outer.find(name)}
	if c.outerLocal != nil {
		c.outerLocal.captured = true
	} else if c.outerUpvalueIndex = p.capture(s.outer, name); c.outerUpvalueIndex < 0 {
		return -1
	}
	if len(s.body.upvalues) >= upvaluesMax {
		p.limit(upvaluesMax, "upvalues")
	}
	p.meter(stepsOfCapture, bytesOfCapture)
	s.body.upvalues = append(s.body.upvalues, c)
	return len(s.body.upvalues) - 1
}
