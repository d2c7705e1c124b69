package search

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"unsafe"
)

// segmentBuilder makes a segment of new documents, or of those of other segments.
type segmentBuilder struct {
	index *Index
	segment
	dictionaries []dictionary // for each field
	vector       []float64
}

// dictionary collects the terms of one field.
type dictionary struct {
	numbers map[string]uint32 // positions in terms
	terms   []dictionaryTerm
	entries []dictionaryEntry // in the order in which they were added
}

type dictionaryTerm struct {
	text     string
	stemHash uint32 // 0 if it is not stemmed
	postings uint32 // how many entries it has
}

type dictionaryEntry struct {
	term uint32
	posting
}

func newSegmentBuilder(x *Index) *segmentBuilder {
	b := &segmentBuilder{index: x, dictionaries: make([]dictionary, len(x.Fields))}
	b.fields, b.firstDeadline = make([]segmentField, len(x.Fields)), never
	return b
}

func (b *segmentBuilder) addKey(key []byte, deadline int64, valid bool) (doc int) {
	doc = b.len()
	b.keys.add(key...)
	b.valid.extend(doc, valid)
	b.unpositioned.extend(doc, false)
	b.deadlines, b.firstDeadline = append(b.deadlines, deadline), min(b.firstDeadline, deadline)
	return doc
}

// addValid adds a document whose fields are decoded.
func (b *segmentBuilder) addValid(d *document, deadline int64, score float64) {
	doc := b.addKey(d.key, deadline, true)
	b.scores = append(b.scores, score)
	for i := range b.fields {
		f, v := &b.index.Fields[i], d.field(i)
		if b.addField(i, doc, v); f.hasWords() && (len(v.texts) > 1 || len(v.terms) > math.MaxUint16) {
			b.unpositioned.add(doc)
		}
		for position, term := range v.terms {
			if term != nil || f.Type == Tag {
				b.dictionaries[i].add(term, posting{uint16(doc), uint16(position)}, f, d.stems)
			}
		}
	}
}

// addWithoutFields adds a failure or an opaque document.
func (b *segmentBuilder) addWithoutFields(key []byte, deadline int64) (doc uint16) {
	n := b.addKey(key, deadline, false)
	b.scores = append(b.scores, 0)
	for i := range b.fields {
		b.addField(i, n, &fieldValue{})
	}
	return uint16(n)
}

func (b *segmentBuilder) addField(i, doc int, v *fieldValue) {
	f, to := &b.index.Fields[i], &b.fields[i]
	if f.IndexMissing {
		to.present.extend(doc, v.present)
	}
	if f.hasSortTexts() {
		if len(v.texts) > 0 {
			to.sortTexts.values = f.appendSortText(append(to.sortTexts.values, 0), v.texts[0])
		}
		to.sortTexts.add()
	}
	switch {
	case f.Type == Numeric:
		to.numbers.add(v.numbers...)
	case f.Type == Geo:
		to.points.add(v.points...)
	case f.hasWords():
		to.wordCounts = append(to.wordCounts, uint32(v.wordCount()))
	case f.hasVectors():
		b.vector = slices.Grow(b.vector[:0], f.Vector.Dimensions)[:f.Vector.Dimensions]
		for _, stored := range v.vectors {
			f.Vector.decodeStored(b.vector, stored, b.index.OnJSON)
			start := len(to.components)
			to.components = append(to.components, make([]int8, len(b.vector))...)
			to.vectors.values = append(to.vectors.values, quantize(to.components[start:], b.vector, math.MaxInt8))
		}
		to.vectors.add()
	}
}

func (f *Field) hasSortTexts() bool { return f.Sortable && (f.Type == Text || f.Type == Tag) }
func (f *Field) hasWords() bool     { return f.Type == Text && !f.NoIndex }
func (f *Field) hasVectors() bool   { return f.Type == Vector && !f.NoIndex }

// add adds one occurrence of a term in the newest document.
func (d *dictionary) add(text []byte, p posting, f *Field, stems stemmer) {
	term, ok := d.numbers[string(text)]
	if !ok {
		var hash uint32
		if f.Type == Text && f.stems(text) {
			hash = stemHash(stems.stem(text))
		}
		term = d.addTerm(text, hash)
	}
	d.addPosting(term, p)
}

func (d *dictionary) addTerm(text []byte, stemHash uint32) (term uint32) {
	if d.numbers == nil {
		d.numbers = map[string]uint32{}
	}
	term = uint32(len(d.terms))
	d.terms = append(d.terms, dictionaryTerm{text: string(text), stemHash: stemHash})
	d.numbers[d.terms[term].text] = term
	return term
}

func (d *dictionary) addPosting(term uint32, p posting) {
	d.terms[term].postings++
	d.entries = append(d.entries, dictionaryEntry{term, p})
}

// addPart adds the live documents of another segment.
func (b *segmentBuilder) addPart(p *part) {
	numbers := make([]uint16, p.len()) // the new number of each live document
	for old := range p.live.all() {
		deadline := int64(never)
		if p.deadlines != nil {
			deadline = p.deadlines[old]
		}
		doc := b.addKey(p.keys.at(old), deadline, p.valid.has(old))
		if p.unpositioned.has(old) {
			b.unpositioned.add(doc)
		}
		if numbers[old] = uint16(doc); p.scores != nil {
			b.scores = append(b.scores, p.scores[old])
		}
		for i := range b.fields {
			b.copyField(i, doc, &p.fields[i], old)
		}
	}
	for _, f := range p.failures {
		if p.live.has(int(f.doc)) {
			b.failures = append(b.failures, failure{numbers[f.doc], f.field})
		}
	}
	for _, doc := range p.opaque {
		if p.live.has(int(doc)) {
			b.opaque = append(b.opaque, numbers[doc])
		}
	}
	for i := range b.dictionaries {
		b.dictionaries[i].addLive(&p.fields[i], p.live, numbers)
	}
}

func (b *segmentBuilder) copyField(i, doc int, from *segmentField, old int) {
	f, to := &b.index.Fields[i], &b.fields[i]
	if f.IndexMissing {
		to.present.extend(doc, from.present.has(old))
	}
	if f.hasSortTexts() {
		to.sortTexts.add(from.sortTexts.at(old)...)
	}
	switch {
	case f.Type == Numeric:
		to.numbers.add(from.numbers.at(old)...)
	case f.Type == Geo:
		to.points.add(from.points.at(old)...)
	case f.hasWords():
		to.wordCounts = append(to.wordCounts, from.wordCounts[old])
	case f.hasVectors():
		start, end := from.vectors.bounds(old)
		to.components = append(to.components, from.components[int(start)*f.Vector.Dimensions:int(end)*f.Vector.Dimensions]...)
		to.vectors.add(from.vectors.at(old)...)
	}
}

// addLive adds the postings of live documents, under their new numbers.
func (d *dictionary) addLive(from *segmentField, live docSet, numbers []uint16) {
	stemHashes := make([]uint32, from.terms.len())
	for _, entry := range from.byStem {
		stemHashes[uint32(entry)] = uint32(entry >> 32)
	}
	for old := range from.terms.len() {
		term, exists := d.numbers[string(from.terms.at(old))]
		for _, p := range from.postings.at(old) {
			if !live.has(int(p.doc)) {
				continue
			}
			if !exists {
				term, exists = d.addTerm(from.terms.at(old), stemHashes[old]), true
			}
			d.addPosting(term, posting{numbers[p.doc], p.position})
		}
	}
}

// finish returns the segment, with all documents live.
func (b *segmentBuilder) finish() part {
	s := b.segment
	if s.buildKeyTable(); s.firstDeadline == never {
		s.deadlines = nil
	}
	if b.index.ScoreField == "" {
		s.scores = nil
	}
	s.bytes = int64(unsafe.Sizeof(s)) + s.keys.trim() + trim(&s.keyTable) + 2*trim(&s.valid) + trim(&s.failures) + trim(&s.opaque) +
		trim(&s.unpositioned) + trim(&s.deadlines) + trim(&s.scores) + trim(&s.fields)
	p := part{segment: &s, live: newDocSet(s.len()), liveCount: s.len(), wordTotals: make([]int, len(s.fields))}
	for i := range s.fields {
		f := &s.fields[i]
		b.dictionaries[i].store(f)
		s.bytes += trim(&f.present) + f.numbers.trim() + f.points.trim() + f.sortTexts.trim() + trim(&f.wordCounts) + f.vectors.trim() +
			trim(&f.components) + f.terms.trim() + f.postings.trim() + trim(&f.byStem)
		for _, n := range f.wordCounts {
			p.wordTotals[i] += int(n)
		}
	}
	for doc := range s.len() {
		p.live.add(doc)
	}
	return p
}

// store sorts the terms, and groups the postings by term.
func (d *dictionary) store(f *segmentField) {
	order := make([]uint32, len(d.terms))
	for i := range order {
		order[i] = uint32(i)
	}
	slices.SortFunc(order, func(a, b uint32) int { return strings.Compare(d.terms[a].text, d.terms[b].text) })
	next := make([]uint32, len(d.terms)) // for each term, where its next posting goes
	end := uint32(0)
	for rank, term := range order {
		t := &d.terms[term]
		next[term], end = end, end+t.postings
		f.terms.values = append(f.terms.values, t.text...)
		f.terms.add()
		if f.postings.ends = append(f.postings.ends, end); t.stemHash != 0 {
			f.byStem = append(f.byStem, uint64(t.stemHash)<<32|uint64(rank))
		}
	}
	slices.Sort(f.byStem)
	f.postings.values = make([]posting, end)
	for _, e := range d.entries {
		f.postings.values[next[e.term]] = e.posting
		next[e.term]++
	}
}

// Limits of indexing.
const (
	// A document that takes more than this is opaque: about 30 MB, or two million words.
	documentStepsMax = 32 << 20
	documentBytesMax = 80 << 20

	// builtStepsMax ends a new segment. It keeps the builder's memory small, and offsets within 32
	// bits.
	builtStepsMax = 16 << 20
)

// Builder collects new versions of documents for Inverted.Update.
type Builder struct {
	document *document
	budget   documentBudget
	current  *segmentBuilder
	steps    int // that the documents of current took
	finished []part
}

// documentBudget is the Source of a Builder's document. It only counts.
type documentBudget struct {
	Source
	steps, bytes int
}

// overBudget is the panic of a documentBudget.
type overBudget struct{}

func (b *documentBudget) Charge(steps int) {
	if b.steps += steps; b.steps > documentStepsMax {
		panic(overBudget{})
	}
}

func (b *documentBudget) Reserve(bytes int) {
	if b.bytes += bytes; b.bytes > documentBytesMax {
		panic(overBudget{})
	}
}

// NewBuilder returns an empty Builder.
func NewBuilder(x *Index) *Builder {
	b := &Builder{current: newSegmentBuilder(x)}
	b.document = newDocument(x, &b.budget)
	return b
}

// Add adds a document, whose values are those of Index.StoredNames. deadline is when the key or its
// first field expires, or 0. Each key may be added once.
func (b *Builder) Add(key []byte, values [][]byte, deadline int64) {
	s, deadline := b.current, cmp.Or(deadline, never)
	switch invalid, score, ok := b.decode(key, values); {
	case !ok:
		s.opaque = append(s.opaque, s.addWithoutFields(key, deadline))
	case invalid != noField:
		s.failures = append(s.failures, failure{s.addWithoutFields(key, deadline), uint16(invalid)})
	default:
		s.addValid(b.document, deadline, score)
	}
	if b.steps += b.budget.steps + len(key); b.steps > builtStepsMax || s.len() == fullSegment {
		b.finishSegment()
	}
}

// decode does all that may be expensive for a document. ok is false if it is too expensive.
func (b *Builder) decode(key []byte, values [][]byte) (invalid int, score float64, ok bool) {
	d := b.document
	defer func() {
		if reason := recover(); reason == (overBudget{}) {
			b.budget.bytes, b.document = 0, newDocument(d.index, &b.budget)
		} else if reason != nil {
			panic(reason)
		}
	}()
	b.budget.steps = 0
	d.moveTo(key, values)
	if f := d.invalidField(); f != nil {
		return d.index.field(f.Name), 0, true
	}
	for i := range d.fields {
		f, v := &d.index.Fields[i], d.field(i)
		if f.hasWords() || f.Type == Tag {
			d.terms(i)
		}
		if d.spend(len(v.vectors) * (f.Vector.Dimensions + bytesPerStep)); f.hasSortTexts() && len(v.texts) > 0 {
			d.spend(len(v.texts[0]))
		}
	}
	return noField, d.baseScore(), true
}

func (b *Builder) finishSegment() {
	if b.current.len() > 0 {
		b.finished = append(b.finished, b.current.finish())
		b.current, b.steps = newSegmentBuilder(b.document.index), 0
	}
}
