package vectorset

import (
	"bytes"
	"errors"
	"math"
	"strconv"

	"github.com/redoubt-db/redoubt/internal/exact"
)

// Costs of running a filter, in the steps of package keyspace, which are about 5 ns.
const (
	stepsPerInstruction = 4
	stepsPerSelector    = 10
	stepsPerPower       = 200 // also for a remainder
	bytesPerStep        = 2   // of attributes, which may be lists of short numbers, and of strings that are compared
)

// numberBytesMax is the length of the longest text that counts as a number, as in Redis.
const numberBytesMax = 255

// Filter is a compiled expression. It is not safe for concurrent use.
type Filter struct {
	program    []instruction
	stack      []operand
	selectors  int
	fixedSteps int // the steps that do not depend on the attributes
}

func newFilter(program []instruction) *Filter {
	f := &Filter{program: program, fixedSteps: len(program) * stepsPerInstruction}
	for _, in := range program {
		switch in.code {
		case opSelector:
			f.selectors++
		case opLiteral:
			f.fixedSteps += len(in.operand.text) / bytesPerStep
		case opPower, opModulo:
			f.fixedSteps += stepsPerPower
		}
	}
	return f
}

// Steps returns an upper estimate of the work of Matches, for attributes of that length.
func (f *Filter) Steps(attributesLen int) int {
	return f.fixedSteps + f.selectors*(stepsPerSelector+attributesLen/bytesPerStep)
}

// Matches reports whether the expression is true for the attributes of a member. It is false if
// there are none, or if any selector finds nothing usable, even one in an alternative that would
// not matter.
func (f *Filter) Matches(attributes []byte) bool {
	if len(attributes) == 0 {
		return false
	}
	f.stack = f.stack[:0]
	for _, in := range f.program {
		switch top := len(f.stack) - 1; in.code {
		case opLiteral:
			f.stack = append(f.stack, *in.operand)
		case opSelector:
			found, ok := selectAttribute(attributes, in.operand.text)
			if !ok {
				return false
			}
			f.stack = append(f.stack, found)
		case opNot:
			f.stack[top] = operand{number: numberOf(!f.stack[top].isTrue())}
		default:
			f.stack[top-1] = operand{number: in.code.apply(&f.stack[top-1], &f.stack[top])}
			f.stack = f.stack[:top]
		}
	}
	return f.stack[0].isTrue()
}

// apply returns the result of a binary operator. True is 1, and false is 0.
func (o opcode) apply(a, b *operand) float64 {
	switch o {
	case opEqual:
		return numberOf(a.equals(b))
	case opNotEqual:
		return numberOf(!a.equals(b))
	case opIn:
		return numberOf(b.contains(a))
	case opAnd:
		return numberOf(a.isTrue() && b.isTrue())
	case opOr:
		return numberOf(a.isTrue() || b.isTrue())
	}
	switch x, y := a.toNumber(), b.toNumber(); o {
	case opPower:
		return exact.Pow(x, y)
	case opMultiply:
		return float64(x * y)
	case opDivide:
		return x / y
	case opModulo:
		return math.Mod(x, y)
	case opAdd:
		return x + y
	case opSubtract:
		return x - y
	case opGreater:
		return numberOf(x > y)
	case opGreaterEqual:
		return numberOf(x >= y)
	case opLess:
		return numberOf(x < y)
	default:
		return numberOf(x <= y)
	}
}

func numberOf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

type operandKind uint8

const (
	kindNumber operandKind = iota // also a boolean
	kindString
	kindNull
	kindList
)

// operand is a value in an expression.
type operand struct {
	kind   operandKind
	number float64     // 0 for other kinds
	text   []byte      // a string, or the JSON text of a list in the attributes
	set    *literalSet // a list in the filter
}

func (o *operand) isTrue() bool { return o.number != 0 || o.kind == kindList || len(o.text) > 0 }

// toNumber converts a string that is a number. Any other string, a list and null are 0.
func (o *operand) toNumber() float64 {
	if o.kind != kindString || len(o.text) > numberBytesMax {
		return o.number
	}
	number, _ := parseNumber(bytes.TrimLeft(o.text, " \t\n\v\f\r"))
	return number
}

// equals compares two strings as text. Null equals only null. All else is compared as numbers.
func (o *operand) equals(other *operand) bool {
	switch {
	case o.kind == kindString && other.kind == kindString:
		return bytes.Equal(o.text, other.text)
	case o.kind == kindNull || other.kind == kindNull:
		return o.kind == other.kind
	}
	return o.toNumber() == other.toNumber()
}

// contains reports whether a list has an equal item, or a string has a substring.
func (o *operand) contains(x *operand) (found bool) {
	switch {
	case o.set != nil:
		return o.set.contains(x)
	case o.kind == kindList:
		asNumber := x // converted once, and not for each item
		if x.kind == kindString {
			asNumber = &operand{number: x.toNumber()}
		}
		eachItem(o.text, func(item operand) {
			found = found || item.kind == kindString && item.equals(x) || item.kind != kindString && item.equals(asNumber)
		})
		return found
	}
	return o.kind == kindString && x.kind == kindString && bytes.Contains(o.text, x.text)
}

// literalSet is a list in a filter. It may have many thousands of items, and is searched for each
// member.
type literalSet struct {
	strings map[string]bool
	numbers map[float64]bool // true for an item that is a number, and false if only a string converts to it
}

func newLiteralSet() *literalSet { return &literalSet{map[string]bool{}, map[float64]bool{}} }

func (s *literalSet) add(item *operand) {
	if item.kind == kindString {
		s.strings[string(item.text)] = true
	}
	number := item.toNumber()
	s.numbers[number] = s.numbers[number] || item.kind == kindNumber
}

// contains follows the rules of operand.equals.
func (s *literalSet) contains(x *operand) bool {
	if x.kind == kindString {
		return s.strings[string(x.text)] || s.numbers[x.toNumber()]
	}
	_, found := s.numbers[x.number]
	return found && x.kind != kindNull
}

// parseNumber returns 0 and false for a text that is no number. One that is too large is infinite.
func parseNumber(text []byte) (float64, bool) {
	if len(text) == 0 || len(text) > numberBytesMax || bytes.IndexByte(text, '_') >= 0 ||
		isLetter(text[0]) && text[0]|0x20 != 'i' && text[0]|0x20 != 'n' { // spares most words the allocation of an error
		return 0, false
	}
	number, err := strconv.ParseFloat(string(text), 64)
	return number, err == nil || errors.Is(err, strconv.ErrRange)
}
