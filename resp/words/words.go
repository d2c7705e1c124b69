// Package words splits lines into words as Redis does, and quotes words. Inline commands,
// redis.conf and redis-cli share these rules.
package words

// Append splits a line and appends its words:
//
//	set a 1            three words
//	set "a b" 'c\'d'   quotes keep spaces; in single quotes only \' is an escape
//	set "\x41\n"       in double quotes \xHH, \n, \r, \t, \b and \a are bytes, any other escaped byte is itself
//	set a"b c"         a quote may open inside a word, but must be closed at its end
//
// It returns false if a quote is not closed, or not followed by a space. A word is never longer
// than its source, so the words overwrite the line in place.
func Append(words [][]byte, line []byte) ([][]byte, bool) {
	for i := 0; ; {
		for i < len(line) && isBlank(line[i]) {
			i++
		}
		if i == len(line) {
			return words, true
		}
		word, next, ok := Next(line, i)
		if !ok {
			return words, false
		}
		words = append(words, word)
		i = next
	}
}

// Next unquotes the word at start in place, and returns it with the position after it. It returns
// false in the same cases as Append.
func Next(line []byte, start int) (word []byte, next int, ok bool) {
	to := start
	for i := start; i < len(line); {
		switch c := line[i]; c {
		case '"', '\'':
			unquote := doubleQuoted
			if c == '\'' {
				unquote = singleQuoted
			}
			to, i, ok = unquote(line, to, i+1)
			if !ok || i < len(line) && !isBlank(line[i]) {
				return nil, 0, false
			}
			return line[start:to:to], i, true
		case ' ', '\n', '\r', '\t': // fewer than isBlank: Redis keeps VT and FF inside a word
			return line[start:to:to], i, true
		default:
			line[to] = c
			to++
			i++
		}
	}
	return line[start:to:to], len(line), true
}

// doubleQuoted moves the text between i and the closing quote to offset to, and returns both ends.
func doubleQuoted(line []byte, to, i int) (newTo, next int, ok bool) {
	for i < len(line) {
		c := line[i]
		i++
		switch {
		case c == '"':
			return to, i, true
		case c == '\\' && i+2 < len(line) && line[i] == 'x' && isHex(line[i+1]) && isHex(line[i+2]):
			c = hexDigit(line[i+1])<<4 | hexDigit(line[i+2])
			i += 3
		case c == '\\' && i < len(line):
			c = unescape(line[i])
			i++
		}
		line[to] = c
		to++
	}
	return 0, 0, false
}

// singleQuoted is doubleQuoted for single quotes.
func singleQuoted(line []byte, to, i int) (newTo, next int, ok bool) {
	for i < len(line) {
		c := line[i]
		i++
		switch {
		case c == '\'':
			return to, i, true
		case c == '\\' && i < len(line) && line[i] == '\'':
			c = '\''
			i++
		}
		line[to] = c
		to++
	}
	return 0, 0, false
}

func unescape(c byte) byte {
	switch c {
	case 'n':
		return '\n'
	case 'r':
		return '\r'
	case 't':
		return '\t'
	case 'b':
		return '\b'
	case 'a':
		return '\a'
	}
	return c
}

func isBlank(c byte) bool { return c == ' ' || '\t' <= c && c <= '\r' }

func isHex(c byte) bool {
	return '0' <= c && c <= '9' || 'a' <= c && c <= 'f' || 'A' <= c && c <= 'F'
}

func hexDigit(c byte) byte {
	switch {
	case c <= '9':
		return c - '0'
	case c <= 'F':
		return c - 'A' + 10
	}
	return c - 'a' + 10
}

// Quote writes s so that Append reads it back as one word.
func Quote(s string) string {
	const digits = "0123456789abcdef"
	b := []byte{'"'}
	for i := 0; i < len(s); i++ {
		switch c := s[i]; c {
		case '\\', '"':
			b = append(b, '\\', c)
		case '\n':
			b = append(b, '\\', 'n')
		case '\r':
			b = append(b, '\\', 'r')
		case '\t':
			b = append(b, '\\', 't')
		case '\a':
			b = append(b, '\\', 'a')
		case '\b':
			b = append(b, '\\', 'b')
		default:
			if ' ' <= c && c <= '~' {
				b = append(b, c)
			} else {
				b = append(b, '\\', 'x', digits[c>>4], digits[c&15])
			}
		}
	}
	return string(append(b, '"'))
}
