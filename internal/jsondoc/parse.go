package jsondoc

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf16"
	"unicode/utf8"
)

// Errors of Parse and ParsePath, in addition to *SyntaxError and *PathError.
var (
	// ErrNotUTF8 means that a text is not valid UTF-8.
	ErrNotUTF8 = errors.New("jsondoc: text is not UTF-8")
)

// SyntaxError says why a text is not a document. Its message is that of Redis.
type SyntaxError struct {
	Reason       string
	Line, Column int
}

func (e *SyntaxError) Error() string {
	return fmt.Sprintf("%s at line %d column %d", e.Reason, e.Line, e.Column)
}

// Parse checks a JSON text, and returns it in canonical form, in new memory. If a name occurs twice
// in an object, the last value is used at the first position.
func Parse(w *Work, text []byte) ([]byte, error) {
	if !w.Scan(len(text)) || !w.Allocate(len(text)) {
		return nil, w.err
	}
	if !utf8.Valid(text) {
		return nil, ErrNotUTF8
	}
	p := parser{w: w, text: text, out: make([]byte, 0, len(text))}
	if bytes.HasPrefix(text, []byte("\xef\xbb\xbf")) {
		p.fail("unexpected byte order mark")
	} else if p.value(0) && p.skipSpace() {
		p.fail("trailing characters")
	}
	if p.err != nil {
		return nil, p.err
	}
	return p.out, w.Err()
}

// parser's methods return false if the text is invalid, or the work was stopped.
type parser struct {
	w       *Work
	text    []byte
	at      int
	out     []byte
	members []child // positions in out, of all objects that are open
	err     error
}

// fail reports an error at the current byte.
func (p *parser) fail(reason string) bool {
	read := p.text[:min(p.at+1, len(p.text))]
	p.err = &SyntaxError{reason, 1 + bytes.Count(read, []byte("\n")), len(read) - 1 - bytes.LastIndexByte(read, '\n')}
	return false
}

// skipSpace reports whether there is more text after white space.
func (p *parser) skipSpace() bool {
	for ; p.at < len(p.text); p.at++ {
		if c := p.text[p.at]; c != ' ' && c != '\n' && c != '\t' && c != '\r' {
			return true
		}
	}
	return false
}

// copyByte accepts the current byte.
func (p *parser) copyByte() {
	p.out = append(p.out, p.text[p.at])
	p.at++
}

func (p *parser) value(depth int) bool {
	if !p.skipSpace() {
		return p.fail("EOF while parsing a value")
	}
	if !p.w.charge(stepsPerValue, 0) {
		return false
	}
	switch c := p.text[p.at]; {
	case c == '"':
		return p.string()
	case c == '-' || isDigit(c):
		return p.number()
	case c == 't':
		return p.word("true")
	case c == 'f':
		return p.word("false")
	case c == 'n':
		return p.word("null")
	case !isContainer(c):
		return p.fail("expected value")
	case depth == DepthMax:
		return p.fail("recursion limit exceeded")
	case c == '[':
		return p.container(depth+1, ']', "EOF while parsing a list", "expected `,` or `]`")
	}
	if p.members == nil {
		p.members = make([]child, 0, pairwiseMax)
	}
	from, first := len(p.out), len(p.members)
	ok := p.container(depth+1, '}', "EOF while parsing an object", "expected `,` or `}`") && p.dropDuplicates(from, p.members[first:])
	p.members = p.members[:first]
	return ok
}

func (p *parser) word(word string) bool {
	for i := range len(word) {
		if p.at == len(p.text) {
			return p.fail("EOF while parsing a value")
		}
		if p.text[p.at] != word[i] {
			return p.fail("expected ident")
		}
		p.copyByte()
	}
	return true
}

func (p *parser) container(depth int, closer byte, atEOF, noComma string) bool {
	p.copyByte()
	for first := true; ; first = false {
		if !p.skipSpace() {
			return p.fail(atEOF)
		}
		if p.text[p.at] == closer {
			p.copyByte()
			return true
		}
		if !first {
			if p.text[p.at] != ',' {
				return p.fail(noComma)
			}
			if p.copyByte(); !p.skipSpace() {
				return p.fail("EOF while parsing a value")
			}
			if p.text[p.at] == closer {
				return p.fail("trailing comma")
			}
		}
		if closer == ']' && !p.value(depth) || closer == '}' && !p.member(depth) {
			return false
		}
	}
}

func (p *parser) member(depth int) bool {
	c := child{start: len(p.out)}
	switch {
	case p.text[p.at] != '"':
		return p.fail("key must be a string")
	case !p.string():
		return false
	case !p.skipSpace():
		return p.fail("EOF while parsing an object")
	case p.text[p.at] != ':':
		return p.fail("expected `:`")
	}
	p.copyByte()
	c.from = len(p.out)
	if !p.value(depth) {
		return false
	}
	c.to = len(p.out)
	p.members = append(p.members, c)
	return len(p.members) <= pairwiseMax || p.w.charge(stepsPerValue, mapEntryBytes)
}

// pairwiseMax is the number of members up to which comparing all pairs of names is faster than a
// map.
const pairwiseMax = 32

// dropDuplicates rewrites the object at the end of out if two of its members have the same name.
func (p *parser) dropDuplicates(from int, members []child) bool {
	if len(members) <= pairwiseMax && !p.hasDuplicates(members) {
		return p.w.charge(len(members)*len(members)/4, 0)
	}
	first := make(map[string]int, len(members))
	unique := members[:0]
	for _, m := range members {
		if !p.w.charge(stepsPerMapEntry, m.from-m.start) {
			return false
		}
		if i, seen := first[string(m.name(p.out))]; seen {
			unique[i] = m
		} else {
			first[string(m.name(p.out))], unique = len(unique), append(unique, m)
		}
	}
	if len(unique) == len(members) {
		return true
	}
	if !p.w.Allocate(len(p.out) - from) {
		return false
	}
	object := make([]byte, 0, len(p.out)-from)
	for _, m := range unique {
		object = append(append(object, ','), p.out[m.start:m.to]...)
	}
	p.out = append(append(p.out[:from+1], object[1:]...), '}')
	return true
}

func (p *parser) hasDuplicates(members []child) bool {
	for i, a := range members {
		for _, b := range members[:i] {
			if bytes.Equal(a.name(p.out), b.name(p.out)) {
				return true
			}
		}
	}
	return false
}

func (p *parser) string() bool {
	for p.copyByte(); ; {
		at := p.at + plainLength(p.text[p.at:])
		p.out, p.at = append(p.out, p.text[p.at:at]...), at
		switch {
		case at == len(p.text):
			return p.fail("EOF while parsing a string")
		case p.text[at] == '"':
			p.copyByte()
			return true
		case p.text[at] != '\\':
			return p.fail(`control character (\u0000-\u001F) found while parsing a string`)
		}
		r, n, reason := readEscape(p.text[at:])
		p.at += n
		if reason != "" {
			return p.fail(reason)
		}
		p.out = appendRune(p.out, r)
		if !p.w.charge(stepsPerValue, 0) {
			return false
		}
	}
}

// readEscape reads the escape sequence at the start of b, and returns its length. If it is invalid,
// it returns the offset of the error and a reason.
func readEscape(b []byte) (r rune, n int, reason string) {
	if len(b) < 2 {
		return 0, len(b), "EOF while parsing a string"
	}
	if i := bytes.IndexByte([]byte(`"\/bfnrt`), b[1]); i >= 0 {
		return rune("\"\\/\b\f\n\r\t"[i]), 2, ""
	}
	if r, n, reason = readCodeUnit(b); reason != "" || !utf16.IsSurrogate(r) {
		return r, n, reason
	}
	const loneSurrogate = "lone leading surrogate in hex escape"
	if r >= 0xdc00 {
		return 0, n - 1, loneSurrogate
	}
	if !bytes.HasPrefix(b[n:], []byte(`\u`)) {
		return 0, n, "unexpected end of hex escape"
	}
	low, more, reason := readCodeUnit(b[n:])
	if r = utf16.DecodeRune(r, low); reason == "" && r == utf8.RuneError {
		return 0, n + more - 1, loneSurrogate
	}
	return r, n + more, reason
}

// readCodeUnit is readEscape for \u and four digits.
func readCodeUnit(b []byte) (r rune, n int, reason string) {
	if b[1] != 'u' {
		return 0, 1, "invalid escape"
	}
	for n = 2; n < len(`\u0000`); n++ {
		if n == len(b) {
			return 0, n, "EOF while parsing a string"
		}
		digit := bytes.IndexByte([]byte(hexDigits+"ABCDEF"), b[n])
		if digit < 0 {
			return 0, n, "invalid escape"
		}
		if digit >= len(hexDigits) {
			digit -= len("ABCDEF")
		}
		r = r<<4 | rune(digit)
	}
	return r, n, ""
}
