package jsondoc

import (
	"bytes"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Limits of a path.
const (
	PathBytesMax   = 64 << 10
	pathStepsMax   = 4 * DepthMax // in one sequence; more cannot match anything that fewer cannot
	filterDepthMax = 32           // brackets and filters within each other
)

// Path selects values of a document. It is immutable, so goroutines can share it.
type Path struct {
	// Legacy means that the path has the old form, without $. Commands then reply with one value
	// instead of a list.
	Legacy bool
	// Text is the path in the form with $.
	Text string

	steps []step
}

type stepKind uint8

const (
	stepNames   stepKind = iota + 1 // .a ['a','b']
	stepIndexes                     // [0,-1]
	stepSlice                       // [start:end:stride]
	stepAll                         // .* [*]
	stepDescend                     // .. is the value itself and everything in it
	stepFilter                      // [?(...)]
)

type step struct {
	kind    stepKind
	names   [][]byte // quoted
	indexes []int    // of a slice: start, end and stride
	filter  *condition
}

// PathError says why a text is not a path.
type PathError struct {
	Path   string
	At     int
	Reason string
}

func (e *PathError) Error() string {
	const shownMax = 100
	before, after := e.Path[max(e.At-shownMax, 0):e.At], e.Path[e.At:min(e.At+shownMax, len(e.Path))]
	marked := before + " ---->>>> " + after
	if after == "" {
		marked = before + " <<<<----"
	}
	return fmt.Sprintf("Error occurred on position %d, \"%s\", %s.", e.At, marked, e.Reason)
}

// ParsePath reads a JSONPath such as $.items[?(@.price<5)].name, or a legacy path such as .items[0]
// or items[0]. The errors are *PathError and ErrNotUTF8.
func ParsePath(text []byte) (*Path, error) {
	if len(text) > PathBytesMax {
		return nil, &PathError{string(text[:PathBytesMax]), 0, fmt.Sprintf("a path has at most %d bytes", PathBytesMax)}
	}
	if !utf8.Valid(text) {
		return nil, ErrNotUTF8
	}
	path := &Path{Legacy: true}
	switch {
	case string(text) == "$", bytes.HasPrefix(text, []byte("$.")), bytes.HasPrefix(text, []byte("$[")):
		path.Text, path.Legacy = string(text), false
	case string(text) == ".":
		path.Text = "$"
	case bytes.HasPrefix(text, []byte(".")):
		path.Text = "$" + string(text)
	default:
		path.Text = "$." + string(text)
	}
	p := pathParser{text: path.Text, at: 1}
	path.steps = p.steps()
	if p.skipSpace() {
		p.fail("expected . or [")
	}
	if p.err != nil {
		return nil, p.err
	}
	return path, nil
}

// ParsedBytes returns an upper bound for the memory of the Path that a text gives, without parsing
// it. That may be a hundred times the length of the text.
func ParsedBytes(text []byte) int {
	const (
		bytesPerNode = 160 // a step, a name or a condition
		bytesPerByte = 12  // a control character in a name is stored as an escape
	)
	nodes := 2
	text = text[:min(len(text), PathBytesMax)]
	for _, c := range text {
		if c == '.' || c == '[' || c == ',' || c == '|' || c == '&' || c == '?' {
			nodes++
		}
	}
	return nodes*bytesPerNode + len(text)*bytesPerByte
}

// IsRoot reports whether the path is $.
func (p *Path) IsRoot() bool { return len(p.steps) == 0 }

// IsStatic reports whether the path has only single names and indexes, so that it matches at most
// one value.
func (p *Path) IsStatic() bool {
	for _, s := range p.steps {
		if !(s.kind == stepNames && len(s.names) == 1 || s.kind == stepIndexes && len(s.indexes) == 1) {
			return false
		}
	}
	return true
}

// Split returns the parent of a static path other than the root, and the quoted name in its last
// step. The name is nil if that step is an index.
func (p *Path) Split() (parent *Path, name []byte) {
	last := len(p.steps) - 1
	if p.steps[last].kind == stepNames {
		name = p.steps[last].names[0]
	}
	return &Path{steps: p.steps[:last]}, name
}

// pathParser has no text left after an error.
type pathParser struct {
	text  string
	at    int
	depth int // of filters and their brackets
	err   *PathError
}

func (p *pathParser) fail(reason string) {
	if p.err == nil {
		p.err = &PathError{p.text, p.at, reason}
	}
	p.at = len(p.text)
}

// skipSpace reports whether there is more text after spaces.
func (p *pathParser) skipSpace() bool {
	for p.at < len(p.text) && (p.text[p.at] == ' ' || p.text[p.at] == '\t') {
		p.at++
	}
	return p.at < len(p.text)
}

func (p *pathParser) next(token string) bool {
	return p.skipSpace() && strings.HasPrefix(p.text[p.at:], token)
}

func (p *pathParser) accept(token string) bool {
	ok := p.next(token)
	if ok {
		p.at += len(token)
	}
	return ok
}

func (p *pathParser) expect(token string) {
	if !p.accept(token) {
		p.fail("expected " + token)
	}
}

func (p *pathParser) steps() (list []step) {
	for {
		switch {
		case len(list) > pathStepsMax:
			p.fail("the path has too many steps")
			return nil
		case p.accept(".."):
			if list = append(list, step{kind: stepDescend}); !p.next("[") {
				list = append(list, p.name())
			}
		case p.accept("."):
			if !p.next("[") {
				list = append(list, p.name())
			}
		case p.accept("["):
			list = append(list, p.bracket())
			p.expect("]")
		default:
			return list
		}
	}
}

// name reads * or a name without quotes.
func (p *pathParser) name() step {
	if p.accept("*") {
		return step{kind: stepAll}
	}
	ends := " \t*.[]()<>=!"
	if p.depth > 0 {
		ends += "&|"
	}
	n := strings.IndexAny(p.text[p.at:], ends)
	if n < 0 {
		n = len(p.text) - p.at
	}
	if n == 0 {
		p.fail("expected a name or *")
	}
	p.at += n
	return step{kind: stepNames, names: [][]byte{AppendQuoted(nil, []byte(p.text[p.at-n:p.at]))}}
}

func (p *pathParser) bracket() (s step) {
	switch {
	case p.accept("*"):
		return step{kind: stepAll}
	case p.accept("?"):
		return step{kind: stepFilter, filter: p.or()}
	case p.next(`"`) || p.next("'"):
		for s.kind = stepNames; len(s.names) == 0 || p.accept(","); {
			s.names = append(s.names, p.string())
		}
		return s
	}
	first, hasFirst := p.index(0)
	if p.accept(":") {
		end, _ := p.index(math.MaxInt)
		stride := 1
		if p.accept(":") {
			if stride, _ = p.index(1); stride <= 0 {
				p.fail("expected a positive step")
			}
		}
		return step{kind: stepSlice, indexes: []int{first, end, stride}}
	}
	for s = (step{kind: stepIndexes, indexes: []int{first}}); hasFirst && p.accept(","); {
		first, hasFirst = p.index(0)
		s.indexes = append(s.indexes, first)
	}
	if !hasFirst {
		p.fail("expected an index, a slice, a quoted name, * or a filter")
	}
	return s
}

// index reads an integer. If there is none, it returns the default and false.
func (p *pathParser) index(otherwise int) (int, bool) {
	p.skipSpace()
	end := p.at
	for end < len(p.text) && (isDigit(p.text[end]) || end == p.at && p.text[end] == '-') {
		end++
	}
	if end == p.at {
		return otherwise, false
	}
	n, err := strconv.Atoi(p.text[p.at:end])
	if err != nil {
		p.fail("expected an integer of 64 bits")
		return otherwise, false
	}
	p.at = end
	return n, true
}

// string reads a text in single or double quotes, and returns it as a String. As in Redis, a
// backslash escapes only a quote or a backslash, so "\d" in a regular expression needs no second
// one.
func (p *pathParser) string() []byte {
	if !p.next(`"`) && !p.next("'") {
		p.fail("expected a quoted name")
		return []byte(`""`)
	}
	var text []byte
	for quote, i := p.text[p.at], p.at+1; i < len(p.text); i++ {
		if p.text[i] == quote {
			p.at = i + 1
			return AppendQuoted(nil, text)
		}
		if p.text[i] == '\\' && i+1 < len(p.text) && (p.text[i+1] == quote || p.text[i+1] == '\\') {
			i++
		}
		text = append(text, p.text[i])
	}
	p.fail("the quote is not closed")
	return []byte(`""`)
}
