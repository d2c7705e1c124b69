package lua

import "strings"

// lexical fails with the text of the token up to here.
func (l *lexer) lexical(text string) { l.failNear(text, cString(l.text[l.start:l.at])) }

// bracket returns how many = the long bracket at l.at has. It returns -1 for a plain [, and less if there is neither.
func (l *lexer) bracket() int {
	n := 0
	for l.peekByte(1+n) == '=' {
		n++
	}
	if l.peekByte(1+n) == '[' {
		return n
	}
	if n > 0 {
		l.at += 1 + n
	}
	return -1 - n
}

// long reads a string or comment in long brackets.
func (l *lexer) long(level int, what string) string {
	l.at += level + 2
	if c := l.peekByte(0); c == '\n' || c == '\r' {
		l.newline()
	}
	end := "]" + strings.Repeat("=", level) + "]"
	var b []byte // the text before from, if it has line ends other than \n
	from := l.at
	for l.at < len(l.text) {
		switch c := l.text[l.at]; c {
		case ']':
			if strings.HasPrefix(l.text[l.at:], end) {
				s := l.text[from:l.at]
				l.at += len(end)
				if b != nil {
					return string(append(b, s...))
				}
				return s
			}
			l.at++
		case '\n', '\r':
			at := l.at
			l.newline()
			if c != '\n' || l.at != at+1 {
				b = append(append(b, l.text[from:at]...), '\n')
				from = l.at
			}
		default:
			l.at++
		}
	}
	l.failNear("unfinished long "+what, tokenEnd.String())
	return ""
}

// quoted reads a string in quotes.
func (l *lexer) quoted(quote byte) {
	l.at++
	var b []byte
	from := l.at
	for {
		if l.at >= len(l.text) {
			l.failNear("unfinished string", tokenEnd.String())
		}
		switch c := l.text[l.at]; c {
		case quote:
			l.kind, l.name = tokenString, l.text[from:l.at]
			if b != nil {
				l.name = string(append(b, l.name...))
			}
			l.at++
			return
		case '\n', '\r':
			l.failNear("unfinished string", cString(string(quote)+string(b)+l.text[from:l.at]))
		case '\\':
			b = append(b, l.text[from:l.at]...)
			l.at++
			b = l.escape(b)
			from = l.at
		default:
			l.at++
		}
	}
}

// escape reads what stands behind a backslash.
func (l *lexer) escape(b []byte) []byte {
	if l.at >= len(l.text) {
		return b // quoted finds that the string is unfinished
	}
	c := l.text[l.at]
	if c == '\n' || c == '\r' {
		l.newline()
		return append(b, '\n')
	}
	if !isDigit(c) {
		l.at++
		if i := strings.IndexByte("abfnrtv", c); i >= 0 {
			c = "\a\b\f\n\r\t\v"[i]
		}
		return append(b, c)
	}
	n := 0
	for i := 0; i < 3 && isDigit(l.peekByte(0)); i++ {
		n = n*10 + int(l.text[l.at]-'0')
		l.at++
	}
	if n > 255 {
		l.failNear("escape sequence too large", cString(l.text[l.start:l.start+1]+string(b)))
	}
	return append(b, byte(n))
}

// numeral reads a number. It first takes all characters that may belong to it, and then finds the value.
func (l *lexer) numeral() {
	for isDigit(l.peekByte(0)) || l.peekByte(0) == '.' {
		l.at++
	}
	if l.peekByte(0)|0x20 == 'e' {
		l.at++
		if c := l.peekByte(0); c == '+' || c == '-' {
			l.at++
		}
	}
	for isDigit(l.peekByte(0)) || isLetter(l.peekByte(0)) {
		l.at++
	}
	f, ok := ParseNumber(l.text[l.start:l.at])
	l.meter(ScanSteps(l.text[l.start:l.at], f), 0)
	if !ok {
		l.lexical("malformed number")
	}
	l.kind, l.number = tokenNumber, f
}
