package jsondoc

import (
	"bytes"
	"cmp"
	"errors"
	"regexp"
	"regexp/syntax"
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
	if p.depth++; p.depth > filterDepthMax {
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

// holds reports whether a condition is true for a value.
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
	a := s.evaluate(&c.left, current)
	if c.operator == "" {
		return a != nil
	}
	b := s.evaluate(&c.right, current)
	switch {
	case a == nil || b == nil:
		return c.operator == "!="
	case c.operator == "=~":
		return a[0] == '"' && b[0] == '"' && s.matches(b, a)
	case isContainer(a[0]) || isContainer(b[0]):
		return (c.operator == "==" || c.operator == "!=") && Equal(s.w, a, b) == (c.operator == "==")
	}
	order, ok := s.compare(a, b)
	switch {
	case !ok:
		return c.operator == "!="
	case order < 0:
		return c.operator[0] == '<' || c.operator == "!="
	case order > 0:
		return c.operator[0] == '>' || c.operator == "!="
	}
	return c.operator == "==" || c.operator == "<=" || c.operator == ">="
}

// evaluate returns the value of an operand, or nil unless it has exactly one.
func (s *selector) evaluate(o *operand, current child) (value []byte) {
	if o.constant != nil {
		return o.constant
	}
	if o.fromRoot {
		current = child{to: len(s.doc)}
	}
	n := 0
	s.walk(o.steps, current, 0, func(c child, _ int) { value, n = s.doc[c.from:c.to], n+1 })
	if n != 1 {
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

// Limits and costs of regular expressions.
const (
	patternBytesMax     = 4096
	patternSizeMax      = 10_000 // instructions, with repetitions written out
	stepsPerPatternByte = 2000   // a class such as (?i)\pL is slow to parse
	stepsPerInstruction = 100
)

// ErrPattern means that a regular expression exceeds a limit.
var ErrPattern = errors.New("jsondoc: regular expression is too large")

type pattern struct {
	quoted []byte
	re     *regexp.Regexp // nil if the expression is invalid
	size   int
}

// patternsCachedMax is how many compiled expressions one selection keeps.
const patternsCachedMax = 8

// matches reports whether a String contains a match of a regular expression. As in Redis, an
// invalid expression matches nothing.
func (s *selector) matches(quoted, text []byte) bool {
	p := s.compile(quoted)
	return p.re != nil && s.w.charge((len(text)+stepsPerValue)*(1+p.size/4), 0) && p.re.Match(Unquote(text))
}

func (s *selector) compile(quoted []byte) pattern {
	s.w.Scan(len(quoted))
	for _, p := range s.patterns {
		if bytes.Equal(p.quoted, quoted) {
			return p
		}
	}
	p := pattern{quoted: quoted}
	if len(quoted) > patternBytesMax {
		s.w.fail(ErrPattern)
	}
	if !s.w.charge(len(quoted)*stepsPerPatternByte, 0) {
		return p
	}
	text := string(Unquote(quoted))
	if tree, err := syntax.Parse(text, syntax.Perl); err == nil {
		if p.size = patternSize(tree); p.size > patternSizeMax {
			s.w.fail(ErrPattern)
		}
		if s.w.charge(p.size*stepsPerInstruction, 0) {
			p.re, _ = regexp.Compile(text) // nil if it is invalid after all
		}
	}
	s.patterns = append(s.patterns[:min(len(s.patterns), patternsCachedMax-1)], p)
	return p
}

// patternSize estimates the instructions of an expression, up to just above patternSizeMax.
func patternSize(re *syntax.Regexp) int {
	size := 1
	if re.Op == syntax.OpLiteral {
		size = len(re.Rune)
	}
	for _, sub := range re.Sub {
		size += patternSize(sub)
	}
	if re.Op == syntax.OpRepeat {
		size *= max(re.Min, re.Max, 1)
	}
	return min(size, patternSizeMax+1)
}
