package search

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/redoubt-db/redoubt/keyspace/jsondoc"
)

// This file takes the values of fields from JSON documents.

// stepsPerFloat is the cost of parsing a number.
const stepsPerFloat = 20

func parseFieldPath(a *arguments, text string) *jsondoc.Path {
	path, err := jsondoc.ParsePath([]byte(text))
	if err != nil {
		a.fail(errorf("Invalid JSONPath '%.100s'", text))
		return nil
	}
	return path
}

// jsonSelector evaluates paths, and charges that to a Source.
type jsonSelector struct {
	work     jsondoc.Work
	matches  []jsondoc.Match
	reserved int // the most memory that one evaluation has needed
	used     int // by the current one
}

func newJSONSelector(source Source) *jsonSelector {
	s := &jsonSelector{}
	s.work.Check = func(steps, bytes int) error {
		source.Charge(steps)
		if s.used += bytes; s.used > s.reserved {
			source.Reserve(s.used - s.reserved)
			s.reserved = s.used
		}
		return nil
	}
	return s
}

// find returns the matches of a path, which are valid until the next call. A nil path has none, and
// neither has a filter whose pattern is invalid.
func (s *jsonSelector) find(path *jsondoc.Path, doc []byte) []jsondoc.Match {
	if path == nil {
		return nil
	}
	var err error
	s.used = 0
	if s.matches, err = path.Select(&s.work, s.matches[:0], doc); err != nil {
		s.work = jsondoc.Work{Check: s.work.Check}
		return nil
	}
	return s.matches
}

// property returns the first value of a path: a string without its quotes, a boolean as 1 or 0, and
// other values as JSON. With asArray it returns a JSON array of all values.
func (s *jsonSelector) property(path *jsondoc.Path, doc []byte, asArray bool) Value {
	matches := s.find(path, doc)
	if len(matches) == 0 {
		return Value{}
	}
	if asArray {
		var list []byte
		for _, m := range matches {
			s.work.Allocate(len(m.In(doc)))
			list = append(append(list, ','), m.In(doc)...)
		}
		return textValue("[" + string(list[1:]) + "]")
	}
	switch v := matches[0].In(doc); jsondoc.KindOf(v) {
	case jsondoc.Null:
		return Value{}
	case jsondoc.Bool:
		return truth(v[0] == 't')
	case jsondoc.Integer, jsondoc.Number:
		n := numberValue(jsondoc.Float(v))
		if formatted, ok := parseNumber(n.String()); !ok || formatted != n.Number || jsondoc.KindOf(v) == jsondoc.Integer {
			n.Text = string(v) // all of its digits
		}
		return n
	case jsondoc.String:
		return textValue(string(jsondoc.Unquote(v)))
	default:
		return textValue(string(v))
	}
}

// decodeJSON collects the values that a field's path matches. An array stands for its items, and
// null for no value.
func (d *document) decodeJSON(f *Field, v *fieldValue) {
	doc := d.stored[0]
	for _, m := range d.json.find(f.path, doc) {
		value := m.In(doc)
		d.json.work.Allocate(len(value))
		switch {
		case jsondoc.KindOf(value) != jsondoc.Array:
			v.addJSON(f, value)
		case f.Type == Vector && value[1] != '[':
			v.addVector(f, value)
		default:
			v.present = true
			for item := range jsondoc.Items(value) {
				if d.spend(stepsPerFloat); f.Type == Vector && jsondoc.KindOf(item) == jsondoc.Array {
					v.addVector(f, item)
				} else {
					v.addJSON(f, item)
				}
			}
		}
	}
}

func (v *fieldValue) addJSON(f *Field, value []byte) {
	switch kind := jsondoc.KindOf(value); {
	case kind == jsondoc.Null:
	case kind == jsondoc.String && f.Type != Numeric && f.Type != Vector:
		v.addText(f, jsondoc.Unquote(value))
	case kind == jsondoc.Bool && f.Type == Tag:
		v.addText(f, value)
	case kind.IsNumber() && f.Type == Numeric:
		v.present, v.numbers = true, append(v.numbers, jsondoc.Float(value))
	default:
		v.present, v.invalid = true, true
	}
}

// addVector adds one vector if it is valid. Its numbers are parsed only if a distance is needed.
func (v *fieldValue) addVector(f *Field, array []byte) {
	items := array[1 : len(array)-1]
	v.present = true
	if len(items) == 0 || bytes.Count(items, []byte(","))+1 != f.Vector.Dimensions || !hasOnlyNumbers(items) {
		v.invalid = true
	} else {
		v.vectors = append(v.vectors, array)
	}
}

// hasOnlyNumbers makes one pass for each other kind of value, which is ten times as fast as
// bytes.ContainsAny.
func hasOnlyNumbers(items []byte) bool {
	return !slices.ContainsFunc([]byte(`"[{tfn`), func(first byte) bool { return bytes.IndexByte(items, first) >= 0 })
}

// decodeJSON stores the components of an array that addVector has accepted in dst.
func (o *VectorOptions) decodeJSON(dst []float64, array []byte) {
	items, rounds := array[1:len(array)-1], o.Type != "FLOAT64"
	for i := range dst {
		item := items
		if end := bytes.IndexByte(items, ','); end >= 0 {
			item, items = items[:end], items[end+1:]
		}
		if rounds {
			dst[i] = float64(parseFloat32(item))
		} else {
			dst[i] = jsondoc.Float(item)
		}
	}
}

// parseFloat32 returns float32(jsondoc.Float(number)). Most components are fractions, for which a
// float64 with an error in its last bits is enough to know the result.
func parseFloat32(number []byte) float32 {
	const (
		digitsMax = 16    // that are read after the point
		slack     = 4e-15 // absolute; it covers the remaining digits, and the rounding of two operations
	)
	digits, sign := number, 1.0
	if number[0] == '-' {
		digits, sign = number[1:], -1
	}
	if len(digits) > 2 && digits[0] == '0' && digits[1] == '.' && bytes.IndexByte(digits, 'e') < 0 {
		text := [digitsMax]byte([]byte("0000000000000000"))
		copy(text[:], digits[2:])
		near := float64(eightDigits(text[:8])*1e8+eightDigits(text[8:])) * 1e-16
		if lo, hi := float32(near-slack), float32(near+slack); lo == hi {
			return float32(sign) * lo
		}
	}
	return float32(jsondoc.Float(number))
}

// eightDigits converts decimal digits by combining neighbors: into pairs, quadruples, and one
// number.
func eightDigits(text []byte) int64 {
	n := binary.LittleEndian.Uint64(text) & 0x0f0f0f0f0f0f0f0f
	n = (n*10 + n>>8) & 0x00ff00ff00ff00ff
	n = (n*100 + n>>16) & 0x0000ffff0000ffff
	return int64(uint32(n*10000 + n>>32))
}
