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
	*compilationUnit
	chunkName     string // name of the source in error texts
	sourceText    string
	pos           int // the next byte
	line          int // of the token
	prevTokenLine int // the line of the previous token

	tokenKind   token
	tokenText   string  // of tokenName and tokenString
	tokenNumber float64 // of tokenNumber
	tokenStart  int     // where the token begins in sourceText

	lookahead *lexer // the state after the next token, if peek has read that
}

// fail ends the compilation with an error at the token that was read last.
func (l *lexer) fail(text string) { l.failNear(text, l.shown()) }

func (l *lexer) failNear(text, near string) {
	if near != "" {
		text += " near '" + near + "'"
	}
	panic(&SyntaxError{fmt.Sprintf("%s:%d: %s", l.chunkName, l.line, text)})
}

// shown returns the token as error texts show it.
func (l *lexer) shown() string {
	switch l.tokenKind {
	case tokenString:
		if quote := l.sourceText[l.tokenStart : l.tokenStart+1]; quote != "[" {
			return cString(quote + l.tokenText + quote)
		}
		return cString(l.sourceText[l.tokenStart:l.pos])
	case tokenName, tokenNumber:
		return cString(l.sourceText[l.tokenStart:l.pos])
	}
	return l.tokenKind.String()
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
	l.prevTokenLine = l.line
	if a := l.lookahead; a != nil {
		last := l.prevTokenLine
		*l = *a
		l.prevTokenLine, l.lookahead = last, nil
		return
	}
	l.scan()
}

// peek returns the kind of the next token.
func (l *lexer) peek() token {
	a := *l
	a.scan()
	l.lookahead = &a
	return a.tokenKind
}

func (l *lexer) peekByte(ahead int) byte {
	if l.pos+ahead < len(l.sourceText) {
		return l.sourceText[l.pos+ahead]
	}
	return 0
}

func (l *lexer) scan() {
	l.meter(stepsOfToken, bytesOfToken)
	for l.pos < len(l.sourceText) {
		l.tokenStart = l.pos
		c := l.sourceText[l.pos]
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
				l.tokenKind, l.tokenText = tokenString, l.long(n, "string")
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
			for l.pos < len(l.sourceText) && (isLetter(l.sourceText[l.pos]) || isDigit(l.sourceText[l.pos])) {
				l.pos++
			}
			l.tokenText = l.sourceText[l.tokenStart:l.pos]
			l.tokenKind = word(l.tokenText)
			return
		}
		l.operator(c)
		return
	}
	l.tokenStart = l.pos
	l.tokenKind = tokenEnd
}

func isDigit(c byte) bool  { return c-'0' < 10 }
func isLetter(c byte) bool { return c|0x20-'a' < 26 || c == '_' }

// newline skips a line ending, which may have two bytes.
func (l *lexer) newline() {
	c := l.sourceText[l.pos]
	l.pos++
	if d := l.peekByte(0); l.pos < len(l.sourceText) && d != c && (d == '\n' || d == '\r') {
		l.pos++
	}
	l.line++
}

func (l *lexer) operator(c byte) {
	l.pos++
	l.tokenKind = token(c)
	second := func(want byte, t token) {
		if l.pos < len(l.sourceText) && l.sourceText[l.pos] == want {
			l.pos++
			l.tokenKind = t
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
		if l.tokenKind == tokenConcat {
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
	for l.pos < len(l.sourceText) && l.sourceText[l.pos] != '\n' && l.sourceText[l.pos] != '\r' {
		l.pos++
	}
}
