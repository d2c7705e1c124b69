package vectorset

import (
	"errors"
	"fmt"
	"strings"
)

// This file compiles the expression of FILTER to a program in postfix order:
//
//	.year >= 1980 and .genre in ["drama", "comedy"]   →   .year 1980 >= .genre [...] in and
//
// An operand is a number, a string in single or double quotes, null, a list of numbers and strings,
// or a selector, which names a top-level member of the attributes.

// Limits of a filter.
const (
	FilterBytesMax = 1 << 20 // enough for a list of 100,000 IDs
	FilterDepthMax = 1000    // nested parentheses, negations and powers; it bounds the parser's recursion
)

// Errors of a filter that exceeds a limit.
var (
	ErrFilterTooLong = errors.New("vectorset: the filter is too long")
	ErrFilterTooDeep = errors.New("vectorset: the filter is nested too deeply")
)

// SyntaxError means that a filter is not a valid expression.
type SyntaxError struct {
	Offset int // where an invalid token ends. It is 0 for a wrong order of tokens and at the end of the text, as in Redis
}

func (e *SyntaxError) Error() string {
	return fmt.Sprintf("vectorset: syntax error in the filter at offset %d", e.Offset)
}

// opcode is the kind of a token, and of the instruction that it becomes.
type opcode uint8

const (
	opEnd opcode = iota
	opOpen
	opClose
	opLiteral
	opSelector
	opNot
	opPower
	opMultiply
	opDivide
	opModulo
	opAdd
	opSubtract
	opGreater
	opGreaterEqual
	opLess
	opLessEqual
	opEqual
	opNotEqual
	opIn
	opAnd
	opOr
)

// operators lists a spelling before any other that is a prefix of it.
var operators = [...]struct {
	text string
	code opcode
}{
	{"(", opOpen}, {")", opClose}, {"**", opPower}, {"*", opMultiply}, {"/", opDivide}, {"%", opModulo}, {"+", opAdd}, {"-", opSubtract},
	{">=", opGreaterEqual}, {">", opGreater}, {"<=", opLessEqual}, {"<", opLess}, {"==", opEqual}, {"!=", opNotEqual}, {"!", opNot},
	{"not", opNot}, {"in", opIn}, {"and", opAnd}, {"&&", opAnd}, {"or", opOr}, {"||", opOr},
}

// precedence returns how tightly a binary operator binds, or 0 for any other token. Negation binds
// more tightly than all of them.
func (o opcode) precedence() int {
	switch o {
	case opOr:
		return 1
	case opAnd:
		return 2
	case opGreater, opGreaterEqual, opLess, opLessEqual, opEqual, opNotEqual, opIn:
		return 3
	case opAdd, opSubtract:
		return 4
	case opMultiply, opDivide, opModulo:
		return 5
	case opPower:
		return 6
	}
	return 0
}

type instruction struct {
	code    opcode
	operand *operand // a literal, or the name of a selector
}

// ParseFilter compiles an expression. The error is a *SyntaxError, ErrFilterTooLong or
// ErrFilterTooDeep. The result aliases text.
func ParseFilter(text []byte) (*Filter, error) {
	if len(text) > FilterBytesMax {
		return nil, ErrFilterTooLong
	}
	l := lexer{text: text}
	tokens, ok := l.tokens()
	if !ok && l.offset < len(text) {
		return nil, &SyntaxError{l.offset}
	} else if !ok {
		return nil, &SyntaxError{}
	}
	p := parser{unread: tokens}
	if err := p.expression(1, 0); err != nil {
		return nil, err
	}
	if p.unread[0].code != opEnd {
		return nil, &SyntaxError{}
	}
	return newFilter(p.program), nil
}

// parser reorders tokens by precedence climbing.
type parser struct {
	unread  []instruction // ends with opEnd
	program []instruction
}

func (p *parser) take() instruction {
	t := p.unread[0]
	if t.code != opEnd {
		p.unread = p.unread[1:]
	}
	return t
}

// expression reads operands that are joined by operators of at least that precedence.
func (p *parser) expression(precedenceMin, depth int) error {
	err := p.term(depth)
	for err == nil && p.unread[0].code.precedence() >= precedenceMin {
		t := p.take()
		if t.code == opPower { // it groups from the right
			err = p.expression(t.code.precedence(), depth+1)
		} else {
			err = p.expression(t.code.precedence()+1, depth)
		}
		p.program = append(p.program, t)
	}
	return err
}

func (p *parser) term(depth int) (err error) {
	if depth > FilterDepthMax {
		return ErrFilterTooDeep
	}
	switch t := p.take(); t.code {
	case opLiteral, opSelector:
		p.program = append(p.program, t)
	case opNot:
		err = p.term(depth + 1)
		p.program = append(p.program, t)
	case opOpen:
		if err = p.expression(1, depth+1); err == nil && p.take().code != opClose {
			err = &SyntaxError{}
		}
	default:
		err = &SyntaxError{}
	}
	return err
}

// lexer splits a filter into tokens. After an error, offset is where it stopped.
type lexer struct {
	text   []byte
	offset int
}

// peek returns the byte n places ahead, or 0 past the end.
func (l *lexer) peek(n int) byte {
	if l.offset+n < len(l.text) {
		return l.text[l.offset+n]
	}
	return 0
}

// span skips the bytes that match, and returns them.
func (l *lexer) span(matches func(byte) bool) []byte {
	from := l.offset
	for l.offset < len(l.text) && matches(l.text[l.offset]) {
		l.offset++
	}
	return l.text[from:l.offset]
}

func (l *lexer) tokens() (list []instruction, ok bool) {
	afterOperand := false // a minus is then a subtraction, and not a sign
	for l.span(isSpace); l.offset < len(l.text); l.span(isSpace) {
		t := instruction{code: opLiteral}
		switch c := l.peek(0); {
		case isDigit(c), c == '"', c == '\'', c == '-' && !afterOperand && isDigit(l.peek(1)):
			t.operand, ok = l.scalar()
		case c == '[':
			t.operand, ok = l.list()
		case c == '.' && isNameByte(l.peek(1)):
			l.offset++
			t, ok = instruction{opSelector, &operand{text: l.span(isNameByte)}}, true
		default:
			t, ok = l.word()
		}
		if !ok {
			return nil, false
		}
		list, afterOperand = append(list, t), t.operand != nil || t.code == opClose
	}
	return append(list, instruction{code: opEnd}), true
}

// word reads an operator or null.
func (l *lexer) word() (instruction, bool) {
	if l.skip("null") {
		return instruction{opLiteral, &operand{kind: kindNull}}, true
	}
	for _, o := range operators {
		if l.skip(o.text) {
			return instruction{code: o.code}, true
		}
	}
	l.span(func(c byte) bool { return isLetter(c) || strings.IndexByte("+-*%/!()<>=|&", c) >= 0 })
	return instruction{}, false
}

// skip skips a word if it comes next.
func (l *lexer) skip(word string) bool {
	end := l.offset + len(word)
	if end > len(l.text) || string(l.text[l.offset:end]) != word {
		return false
	}
	l.offset = end
	return true
}

// scalar reads a number or a string.
func (l *lexer) scalar() (*operand, bool) {
	from := l.offset
	switch c := l.peek(0); {
	case c == '"', c == '\'':
		n := quotedLen(l.text[from:])
		if n == 0 {
			l.offset = len(l.text)
			return nil, false
		}
		l.offset += n
		return &operand{kind: kindString, text: unescape(l.text[from+1 : l.offset-1])}, true
	case c == '-', isDigit(c):
		l.offset++
		l.span(func(c byte) bool { return isDigit(c) || c == '.' || c == 'e' || c == 'E' })
		number, ok := parseNumber(l.text[from:l.offset])
		return &operand{number: number}, ok
	}
	return nil, false
}

func (l *lexer) list() (*operand, bool) {
	set := newLiteralSet()
	l.offset++
	for l.span(isSpace); !l.skip("]"); l.span(isSpace) {
		item, ok := l.scalar()
		if !ok {
			return nil, false
		}
		set.add(item)
		if l.span(isSpace); !l.skip(",") && l.peek(0) != ']' {
			return nil, false
		}
	}
	return &operand{kind: kindList, set: set}, true
}

func isSpace(c byte) bool    { return c == ' ' || '\t' <= c && c <= '\r' }
func isDigit(c byte) bool    { return '0' <= c && c <= '9' }
func isLetter(c byte) bool   { return 'a' <= c|0x20 && c|0x20 <= 'z' }
func isNameByte(c byte) bool { return isLetter(c) || isDigit(c) || c == '_' || c == '-' }
