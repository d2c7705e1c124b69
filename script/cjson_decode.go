package script

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/redoubt-db/redoubt/script/lua"
)

func (s *jsonSettings) decode(c *lua.Call) {
	if c.Len() != 1 {
		c.ArgError(1, "expected 1 argument")
	}
	text := c.Text(1)
	if len(text) >= 2 && (text[0] == 0 || text[1] == 0) {
		c.Errorf("JSON parser does not support UTF-16 or UTF-32")
	}
	c.Charge(len(text) / bytesPerStep)
	c.ChargeStrict(len(text) / 2)
	c.PinAll()
	r := jsonReader{Call: c, text: text, settings: s, luaStackSlots: 1}
	r.next()
	v := r.value(0)
	if r.next(); r.tokenKind != tokenEnd {
		r.fail("the end")
	}
	c.Return(v)
}

type jsonTokenKind uint8

// Tokens of one character have that character as their kind.
const (
	tokenEnd jsonTokenKind = iota
	tokenValue
	tokenNumber
	tokenString
	tokenError // jsonReader.tokenDescription is the reason
)

// tokenNames has the names of tokens for error texts.
var tokenNames = map[jsonTokenKind]string{
	tokenEnd: "T_END", tokenNumber: "T_NUMBER", tokenString: "T_STRING",
	'{': "T_OBJ_BEGIN", '}': "T_OBJ_END", '[': "T_ARR_BEGIN", ']': "T_ARR_END", ',': "T_COMMA", ':': "T_COLON",
}

type jsonReader struct {
	*lua.Call
	text          string
	pos           int
	settings      *jsonSettings
	luaStackSlots int // number of values that Redis has on Lua's stack: the text, and for each level a table and the key of an object

	tokenKind        jsonTokenKind // of the current token
	tokenStart       int           // where the token begins
	tokenValue       lua.Value
	tokenDescription string // for error messages: the name of a keyword token, or the reason for tokenError
}

func (r *jsonReader) fail(expected string) {
	found := r.tokenDescription
	if name := tokenNames[r.tokenKind]; name != "" {
		found = name
	}
	r.Errorf("Expected %s but found %s at character %d", expected, found, r.tokenStart+1)
}

func (r *jsonReader) setError(reason string, at int) {
	r.tokenKind = tokenError
	r.tokenDescription = reason
	r.tokenStart = at
}

// next reads a token. The text ends at a zero byte.
func (r *jsonReader) next() {
	for r.pos < len(r.text) && strings.IndexByte(" \t\n\r", r.text[r.pos]) >= 0 {
		r.pos++
	}
	r.tokenStart = r.pos
	if r.pos == len(r.text) || r.text[r.pos] == 0 {
		r.tokenKind = tokenEnd
		return
	}
	switch c := r.text[r.pos]; {
	case strings.IndexByte("{}[],:", c) >= 0:
		r.tokenKind = jsonTokenKind(c)
		r.pos++
	case c == '"':
		r.pos++
		r.string()
	case c == '-' || c-'0' < 10:
		if !r.settings.decodeInvalidNumbers && r.invalidNumber() {
			r.setError("invalid number", r.tokenStart)
			return
		}
		r.number()
	case r.word("true", "T_BOOLEAN", lua.True) || r.word("false", "T_BOOLEAN", lua.False) || r.word("null", "T_NULL", jsonNull):
	case r.settings.decodeInvalidNumbers && r.invalidNumber():
		r.number()
	default:
		r.setError("invalid token", r.tokenStart)
	}
}

func (r *jsonReader) word(word, name string, v lua.Value) bool {
	if !strings.HasPrefix(r.text[r.pos:], word) {
		return false
	}
	r.pos += len(word)
	r.tokenKind = tokenValue
	r.tokenDescription = name
	r.tokenValue = v
	return true
}

func (r *jsonReader) number() {
	f, n := lua.ScanNumber(r.text[r.pos:])
	if n == 0 {
		r.setError("invalid number", r.tokenStart)
		return
	}
	r.Charge(n / 2)
	r.ChargeStrict(lua.ScanSteps(r.text[r.pos:r.pos+n], f))
	r.pos += n
	r.tokenKind, r.tokenValue = tokenNumber, lua.Number(f)
}

// invalidNumber reports whether the next number is valid in C and not in JSON.
func (r *jsonReader) invalidNumber() bool {
	s := r.text[r.pos:]
	if s[0] == '+' {
		return true
	}
	s = strings.TrimPrefix(s, "-")
	switch {
	case s == "":
		return false
	case s[0] == '0':
		return len(s) > 1 && (s[1]|0x20 == 'x' || s[1]-'0' < 10)
	case s[0]-'0' < 10:
		return false
	}
	return len(s) >= 3 && (strings.EqualFold(s[:3], "inf") || strings.EqualFold(s[:3], "nan"))
}

// string reads a string whose opening quote was read already.
func (r *jsonReader) string() {
	begin := r.pos
	var built []byte // nil until the string has an escape
	for {
		if r.pos == len(r.text) || r.text[r.pos] == 0 {
			r.setError("unexpected end of string", r.pos)
			return
		}
		c := r.text[r.pos]
		switch c {
		case '"':
			s := r.text[begin:r.pos]
			r.pos++
			r.tokenKind = tokenString
			if built == nil {
				r.tokenValue = r.NewSubstring(s)
			} else {
				r.tokenValue = r.NewBytes(append(built, s...))
			}
			return
		case '\\':
			built = append(built, r.text[begin:r.pos]...)
			var reason string
			if built, reason = r.escape(built); reason != "" {
				r.setError(reason, r.pos)
				return
			}
			begin = r.pos
		default:
			r.pos++
		}
	}
}

// escape reads an escape sequence. It advances only if the sequence is valid.
func (r *jsonReader) escape(built []byte) (text []byte, reason string) {
	if r.pos+1 == len(r.text) {
		return built, "invalid escape code"
	}
	switch c := r.text[r.pos+1]; c {
	case '"', '\\', '/':
		built = append(built, c)
	case 'b':
		built = append(built, '\b')
	case 'f':
		built = append(built, '\f')
	case 'n':
		built = append(built, '\n')
	case 'r':
		built = append(built, '\r')
	case 't':
		built = append(built, '\t')
	case 'u':
		return r.unicode(built)
	default:
		return built, "invalid escape code"
	}
	r.pos += 2
	return built, ""
}

// unicode reads \u with four digits, or two such sequences that stand for one character.
func (r *jsonReader) unicode(built []byte) (text []byte, reason string) {
	const invalid = "invalid unicode escape code"
	code, ok := hexadecimal(r.text[r.pos+2:])
	length := 6
	if ok && code&0xf800 == 0xd800 {
		rest := r.text[r.pos+length:]
		if code&0x400 != 0 || !strings.HasPrefix(rest, `\u`) {
			return built, invalid
		}
		low, lowOK := hexadecimal(rest[2:])
		if !lowOK || low&0xfc00 != 0xdc00 {
			return built, invalid
		}
		code = 0x10000 + code&0x3ff<<10 + low&0x3ff
		length *= 2
	}
	if !ok {
		return built, invalid
	}
	r.pos += length
	return utf8.AppendRune(built, rune(code)), ""
}

func hexadecimal(s string) (int, bool) {
	if len(s) < 4 {
		return 0, false
	}
	n, err := strconv.ParseUint(s[:4], 16, 16)
	return int(n), err == nil
}

// value reads and returns the value that begins with the current token.
func (r *jsonReader) value(depth int) lua.Value {
	r.Charge(stepsPerElement)
	switch r.tokenKind {
	case tokenValue, tokenNumber, tokenString:
		return r.tokenValue
	case '{':
		r.enterNested(depth+1, 2)
		v := r.object(depth + 1)
		r.luaStackSlots -= 2
		return v
	case '[':
		r.enterNested(depth+1, 1)
		v := r.array(depth + 1)
		r.luaStackSlots--
		return v
	}
	r.fail("value")
	return lua.Nil
}

// enterNested begins a nested level, which uses the given number of values on Redis' stack.
func (r *jsonReader) enterNested(depth, values int) {
	if depth > r.settings.decodeDepthMax || r.luaStackSlots+values+1 > luaStackMax {
		r.Errorf("Found too many nested data structures (%d) at character %d", depth, r.pos)
	}
	r.luaStackSlots += values
}

func (r *jsonReader) array(depth int) lua.Value {
	t := r.NewTable(0, 0)
	if r.next(); r.tokenKind == ']' {
		return t.Value()
	}
	for i := 1; ; i++ {
		t.SetInt(i, r.value(depth))
		if r.next(); r.tokenKind == ']' {
			return t.Value()
		}
		if r.tokenKind != ',' {
			r.fail("comma or array end")
		}
		r.next()
	}
}

func (r *jsonReader) object(depth int) lua.Value {
	t := r.NewTable(0, 0)
	if r.next(); r.tokenKind == '}' {
		return t.Value()
	}
	for {
		if r.tokenKind != tokenString {
			r.fail("object key string")
		}
		key := r.tokenValue
		if r.next(); r.tokenKind != ':' {
			r.fail("colon")
		}
		r.next()
		t.Set(key, r.value(depth))
		if r.next(); r.tokenKind == '}' {
			return t.Value()
		}
		if r.tokenKind != ',' {
			r.fail("comma or object end")
		}
		r.next()
	}
}
