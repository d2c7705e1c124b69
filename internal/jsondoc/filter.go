package jsondoc

import (
	"bytes"
	"cmp"
	"strings"
)

// condition is the expression of a filter.
type condition struct {
	operator    string       // &&, ||, a comparison, or "" to test whether left exists
	parts       []*condition // of && and ||
	left, right operand
}

// operand is a constant, or a path that starts at @ or $.
type operand struct {
	constant []byte
	fromRoot bool
	steps    []step
}

func (p *pathParser) or() *condition {
	p.depth++
	if p.depth > filterDepthMax {
		p.fail("filters are nested too deeply")
		return nil
	}
	defer func() { p.depth-- }()
	return p.chain("||", func() *condition { return p.chain("&&", p.comparison) })
}

func (p *pathParser) chain(operator string, part func() *condition) *condition {
	c := &condition{operator: operator, parts: []*condition{part()}}
	for p.accept(operator) {
		c.parts = append(c.parts, part())
	}
	if len(c.parts) == 1 {
		return c.parts[0]
	}
	return c
}

func (p *pathParser) comparison() *condition {
	if p.accept("(") {
		c := p.or()
		p.expect(")")
		return c
	}
	c := &condition{left: p.operand()}
	for _, operator := range [...]string{"==", "!=", "<=", ">=", "=~", "<", ">"} {
		if p.accept(operator) {
			c.operator, c.right = operator, p.operand()
			break
		}
	}
	return c
}

func (p *pathParser) operand() operand {
	switch {
	case p.accept("@"):
		return operand{steps: p.steps()}
	case p.accept("$"):
		return operand{fromRoot: true, steps: p.steps()}
	case p.next(`"`) || p.next("'"):
		return operand{constant: p.string()}
	}
	rest := p.text[p.at:]
	word := rest[:len(rest)-len(strings.TrimLeft(rest, "0123456789+-.eEtrufalsn"))]
	constant, err := Parse(new(Work), []byte(word))
	if err != nil {
		p.fail("expected @, $, a number, a string, true, false or null")
		return operand{}
	}
	p.at += len(word)
	return operand{constant: constant}
}

// holds reports whether a condition is true for a value. If its operands have several values, one
// pair has to satisfy it.
func (s *selector) holds(c *condition, current child) bool {
	if !s.w.charge(stepsPerMatch, 0) {
		return false
	}
	if c.parts != nil {
		for _, part := range c.parts {
			if s.holds(part, current) == (c.operator == "||") {
				return c.operator == "||"
			}
		}
		return c.operator == "&&"
	}
	if s.w.AsRelease4 {
		a := s.onlyValue(&c.left, current)
		if c.operator == "" {
			return a != nil
		}
		return s.satisfies(c.operator, a, s.onlyValue(&c.right, current))
	}
	holds, hasPair := false, false
	s.eachValue(&c.left, current, func(a []byte) {
		if holds = holds || c.operator == ""; !holds {
			s.eachValue(&c.right, current, func(b []byte) { holds, hasPair = holds || s.satisfies(c.operator, a, b), true })
		}
	})
	return holds || !hasPair && c.operator == "!="
}

// satisfies applies a comparison to two values. nil stands for a missing one.
func (s *selector) satisfies(operator string, a, b []byte) bool {
	switch {
	case a == nil || b == nil:
		return operator == "!="
	case operator == "=~":
		return a[0] == '"' && b[0] == '"' && s.matches(b, a)
	case isContainer(a[0]) || isContainer(b[0]):
		return (operator == "==" || operator == "!=") && Equal(s.w, a, b) == (operator == "==")
	}
	order, ok := s.compare(a, b)
	switch {
	case !ok:
		return operator == "!="
	case order < 0:
		return operator[0] == '<' || operator == "!="
	case order > 0:
		return operator[0] == '>' || operator == "!="
	}
	return operator == "==" || operator == "<=" || operator == ">="
}

// eachValue calls fn with the values of an operand.
func (s *selector) eachValue(o *operand, current child, fn func(value []byte)) {
	if o.constant != nil {
		fn(o.constant)
		return
	}
	if o.fromRoot {
		current = child{to: len(s.doc)}
	}
	s.walk(o.steps, current, 0, func(c child, _ int) { fn(s.doc[c.from:c.to]) })
}

// onlyValue returns the value of an operand, or nil unless it has exactly one.
func (s *selector) onlyValue(o *operand, current child) (value []byte) {
	n := 0
	if s.eachValue(o, current, func(v []byte) { value, n = v, n+1 }); n != 1 {
		return nil
	}
	return value
}

// compare orders two scalars; false if they are of kinds that have no order.
func (s *selector) compare(a, b []byte) (order int, ok bool) {
	s.w.Scan(len(a) + len(b))
	switch kind := KindOf(a); {
	case kind.IsNumber() && KindOf(b).IsNumber():
		s.w.charge(floatSteps(a)+floatSteps(b), 0)
		x, isInt := Int(a)
		if y, ok := Int(b); ok && isInt {
			return cmp.Compare(x, y), true
		}
		return cmp.Compare(Float(a), Float(b)), true
	case kind != KindOf(b):
		return 0, false
	case kind == String:
		return bytes.Compare(Unquote(a), Unquote(b)), true
	}
	return bytes.Compare(a, b), true // false is before true
}
