package search

import (
	"math"
	"slices"

	"github.com/redoubt-db/redoubt/internal/geo"
)

// condition is a node of a parsed query.
type condition interface {
	matches(d *document) bool
}

// anyLeaf reports whether a test holds for one of the conditions in c that have no operands.
func anyLeaf(c condition, test func(condition) bool) bool {
	switch c := c.(type) {
	case allOf:
		return slices.ContainsFunc(c, func(c condition) bool { return anyLeaf(c, test) })
	case anyOf:
		return anyLeaf(allOf(c), test)
	case negation:
		return anyLeaf(c.of, test)
	case optional:
		return anyLeaf(c.of, test)
	case weighted:
		return anyLeaf(c.condition, test)
	}
	return test(c)
}

// constant matches all documents or none.
type constant bool

func (c constant) matches(*document) bool { return bool(c) }

// allOf is an intersection, and anyOf a union.
type (
	allOf []condition
	anyOf []condition
)

func (list allOf) matches(d *document) bool {
	d.spend(len(list))
	return !slices.ContainsFunc(list, func(c condition) bool { return !c.matches(d) })
}

func (list anyOf) matches(d *document) bool {
	d.spend(len(list))
	return slices.ContainsFunc(list, func(c condition) bool { return c.matches(d) })
}

type negation struct{ of condition }

func (n negation) matches(d *document) bool { return !n.of.matches(d) }

// optional matches all documents, and raises the score of those that match its condition.
type optional struct{ of condition }

func (optional) matches(*document) bool { return true }

// weighted multiplies the score of a condition.
type weighted struct {
	condition
	weight float64
}

// word matches a word in some of the text fields.
type word struct {
	pattern
	fields []int
	number int // position in query.words
}

func (w *word) matches(d *document) bool {
	return slices.ContainsFunc(w.fields, func(i int) bool { return w.find(d, i, d.terms(i)) >= 0 })
}

// find returns the position of the first match among some terms of a field, or -1.
func (w *word) find(d *document, field int, terms [][]byte) int {
	isWhole := w.kind == whole && len(w.text) > 0 && (w.stem == "" || d.stems.keepsFirstByte)
	for i, term := range terms {
		if isWhole && (len(term) == 0 || term[0] != w.text[0] && (w.stem == "" || term[0] != w.stem[0])) {
			continue // matchWord would take longer to say so
		}
		if term != nil && d.matchWord(&w.pattern, &d.index.Fields[field], term) {
			d.spend(1 + i)
			return i
		}
	}
	d.spend(1 + len(terms))
	return -1
}

// frequency returns the number of matches, each multiplied by the weight of its field.
func (w *word) frequency(d *document) (sum float64) {
	for _, i := range w.fields {
		terms, count := d.terms(i), 0
		for at := w.find(d, i, terms); at >= 0; at = w.find(d, i, terms) {
			count, terms = count+1, terms[at+1:]
		}
		sum += d.index.Fields[i].weigh(count)
	}
	return sum
}

// weigh multiplies a number of words by the field's weight.
func (f *Field) weigh(words int) float64 { return float64(float64(words) * f.Weight) }

// proximity matches words that are close to each other in one text. A phrase has them in order and
// without slop.
type proximity struct {
	words   []*word
	fields  []int // in which all of them are searched
	slop    int   // how many other words may be between them in total
	inOrder bool
}

func (p *proximity) add(w *word) {
	if len(p.words) == 0 {
		p.fields = w.fields
	} else if !slices.Equal(w.fields, p.words[len(p.words)-1].fields) {
		p.fields = slices.DeleteFunc(slices.Clone(p.fields), func(i int) bool { return !slices.Contains(w.fields, i) })
	}
	p.words = append(p.words, w)
}

func (p *proximity) matches(d *document) bool {
	d.spend(len(p.fields))
	for _, i := range p.fields {
		for terms := d.terms(i); len(terms) > 0; {
			end := slices.IndexFunc(terms, func(term []byte) bool { return term == nil })
			if end < 0 {
				end = len(terms)
			}
			if p.matchesText(d, i, terms[:end]) {
				return true
			}
			terms = terms[min(end+1, len(terms)):]
		}
	}
	return false
}

func (p *proximity) matchesText(d *document, field int, terms [][]byte) bool {
	return p.isClose(func(word, from int) int {
		if at := p.words[word].find(d, field, terms[from:]); at >= 0 {
			return from + at
		}
		return -1
	})
}

// isClose tries the earliest position of each word, and skips ahead if they are too far apart. find
// returns the first position of a word that is not before from, or -1.
func (p *proximity) isClose(find func(word, from int) int) bool {
	for start := 0; ; {
		first, last := math.MaxInt, start-1
		for word := range p.words {
			from := start
			if p.inOrder {
				from = last + 1
			}
			at := find(word, from)
			if at < 0 {
				return false
			}
			first, last = min(first, at), max(last, at)
		}
		if last-first+1-len(p.words) <= p.slop {
			return true
		}
		start = last + 1 - len(p.words) - p.slop // no match ends before last
	}
}

// tags matches any of several tags.
type tags struct {
	field    int
	exact    map[string]bool
	patterns []pattern
}

func (t *tags) matches(d *document) bool {
	for _, tag := range d.terms(t.field) {
		if d.spend(4 + len(tag)/bytesPerStep); t.exact[string(tag)] {
			return true
		}
		for i := range t.patterns {
			if d.matchPattern(&t.patterns[i], tag) {
				return true
			}
		}
	}
	return false
}

// numberRange matches the numbers from lo to hi, both included.
type numberRange struct {
	field  int
	lo, hi float64
}

func (r numberRange) matches(d *document) bool {
	numbers := d.field(r.field).numbers
	d.spend(len(numbers))
	return r.hasAny(numbers)
}

func (r numberRange) hasAny(numbers []float64) bool {
	for _, n := range numbers {
		if r.lo <= n && n <= r.hi {
			return true
		}
	}
	return false
}

// circle matches the points within a distance of its center.
type circle struct {
	field  int
	center geo.Point
	meters float64
}

func (c circle) matches(d *document) bool {
	v := d.field(c.field)
	return !v.invalid && c.hasAny(d, v.points)
}

func (c circle) hasAny(d *document, points []geo.Point) bool {
	d.spend(1 + len(points)*stepsPerDistance)
	return slices.ContainsFunc(points, func(p geo.Point) bool { return geo.Distance(c.center, p) <= c.meters })
}

// vectorRange matches the vectors within a distance of the query's.
type vectorRange struct {
	*queryVector
	radius float64
}

func (r *vectorRange) matches(d *document) bool {
	distance, ok := r.distanceTo(d)
	return ok && distance <= r.radius
}

// missing matches the documents without that field.
type missing int

func (m missing) matches(d *document) bool { return !d.field(int(m)).present }

// keySet matches the documents at some keys.
type keySet map[string]bool

func (s keySet) matches(d *document) bool { return s[string(d.key)] }
