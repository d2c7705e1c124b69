// Package jsondoc reads and changes JSON documents that are stored as text. It knows no keys and no
// protocol, and gives the same results on every machine.
//
// A document is in canonical form, which Parse produces: it has no white space, no duplicate names,
// members in the order in which they were written, and strings and numbers as Redis prints them.
// So JSON.GET needs no encoding, equal strings have equal bytes, and any part of a document is a
// document too. All functions other than Parse require canonical text, and do not check it.
//
// A tree with a node for each value would make a small change of a large document cheaper. But it
// makes writing and reading a whole document many times slower, and those are far more common.
package jsondoc

import (
	"bytes"
	"iter"
	"strconv"
)

// DepthMax is how deeply arrays and objects may be nested.
const DepthMax = 128

// Kind is the kind of a value.
type Kind uint8

const (
	Null Kind = iota + 1
	Bool
	Integer // a number without a fraction or exponent; it fits int64 or uint64
	Number  // any other number
	String
	Array
	Object
)

// String returns the name that JSON.TYPE uses.
func (k Kind) String() string {
	return [...]string{"", "null", "boolean", "integer", "number", "string", "array", "object"}[k]
}

// IsNumber reports whether the kind is Integer or Number.
func (k Kind) IsNumber() bool { return k == Integer || k == Number }

// KindOf returns the kind of a value.
func KindOf(v []byte) Kind {
	switch v[0] {
	case 'n':
		return Null
	case 't', 'f':
		return Bool
	case '"':
		return String
	case '[':
		return Array
	case '{':
		return Object
	}
	if bytes.ContainsAny(v, ".e") {
		return Number
	}
	return Integer
}

// Int returns the value of an Integer; false for other kinds, and if it does not fit int64.
func Int(v []byte) (int64, bool) {
	if KindOf(v) != Integer {
		return 0, false
	}
	n, err := strconv.ParseInt(string(v), 10, 64)
	return n, err == nil
}

// Float returns the value of an Integer or a Number.
func Float(v []byte) float64 {
	f, _ := strconv.ParseFloat(string(v), 64) // canonical numbers are in range
	return f
}

// Items yields the items of an array, or the values of an object's members. They alias v.
func Items(v []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for c, ok := firstChild(v, 0); ok && yield(v[c.from:c.to]); {
			c, ok = c.next(v)
		}
	}
}

// Members yields the names and values of an object. A name is a String: see Unquote.
func Members(v []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		for c, ok := firstChild(v, 0); ok && yield(c.name(v), v[c.from:c.to]); {
			c, ok = c.next(v)
		}
	}
}

// Len returns the number of items of an array, or of members of an object.
func Len(v []byte) (n int) {
	for range Items(v) {
		n++
	}
	return n
}

// Depth returns how deeply arrays and objects are nested in a value: 0 for a scalar, and 1 for [].
func Depth(v []byte) (deepest int) {
	for i, depth := 0, 0; i < len(v); i++ {
		switch v[i] {
		case '"':
			i = endOfString(v, i) - 1
		case '[', '{':
			depth++
			deepest = max(deepest, depth)
		case ']', '}':
			depth--
		}
	}
	return deepest
}

// child is the position of an item or a member in a document.
type child struct {
	start    int // of the member's name; equal to from for an item
	from, to int // of the value
}

func isContainer(first byte) bool { return first == '[' || first == '{' }

// firstChild returns the first child of the value that starts at an offset; false if it has none.
func firstChild(doc []byte, at int) (child, bool) {
	if !isContainer(doc[at]) || doc[at+1] == ']' || doc[at+1] == '}' {
		return child{}, false
	}
	return childAt(doc, at+1, doc[at] == '{'), true
}

// next returns the following child of the same parent; false if there is none.
func (c child) next(doc []byte) (child, bool) {
	if doc[c.to] != ',' {
		return child{}, false
	}
	return childAt(doc, c.to+1, c.start != c.from), true
}

func childAt(doc []byte, start int, isMember bool) child {
	c := child{start: start, from: start}
	if isMember {
		c.from = endOfString(doc, start) + 1
	}
	c.to = endOfValue(doc, c.from)
	return c
}

// name returns the quoted name of a member.
func (c child) name(doc []byte) []byte { return doc[c.start : c.from-1] }

// endOfString returns the offset after the string that starts at i.
func endOfString(doc []byte, i int) int {
	for {
		i += 1 + bytes.IndexByte(doc[i+1:], '"')
		backslashes := 0
		for doc[i-1-backslashes] == '\\' {
			backslashes++
		}
		if backslashes%2 == 0 {
			return i + 1
		}
	}
}

// endOfValue returns the offset after the value that starts at i.
func endOfValue(doc []byte, i int) int {
	if doc[i] == '"' {
		return endOfString(doc, i)
	}
	if !isContainer(doc[i]) {
		for i < len(doc) && doc[i] != ',' && doc[i] != ']' && doc[i] != '}' {
			i++
		}
		return i
	}
	if doc[i] == '[' && (doc[i+1] == '-' || '0' <= doc[i+1] && doc[i+1] <= '9') { // probably numbers only, such as a vector
		if items := doc[i+1:][:bytes.IndexByte(doc[i+1:], ']')]; bytes.IndexByte(items, '"') < 0 && bytes.IndexByte(items, '[') < 0 {
			return i + len(items) + len("[]")
		}
	}
	for depth := 0; ; i++ {
		switch doc[i] {
		case '"':
			i = endOfString(doc, i) - 1
		case '[', '{':
			depth++
		case ']', '}':
			depth--
			if depth == 0 {
				return i + 1
			}
		}
	}
}

// Equal reports whether two values are equal. The order of members does not matter. An Integer
// differs from a Number, as in JSON.ARRINDEX.
func Equal(w *Work, a, b []byte) bool {
	if !w.Scan(min(len(a), len(b))) || bytes.Equal(a, b) {
		return w.err == nil
	}
	kind := KindOf(a)
	switch {
	case kind != KindOf(b):
		return false
	case kind == Number:
		return Float(a) == 0 && Float(b) == 0 // zeros differ in their sign
	case kind != Array && kind != Object:
		return false
	}
	w.Scan(2 * (len(a) + len(b)))
	if Len(a) != Len(b) {
		return false
	}
	if kind == Object {
		others := indexMembers(w, b)
		for name, value := range Members(a) {
			if other, ok := others[string(name)]; !ok || !Equal(w, value, other) {
				return false
			}
		}
		return true
	}
	y, _ := firstChild(b, 0)
	for item := range Items(a) {
		if !Equal(w, item, b[y.from:y.to]) {
			return false
		}
		y, _ = y.next(b)
	}
	return true
}

// indexMembers returns the values of an object by their quoted names. It is incomplete if w stops.
func indexMembers(w *Work, object []byte) map[string][]byte {
	index := map[string][]byte{}
	for name, value := range Members(object) {
		if !w.charge(stepsPerMapEntry, mapEntryBytes+len(name)) {
			break
		}
		index[string(name)] = value
	}
	return index
}
