package lua

import "strings"

// failLexical fails with the text of the token up to here.
func (l *lexer) failLexical(text string) { l.failNear(text, cString(l.sourceText[l.tokenStart:l.pos])) }

// bracket returns the number of = in the long bracket at l.pos. It returns -1 for a plain [, and
// less if it is neither.
func (l *lexer) bracket() int {
	n := 0
	for l.peekByte(1+n) == '=' {
		n++
	}
	if l.peekByte(1+n) == '[' {
		return n
	}
	if n > 0 {
		l.pos += 1 + n
	}
	return -1 - n
}

// long reads a string or comment in long brackets.
func (l *lexer) long(level int, what string) string {
	l.pos += level + 2
	if c := l.peekByte(0); c == '\n' || c == '\r' {
		l.newline()
	}
	end := "]" + strings.Repeat("=", level) + "]"
	var b []byte // the text before from, if it has line ends other than \n
	from := l.pos
	for l.pos < len(l.sourceText) {
		switch c := l.sourceText[l.pos]; c {
		case ']':
			if strings.HasPrefix(l.sourceText[l.pos:], end) {
				s := l.sourceText[from:l.pos]
				l.pos += len(end)
				if b != nil {
					return string(append(b, s...))
				}
				return s
			}
			l.pos++
		case '\n', '\r':
			at := l.pos
			l.newline()
			if c != '\n' || l.pos != at+1 {
				b = append(append(b, l.sourceText[from:at]...), '\n')
				from = l.pos
			}
		default:
			l.pos++
		}
	}
	l.failNear("unfinished long "+what, tokenEnd.String())
	return ""
}

// quoted reads a string in quotes.
func (l *lexer) quoted(quote byte) {
	l.pos++
	var b []byte
	from := l.pos
	for {
		if l.pos >= len(l.sourceText) {
			l.failNear("unfinished string", tokenEnd.String())
		}
		switch c := l.sourceText[l.pos]; c {
		case quote:
			l.tokenKind, l.tokenText = tokenString, l.sourceText[from:l.pos]
			if b != nil {
				l.tokenText = string(append(b, l.tokenText...))
			}
			l.pos++
			return
		case '\n', '\r':
			l.failNear("unfinished string", cString(string(quote)+string(b)+l.sourceText[from:l.pos]))
		case '\\':
			b = append(b, l.sourceText[from:l.pos]...)
			l.pos++
			b = l.escape(b)
			from = l.pos
		default:
			l.pos++
		}
	}
}

// escape reads what follows a backslash.
func (l *lexer) escape(b []byte) []byte {
	if l.pos >= len(l.sourceText) {
		return b // quoted finds that the string is unfinished
	}
	c := l.sourceText[l.pos]
	if c == '\n' || c == '\r' {
		l.newline()
		return append(b, '\n')
	}
	if !isDigit(c) {
		l.pos++
		if i := strings.IndexByte("abfnrtv", c); i >= 0 {
			c = "\a\b\f\n\r\t\v"[i]
		}
		return append(b, c)
	}
	n := 0
	for i := 0; i < 3 && isDigit(l.peekByte(0)); i++ {
		n = n*10 + int(l.sourceText[l.pos]-'0')
		l.pos++
	}
	if n > 255 {
		l.failNear("escape sequence too large", cString(l.sourceText[l.tokenStart:l.tokenStart+1]+string(b)))
	}
	return append(b, byte(n))
}

// numeral reads a number. It first takes all characters that may belong to it, and then finds the
// value.
func (l *lexer) numeral() {
	for isDigit(l.peekByte(0)) || l.peekByte(0) == '.' {
		l.pos++
	}
	if l.peekByte(0)|0x20 == 'e' {
		l.pos++
		if c := l.peekByte(0); c == '+' || c == '-' {
			l.pos++
		}
	}
	for isDigit(l.peekByte(0)) || isLetter(l.peekByte(0)) {
		l.pos++
	}
	f, ok := ParseNumber(l.sourceText[l.tokenStart:l.pos])
	l.meter(ScanSteps(l.sourceText[l.tokenStart:l.pos], f), 0)
	if !ok {
		l.failLexical("malformed number")
	}
	l.tokenKind, l.tokenNumber = tokenNumber, f
}
