package search

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/redoubt-db/redoubt/internal/jsondoc"
)

// This file takes the values of fields from JSON documents.

// stepsPerFloat is the cost of parsing a number.
const stepsPerFloat = 20

// lazyPath is a path that is parsed when a request first needs it, at the expense of that request.
// The parsed form may be a hundred times as large as the text.
type lazyPath struct {
	text     string
	isParsed bool
	parsed   *jsondoc.Path // nil if the text is invalid
}

// parsedBytesPerStep converts the memory of a parsed path to the steps that parsing takes.
const parsedBytesPerStep = 4

func (p *lazyPath) parse(account Account) *jsondoc.Path {
	if !p.isParsed {
		text := []byte(p.text)
		bytes := jsondoc.ParsedBytes(text)
		account.Reserve(bytes)
		account.Charge(bytes / parsedBytesPerStep)
		p.parsed, _ = jsondoc.ParsePath(text)
		p.isParsed = true
	}
	return p.parsed
}

// parseFieldPath checks a path of a definition, but does not keep its parsed form.
func parseFieldPath(a *arguments, text string) *lazyPath {
	if !a.isStored {
		if _, err := jsondoc.ParsePath([]byte(text)); err != nil {
			a.fail(errorf("Invalid JSONPath '%.100s'", text))
		}
	}
	return &lazyPath{text: text}
}

// jsonSelector evaluates paths, and charges that to an Account.
type jsonSelector struct {
	account  Account
	work     jsondoc.Work
	matches  []jsondoc.Match
	reserved int // the most memory that one evaluation has needed
	used     int // by the current one
}

func newJSONSelector(account Account) *jsonSelector {
	s := &jsonSelector{account: account}
	s.work.Check = func(steps, bytes int) error {
		account.Charge(steps)
		s.used += bytes
		if s.used > s.reserved {
			account.Reserve(s.used - s.reserved)
			s.reserved = s.used
		}
		return nil
	}
	return s
}

// find returns the matches of a path, which are valid until the next call. A nil or invalid path
// has none, and neither has a filter whose pattern is invalid.
func (s *jsonSelector) find(path *lazyPath, doc []byte) []jsondoc.Match {
	if path == nil || path.parse(s.account) == nil {
		return nil
	}
	var err error
	s.used = 0
	if s.matches, err = path.parsed.Select(&s.work, s.matches[:0], doc); err != nil {
		s.work = jsondoc.Work{Check: s.work.Check}
		return nil
	}
	return s.matches
}

// property returns the first value of a path: a string without its quotes, a boolean as 1 or 0, and
// other values as JSON. With asArray it returns a JSON array of all values.
func (s *jsonSelector) property(path *lazyPath, doc []byte, asArray bool) Value {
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
			d.addJSON(v, f, value)
		case f.Type == Vector && value[1] != '[':
			d.addVector(v, f, value)
		default:
			v.present = true
			for item := range jsondoc.Items(value) {
				if d.spend(stepsPerFloat); f.Type == Vector && jsondoc.KindOf(item) == jsondoc.Array {
					d.addVector(v, f, item)
				} else {
					d.addJSON(v, f, item)
				}
			}
		}
	}
}

func (d *document) addJSON(v *fieldValue, f *Field, value []byte) {
	switch kind := jsondoc.KindOf(value); {
	case kind == jsondoc.Null:
	case kind == jsondoc.String && f.Type != Numeric && f.Type != Vector:
		d.addText(v, f, d.unquote(value))
	case kind == jsondoc.Bool && f.Type == Tag:
		d.addText(v, f, value)
	case kind.IsNumber() && f.Type == Numeric:
		v.present, v.numbers = true, append(reserve(d.source, v.numbers, 1), jsondoc.Float(value))
	default:
		v.present, v.invalid = true, true
	}
}

// unquote returns the text of a string, which is valid until the next document.
func (d *document) unquote(value []byte) []byte {
	if bytes.IndexByte(value, '\\') < 0 {
		return value[1 : len(value)-1]
	}
	start := d.makeSpace(len(value))
	d.buf = append(d.buf, jsondoc.Unquote(value)...)
	return d.buf[start:len(d.buf):len(d.buf)]
}

// addVector adds one vector if it is valid. Its numbers are parsed only if a distance is needed.
func (d *document) addVector(v *fieldValue, f *Field, array []byte) {
	items := array[1 : len(array)-1]
	v.present = true
	if len(items) == 0 || bytes.Count(items, []byte(","))+1 != f.Vector.Dimensions || !hasOnlyNumbers(items) {
		v.invalid = true
	} else {
		v.vectors = append(reserve(d.source, v.vectors, 1), array)
	}
}

// hasOnlyNumbers looks for the first bytes of all other values. Apart from the quote they have the
// bit 0x40, which in a number only a rare e has.
func hasOnlyNumbers(items []byte) bool {
	firstBytes := `"`
	if anyBits(items)&0x40 != 0 {
		firstBytes = `"[{tfn`
	}
	return !slices.ContainsFunc([]byte(firstBytes), func(first byte) bool { return bytes.IndexByte(items, first) >= 0 })
}

// anyBits returns the bits that are set in any byte of a text.
func anyBits(text []byte) byte {
	var all uint64
	for order := binary.LittleEndian; len(text) >= 32; text = text[32:] {
		all |= order.Uint64(text) | order.Uint64(text[8:]) | order.Uint64(text[16:]) | order.Uint64(text[24:])
	}
	for _, c := range text {
		all |= uint64(c)
	}
	all |= all >> 32
	all |= all >> 16
	return byte(all | all>>8)
}

// decodeJSON stores the components of an array that addVector has accepted in dst.
func (o *VectorOptions) decodeJSON(dst []float64, array []byte) {
	items, rounds := array[1:len(array)-1], o.Type != "FLOAT64"
	for i := range dst {
		if rounds {
			if f, size := parseFraction(items); size > 0 {
				dst[i], items = float64(f), items[size:]
				continue
			}
		}
		var item []byte
		item, items, _ = bytes.Cut(items, []byte(","))
		dst[i] = jsondoc.Float(item)
		if rounds {
			dst[i] = float64(float32(dst[i]))
		}
	}
}

// parseFraction is a shortcut for the usual component, such as "-0.0123,". It returns the first
// number of a list as float32(jsondoc.Float(number)), and its size with the comma, or else 0. A
// float64 with an error in its last bits is nearly always enough to know the result.
func parseFraction(items []byte) (f float32, size int) {
	const slack = 4e-15 // absolute; it covers the digits after the 16th, and the rounding of two operations
	if len(items) < len("-0.")+3*8+len(",") {
		return 0, 0
	}
	sign := 0
	if items[0] == '-' {
		sign = 1
	}
	text := (*[2 + 3*8 + 1]byte)(items[sign:])
	if text[0] != '0' || text[1] != '.' {
		return 0, 0
	}
	value, digits := leadingDigits(text[2:])
	if value *= 1e8; digits == 8 {
		low, more := leadingDigits(text[2+8:])
		if value, digits = value+low, digits+more; more == 8 {
			_, more = leadingDigits(text[2+16:])
			digits += more
		}
	}
	near := float64(float64(value) * 1e-16)
	lo, hi := float32(near-slack), float32(near+slack)
	if lo != hi || text[2+digits] != ',' {
		return 0, 0
	}
	return math.Float32frombits(math.Float32bits(lo) | uint32(sign)<<31), sign + 2 + digits + 1
}

// leadingDigits counts the digits before a comma or an exponent, up to eight, and returns their
// value when padded with zeros. It combines neighbors: into pairs, quadruples, and one number.
func leadingDigits(text []byte) (value int64, count int) {
	n := binary.LittleEndian.Uint64(text)
	width := uint(bits.TrailingZeros64(^n&0x1010101010101010)) &^ 7 // a comma and an e lack this bit
	n &= (1<<width - 1) & 0x0f0f0f0f0f0f0f0f
	n = (n*10 + n>>8) & 0x00ff00ff00ff00ff
	n = (n*100 + n>>16) & 0x0000ffff0000ffff
	return int64(uint32(n*10000 + n>>32)), int(width / 8)
}
