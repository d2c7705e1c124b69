package search

import (
	"bytes"
	"strings"
	"unsafe"

	"github.com/redoubt-db/redoubt/internal/geo"
)

// Costs, in the steps of keyspace.StepCount.
const (
	bytesPerStep     = 16
	stepsPerDistance = 100     // between two points on the earth
	stepsPerCharge   = 100_000 // steps are passed to the Source in portions of this size
)

// document is the document that a walk is visiting. Its fields are decoded when they are first
// needed, and its buffers are reused for the next document.
type document struct {
	index          *Index
	source         Source
	stopwords      map[string]bool
	stopwordShapes wordShapes
	stems          stemmer
	json           *jsonSelector
	steps          int // not charged yet

	filterProjections []projection

	number int // counts the documents of the walk, from 1
	key    []byte
	stored [][]byte // see Source; for a hash, the values of index.StoredNames
	fields []fieldValue
	buf    []byte // words and tags in lower case, and strings without their escapes

	freeSets  []docSet   // see segmentMatcher.emptySet
	positions [][]uint32 // see segmentMatcher.removeClose: for each word, sorted document<<16 | position
}

// fieldValue is one field of a document. A field of a JSON document may have several values.
type fieldValue struct {
	decoded bool
	present bool
	invalid bool // it does not fit the field's type, so the document is not part of the index

	texts   [][]byte  // of a Text or Tag, as stored
	numbers []float64 // of a Numeric
	points  []geo.Point
	vectors [][]byte // a blob in a hash, or arrays in a JSON document

	isSplit bool
	terms   [][]byte // the words or tags of texts; nil separates the words of two texts
}

func newDocument(x *Index, source Source) *document {
	d := &document{
		index: x, source: source, stopwords: x.stopwordSet(), stems: newStemmer(x.Language), json: newJSONSelector(source),
		fields: make([]fieldValue, len(x.Fields)), filterProjections: x.filterProjections(),
	}
	for word := range d.stopwords {
		d.stopwordShapes.add([]byte(word))
	}
	return d
}

// StoredNames returns the fields of a hash that a search needs: the schema's, the score field, and
// those of the filter.
func (in *Index) StoredNames() []string {
	names := make([]string, len(in.Fields), len(in.Fields)+1)
	for i := range in.Fields {
		names[i] = in.Fields[i].Identifier
	}
	if in.ScoreField != "" {
		names = append(names, in.ScoreField)
	}
	for _, p := range in.filterProjections() {
		names = append(names, p.identifier)
	}
	return names
}

// walk calls visit for each key with a prefix of the index, while d is that document.
func (d *document) walk(visit func()) {
	names := d.index.StoredNames()
	for _, prefix := range d.index.DisjointPrefixes() {
		d.source.Walk(prefix, names, d.visiting(visit))
	}
}

// visiting returns a callback for a Source that calls visit while d is each document.
func (d *document) visiting(visit func()) func(key []byte, values [][]byte) {
	return func(key []byte, values [][]byte) {
		if d.moveTo(key, values); d.passesFilter() {
			visit()
		}
	}
}

func (d *document) moveTo(key []byte, values [][]byte) {
	d.number++
	d.key = key
	d.stored = values
	d.buf = d.buf[:0]
	for i := range d.fields {
		d.fields[i].decoded = false
	}
	d.spend(len(d.fields))
}

func (d *document) spend(steps int) {
	d.steps += steps
	if d.steps >= stepsPerCharge {
		d.source.Charge(d.steps)
		d.steps = 0
	}
}

func (d *document) field(i int) *fieldValue {
	v, f := &d.fields[i], &d.index.Fields[i]
	if v.decoded {
		return v
	}
	*v = fieldValue{
		decoded: true, texts: v.texts[:0], numbers: v.numbers[:0], points: v.points[:0], vectors: v.vectors[:0], terms: v.terms[:0],
	}
	if d.index.OnJSON {
		d.decodeJSON(f, v)
	} else if d.stored[i] != nil {
		d.addText(v, f, d.stored[i])
	}
	return v
}

// addText adds the value of a hash's field, or a string of a JSON document.
func (d *document) addText(v *fieldValue, f *Field, text []byte) {
	ok := true
	switch f.Type {
	case Text, Tag:
		v.texts = append(reserve(d.source, v.texts, 1), text)
	case Numeric:
		var n float64
		n, ok = parseNumber(string(text))
		v.numbers = append(reserve(d.source, v.numbers, 1), n)
	case Geo:
		var p geo.Point
		p, ok = parsePoint(string(text))
		v.points = append(reserve(d.source, v.points, 1), p)
	case Vector:
		if ok = len(text) == f.Vector.blobBytes(); ok {
			v.vectors = append(reserve(d.source, v.vectors, 1), text)
		}
	}
	v.present, v.invalid = true, v.invalid || !ok
}

// parsePoint parses "longitude,latitude". A space may replace the comma.
func parsePoint(s string) (p geo.Point, ok bool) {
	at := strings.IndexAny(s, ", ")
	if at < 0 {
		return p, false
	}
	var alsoOK bool
	p.Longitude, ok = parseNumber(s[:at])
	p.Latitude, alsoOK = parseNumber(strings.TrimSpace(s[at+1:]))
	return p, ok && alsoOK && p.Valid()
}

// invalidField returns a field whose value does not fit its type, or nil. As in Redis, a document
// with such a field is in no result.
func (d *document) invalidField() *Field {
	for i := range d.fields {
		if d.field(i).invalid {
			return &d.index.Fields[i]
		}
	}
	return nil
}

// terms returns the words of a Text, or the tags of a Tag.
func (d *document) terms(i int) [][]byte {
	v, f := d.field(i), &d.index.Fields[i]
	if v.isSplit {
		return v.terms
	}
	v.isSplit = true
	for n, text := range v.texts {
		if d.spend(1 + len(text)); f.Type == Tag {
			d.addTags(v, f, text)
			continue
		}
		if n > 0 {
			d.addTerm(v, nil)
		}
		d.addWords(v, f, d.lower(text))
	}
	return v.terms
}

func (d *document) addTerm(v *fieldValue, term []byte) {
	v.terms = append(reserve(d.source, v.terms, 1), term)
}

// reserve is slices.Grow for the buffers of a search, whose growth counts as its memory.
func reserve[T any](account Account, s []T, n int) []T {
	if n <= cap(s)-len(s) {
		return s
	}
	const bytesMin = 192
	size := int(unsafe.Sizeof(*new(T)))
	capacity := max(len(s)+n, cap(s)+cap(s)/2, bytesMin/size)
	account.Reserve((capacity - cap(s)) * size)
	return append(make([]T, 0, capacity), s...)
}

// wordCount returns the number of words of a Text, after document.terms.
func (v *fieldValue) wordCount() int { return len(v.terms) - max(len(v.texts)-1, 0) }

// lower returns a copy of a text in lower case, which is valid until the next document.
func (d *document) lower(text []byte) []byte {
	start := d.makeSpace(len(text))
	d.buf = appendLower(d.buf, text)
	return d.buf[start:]
}

// makeSpace makes space for n more bytes in buf, and returns where they begin. Earlier texts keep
// the old buffer.
func (d *document) makeSpace(n int) (start int) {
	if d.buf == nil || n > cap(d.buf)-len(d.buf) {
		d.buf = reserve(d.source, []byte{}, max(n, cap(d.buf)+cap(d.buf)/2))
	}
	return len(d.buf)
}

func (d *document) addTags(v *fieldValue, f *Field, text []byte) {
	for more := true; more; {
		tag := text
		if more = f.Separator != ""; more {
			tag, text, more = bytes.Cut(text, []byte(f.Separator))
		}
		if tag = trimSpace(tag); !f.CaseSensitive {
			tag = d.lower(tag)
		}
		if len(tag) > 0 || f.IndexEmpty {
			d.addTerm(v, tag)
		}
	}
}

func trimSpace(b []byte) []byte { return bytes.Trim(b, " \t\r\n") }

// addWords adds the words of a text, which it overwrites.
func (d *document) addWords(v *fieldValue, f *Field, text []byte) {
	if len(text) == 0 && f.IndexEmpty {
		d.addTerm(v, []byte{})
	}
	hasEscapes := bytes.IndexByte(text, '\\') >= 0
	for word, rest := nextWord(text); len(word) > 0; word, rest = nextWord(rest) {
		if hasEscapes {
			word = unescape(word)
		}
		if !d.stopwordShapes.mayHave(word) || !d.stopwords[string(word)] {
			d.addTerm(v, word)
		}
	}
}

// baseScore returns the factor of the document's score.
func (d *document) baseScore() float64 {
	x := d.index
	if x.ScoreField == "" {
		return x.Score
	}
	var text []byte
	if x.OnJSON {
		text = []byte(d.json.property(x.scorePath, d.stored[0], false).String())
	} else {
		text = d.stored[len(x.Fields)]
	}
	if score, ok := parseNumber(string(text)); ok {
		return score
	}
	return x.Score
}
