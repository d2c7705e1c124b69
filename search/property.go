package search

import (
	"cmp"
	"slices"
	"strings"
)

// This file loads the properties of results: what RETURN and LOAD name.

// Value is the value of a property. The zero Value is null.
type Value struct {
	Kind   ValueKind
	Text   string
	Number float64
	List   []Value

	// Array replaces the value in a reply, unless it is empty. From dialect 3 on, an aggregation
	// computes with the first value of a JSON path, and returns a JSON array of all.
	Array string
}

// ValueKind says which field of a Value is valid.
type ValueKind uint8

// The kinds of values.
const (
	NullValue ValueKind = iota
	NumberValue
	TextValue
	ListValue
)

func textValue(s string) Value    { return Value{Kind: TextValue, Text: s} }
func numberValue(n float64) Value { return Value{Kind: NumberValue, Number: n} }

// String returns a number or a text as it appears in a reply, and "" for other values. A number
// from a document keeps the digits with which it is stored.
func (v Value) String() string {
	if v.Kind == NumberValue && v.Text == "" {
		return formatNumber(v.Number)
	}
	return v.Text
}

// number converts a value to a number.
func (v Value) number() (float64, bool) {
	if v.Kind == TextValue {
		return parseNumber(v.Text)
	}
	return v.Number, v.Kind == NumberValue
}

// size returns about how many bytes of memory the value takes.
func (v Value) size() int {
	const overhead = 72
	n := overhead + len(v.Text) + len(v.Array)
	for _, item := range v.List {
		n += item.size()
	}
	return n
}

// detach replaces the texts of a value by copies. A text may be a small part of a long one, all of
// which it would keep in memory.
func (v *Value) detach() {
	v.Text = strings.Clone(v.Text)
	v.Array = strings.Clone(v.Array)
	v.List = slices.Clone(v.List)
	for i := range v.List {
		v.List[i].detach()
	}
}

// compareValues orders values by kind, and then by content.
func compareValues(a, b Value) int {
	switch {
	case a.Kind != b.Kind:
		return cmp.Compare(a.Kind, b.Kind)
	case a.Kind == NumberValue:
		return cmp.Compare(a.Number, b.Number)
	case a.Kind == ListValue:
		return slices.CompareFunc(a.List, b.List, compareValues)
	}
	return strings.Compare(a.Text, b.Text)
}

// compareForSort is compareValues in a direction. Null comes last in both.
func compareForSort(a, b Value, descending bool) int {
	if descending || a.Kind == NullValue || b.Kind == NullValue {
		return compareValues(b, a)
	}
	return compareValues(a, b)
}

// Property is a named value of a result.
type Property struct {
	Name string
	Value
}

// projection says where a property comes from.
type projection struct {
	name        string
	source      string // as the request names it
	identifier  string // the field of a hash
	path        *lazyPath
	isNumber    bool // the schema declares it Numeric
	inLowerCase bool
}

// propertyName removes the @ that may precede the name of a property.
func propertyName(s string) string { return strings.TrimPrefix(s, "@") }

// parseProjections parses a count and that many arguments: "property [AS name] ...". The result is
// never nil.
func parseProjections(a *arguments, option string, x *Index) []projection {
	list := []projection{}
	a.counted(option, func(l *arguments) {
		p := x.project(propertyName(l.text(option)))
		if l.accept("AS") {
			p.name = l.text("AS")
		}
		if !slices.ContainsFunc(list, func(other projection) bool { return other.name == p.name }) {
			list = append(list, p)
		}
		if len(list) > fieldsMax {
			l.fail(errorf("%s takes at most %d properties", option, fieldsMax))
		}
	})
	return list
}

// project returns the projection of a field of the schema, another field of a hash, or a JSON path.
func (in *Index) project(source string) projection {
	p := projection{name: source, source: source, identifier: source}
	if i := in.field(source); i >= 0 {
		f := &in.Fields[i]
		p.identifier = f.Identifier
		p.path = f.path
		p.isNumber = f.Type == Numeric
	} else if in.OnJSON && strings.HasPrefix(source, "$") {
		p.path = &lazyPath{text: source}
	}
	return p
}

// loader reads properties of documents.
type loader struct {
	index       *Index
	source      Source
	json        *jsonSelector
	projections []projection
	all         bool // the whole document follows the projections
	asArrays    bool // from dialect 3 on, a JSON path gives an array of all its values
	aggregates  bool // see Value.Array
}

// load calls add with the properties of each document. Projections come first, and are null for a
// missing value.
func (l *loader) load(keys [][]byte, add func(properties []Property)) {
	l.json = newJSONSelector(l.source)
	names := make([]string, len(l.projections))
	for i, p := range l.projections {
		names[i] = p.identifier
	}
	if l.all {
		names = nil
	}
	l.source.Load(keys, names, func(_ []byte, values [][]byte) {
		list := make([]Property, 0, len(l.projections))
		for i := range l.projections {
			list = l.append(list, l.projections[i].name, l.value(i, values))
		}
		switch {
		case l.all && l.index.OnJSON && l.asArrays:
			list = l.append(list, "$", textValue("["+string(values[0])+"]"))
		case l.all && l.index.OnJSON:
			list = l.append(list, "$", textValue(string(values[0])))
		case l.all:
			for pair := range slices.Chunk(values, 2) {
				if !slices.ContainsFunc(l.projections, func(p projection) bool { return p.name == string(pair[0]) }) {
					list = l.append(list, string(pair[0]), textValue(string(pair[1])))
				}
			}
		}
		add(list)
	})
}

func (l *loader) append(list []Property, name string, v Value) []Property {
	l.source.Reserve(len(name) + v.size())
	return append(list, Property{name, v})
}

func (l *loader) value(i int, values [][]byte) Value {
	p := &l.projections[i]
	if l.index.OnJSON {
		v := l.json.property(p.path, values[0], l.asArrays && !l.aggregates)
		if l.asArrays && l.aggregates {
			v.Array = l.json.property(p.path, values[0], true).Text
		}
		return v
	}
	if l.all {
		l.source.Charge(len(values))
		for i = 1; i < len(values) && string(values[i-1]) != p.identifier; i += 2 {
		}
	}
	if i >= len(values) || values[i] == nil {
		return Value{}
	}
	if p.inLowerCase {
		return textValue(string(appendLower(nil, values[i])))
	}
	v := textValue(string(values[i]))
	if n, ok := v.number(); ok && p.isNumber {
		v.Kind, v.Number = NumberValue, n
	}
	return v
}
