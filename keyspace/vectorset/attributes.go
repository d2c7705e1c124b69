package vectorset

import (
	"bytes"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// This file finds a member of a JSON object. Attributes are stored as the client sent them, and may
// be any bytes, as in Redis. So they are read only as far as needed, and an error means that the
// selector finds nothing.

// listDepthMax is how deeply lists in attributes may be nested if a selector names them.
const listDepthMax = 8

// selectAttribute returns the first top-level member with that name. It returns false if there is
// none, or if it is or contains an object.
func selectAttribute(attributes, name []byte) (operand, bool) {
	rest, ok := cutByte(attributes, '{')
	for ok {
		rest = trimSpace(rest)
		n := valueLen(rest)
		if n == 0 || rest[0] != '"' {
			break
		}
		found := bytes.Equal(rest[1:n-1], name)
		if rest, ok = cutByte(rest[n:], ':'); !ok {
			break
		}
		rest = trimSpace(rest)
		if n = valueLen(rest); n == 0 {
			break
		}
		if found {
			return decodeValue(rest[:n], 0)
		}
		rest, ok = cutByte(rest[n:], ',')
	}
	return operand{}, false
}

// decodeValue converts the text of a value, which is not empty.
func decodeValue(text []byte, depth int) (operand, bool) {
	switch {
	case text[0] == '"':
		return operand{kind: kindString, text: unescape(text[1 : len(text)-1])}, true
	case text[0] == '[':
		return operand{kind: kindList, text: text}, depth < listDepthMax && readList(text, depth+1, func(operand) {})
	case string(text) == "true", string(text) == "false":
		return operand{number: numberOf(text[0] == 't')}, true
	case string(text) == "null":
		return operand{kind: kindNull}, true
	}
	number, ok := parseNumber(text)
	return operand{number: number}, ok && !isLetter(text[0])
}

// eachItem calls fn with the items of a list that decodeValue has accepted.
func eachItem(list []byte, fn func(operand)) { readList(list, 1, fn) }

// readList calls fn with the items of a list, and reports whether all are valid.
func readList(list []byte, depth int, fn func(operand)) bool {
	rest := trimSpace(list[1 : len(list)-1])
	for more := len(rest) > 0; more; {
		rest = trimSpace(rest)
		n := valueLen(rest)
		if n == 0 {
			return false
		}
		item, ok := decodeValue(rest[:n], depth)
		if !ok {
			return false
		}
		fn(item)
		rest, more = cutByte(rest[n:], ',')
	}
	return len(rest) == 0
}

// valueLen returns the length of the value at the start of text, or 0 if there is none.
func valueLen(text []byte) int {
	depth := 0
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			n := quotedLen(text[i:])
			if n == 0 || depth == 0 && i > 0 {
				return 0
			}
			if i += n - 1; depth == 0 {
				return n
			}
		case c == '[' || c == '{':
			depth++
		case depth == 0 && (c == ',' || c == ']' || c == '}' || isSpace(c)):
			return i
		case c == ']' || c == '}':
			depth--
			if depth == 0 {
				return i + 1
			}
		}
	}
	if depth > 0 {
		return 0
	}
	return len(text)
}

// quotedLen returns the length of the string that begins with the quote text[0], including both
// quotes, or 0 if it does not end.
func quotedLen(text []byte) int {
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case text[0]:
			return i + 1
		}
	}
	return 0
}

// unescape replaces the escape sequences of JSON. Before any other character, a backslash is
// dropped. The result may alias text.
func unescape(text []byte) []byte {
	if bytes.IndexByte(text, '\\') < 0 {
		return text
	}
	plain := make([]byte, 0, len(text))
	for len(text) > 0 {
		if r, ok := unicodeEscape(text); ok {
			text = text[unicodeEscapeLen:]
			if low, _ := unicodeEscape(text); utf16.DecodeRune(r, low) != utf8.RuneError {
				r, text = utf16.DecodeRune(r, low), text[unicodeEscapeLen:]
			}
			plain = utf8.AppendRune(plain, r)
			continue
		}
		c := text[0]
		if text = text[1:]; c == '\\' && len(text) > 0 {
			c, text = text[0], text[1:]
			if i := strings.IndexByte("bfnrt", c); i >= 0 {
				c = "\b\f\n\r\t"[i]
			}
		}
		plain = append(plain, c)
	}
	return plain
}

const unicodeEscapeLen = len(`\u0000`)

func unicodeEscape(text []byte) (rune, bool) {
	if len(text) < unicodeEscapeLen || text[0] != '\\' || text[1] != 'u' {
		return 0, false
	}
	n, err := strconv.ParseUint(string(text[2:unicodeEscapeLen]), 16, 16)
	return rune(n), err == nil
}

func trimSpace(text []byte) []byte {
	for len(text) > 0 && isSpace(text[0]) {
		text = text[1:]
	}
	return text
}

// cutByte skips white space, and then c if it comes next.
func cutByte(text []byte, c byte) (rest []byte, found bool) {
	if text = trimSpace(text); len(text) > 0 && text[0] == c {
		return text[1:], true
	}
	return text, false
}
