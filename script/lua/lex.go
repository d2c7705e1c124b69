package lua

import (
	"fmt"
	"strings"
)

// SyntaxError is a text that does not compile.
type SyntaxError struct{ Text string }

func (e *SyntaxError) Error() string { return e.Text }

// lexer splits a text into tokens.
type lexer struct {
	*unit
	chunk    string // name of the source in error texts
	text     string
	pos      int // the next byte
	line     int // of the token
	lastLine int // the line of the previous token

	kind   token
	name   string  // of tokenName and tokenString
	number float64 // of tokenNumber
	start  int     // where the token begins in text

	ahead *lexer // the state after the next token, if peek has read that
}

// fail ends the compilation with an error at the token that was read last.
func (l *lexer) fail(text string) { l.failNear(text, l.shown()) }

func (l *lexer) failNear(text, near string) {
	if near != "" {
		text += " near '" + near + "'"
	}
	panic(&SyntaxError{fmt.Sprintf("%s:%d: %s", l.chunk, l.line, text)})
}

// shown returns the token as error texts show it.
func (l *lexer) shown() string {
	switch l.kind {
	case tokenString:
		if quote := l.text[l.start : l.start+1]; quote != "[" {
			return cString(quote + l.name + quote)
		}
		return cString(l.text[l.start:l.pos])
	case tokenName, tokenNumber:
		return cString(l.text[l.start:l.pos])
	}
	return l.kind.String()
}

func (t token) String() string {
	if t >= tokenEnd {
		return tokenTexts[t-tokenEnd]
	}
	if t < ' ' || t == 0x7f {
		return fmt.Sprintf("char(%d)", int(t))
	}
	return string([]byte{byte(t)})
}

// cString returns s up to its first zero byte.
func cString(s string) string {
	s, _, _ = strings.Cut(s, "\x00")
	return s
}

// next reads a token.
func (l *lexer) next() {
	l.lastLine = l.line
	if a := l.ahead; a != nil {
		last := l.lastLine
		*l = *a
		l.lastLine, l.ahead = last, nil
		return
	}
	l.scan()
}

// peek returns the kind of the next token.
func (l *lexer) peek() token {
	a := *l
	a.scan()
	l.ahead = &a
	return a.kind
}

func (l *lexer) peekByte(ahead int) byte {
	if l.pos+ahead < len(l.text) {
		return l.text[l.pos+ahead]
	}
	return 0
}

func (l *lexer) scan() {
	l.meter(stepsOfToken, bytesOfToken)
	for l.pos < len(l.text) {
		l.start = l.pos
		c := l.text[l.pos]
		switch c {
		case '\n', '\r':
			l.newline()
			continue
		case ' ', '\t', '\v', '\f':
			l.pos++
			continue
		case '-':
			if l.peekByte(1) == '-' {
				l.comment()
				continue
			}
		case '[':
			if n := l.bracket(); n >= 0 {
				l.kind, l.name = tokenString, l.long(n, "string")
				return
			} else if n < -1 {
				l.failLexical("invalid long string delimiter")
			}
		case '"', '\'':
			l.quoted(c)
			return
		case '.':
			if d := l.peekByte(1); isDigit(d) {
				l.numeral()
				return
			}
		}
		if isDigit(c) {
			l.numeral()
			return
		}
		if isLetter(c) {
			for l.pos < len(l.text) && (isLetter(l.text[l.pos]) || isDigit(l.text[l.pos])) {
				l.pos++
			}
			l.name = l.text[l.start:l.pos]
			l.kind = word(l.name)
			return
		}
		l.operator(c)
		return
	}
	l.start = l.pos
	l.kind = tokenEnd
}

func isDigit(c byte) bool  { return c-'0' < 10 }
func isLetter(c byte) bool { return c|0x20-'a' < 26 || c == '_' }

// newline skips a line ending, which may have two bytes.
func (l *lexer) newline() {
	c := l.text[l.pos]
	l.pos++
	if d := l.peekByte(0); l.pos < len(l.text) && d != c && (d == '\n' || d == '\r') {
		l.pos++
	}
	l.line++
}

func (l *lexer) operator(c byte) {
	l.pos++
	l.kind = token(c)
	second := func(want byte, t token) {
		if l.pos < len(l.text) && l.text[l.pos] == want {
			l.pos++
			l.kind = t
		}
	}
	switch c {
	case '=':
		second('=', tokenEq)
	case '<':
		second('=', tokenLe)
	case '>':
		second('=', tokenGe)
	case '~':
		second('=', tokenNe)
	case '.':
		second('.', tokenConcat)
		if l.kind == tokenConcat {
			second('.', tokenDots)
		}
	}
}

func (l *lexer) comment() {
	l.pos += 2
	if l.peekByte(0) == '[' {
		if n := l.bracket(); n >= 0 {
			l.long(n, "comment")
			return
		}
	}
	for l.pos < len(l.text) && l.text[l.pos] != '\n' && l.text[l.pos] != '\r' {
		l.pos++
	}
}
