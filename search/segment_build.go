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
	usedBytes    int // about the memory that the new documents take so far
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
	const bytesPerDocument, bytesPerField = 32, 8
	doc = b.len()
	b.usedBytes += bytesPerDocument + len(key) + bytesPerField*len(b.fields)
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
		b.usedBytes += 2 * f.columnBytes(v) // a column is copied as it grows
		if b.addField(i, doc, v); f.hasWords() && (len(v.texts) > 1 || len(v.terms) > math.MaxUint16) {
			b.unpositioned.add(doc)
		}
		for position, term := range v.terms {
			if term != nil || f.Type == Tag {
				b.usedBytes += b.dictionaries[i].add(term, posting{uint16(doc), uint16(position)}, f, d.stems)
			}
		}
	}
}

// addWithoutFields adds a key that is a failure, opaque, or left out by the filter.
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
			to.vectors.values = append(to.vectors.values, quantizeStored(to.components[start:], b.vector))
		}
		to.vectors.add()
	}
}

// columnBytes returns the memory that addField needs for the values of a field.
func (f *Field) columnBytes(v *fieldValue) int {
	bytes := 8*len(v.numbers) + 16*len(v.points) + len(v.vectors)*(f.Vector.Dimensions+int(unsafe.Sizeof(storedVector{})))
	if f.hasSortTexts() && len(v.texts) > 0 {
		bytes += len(v.texts[0])
	}
	return bytes
}

func (f *Field) hasSortTexts() bool { return f.Sortable && (f.Type == Text || f.Type == Tag) }
func (f *Field) hasWords() bool     { return f.Type == Text && !f.NoIndex }
func (f *Field) hasVectors() bool   { return f.Type == Vector && !f.NoIndex }

// The memory that a dictionary takes for a term, without its text, and for each occurrence.
const (
	dictionaryTermBytes  = 100
	dictionaryEntryBytes = 16
)

// add adds one occurrence of a term in the newest document, and returns the memory that it takes.
func (d *dictionary) add(text []byte, p posting, f *Field, stems stemmer) (bytes int) {
	term, ok := d.numbers[string(text)]
	if !ok {
		if d.numbers == nil {
			d.numbers = map[string]uint32{}
		}
		t := dictionaryTerm{text: string(text)}
		if f.Type == Text && f.stems(text) {
			t.stemHash = stemHash(stems.stem(text))
		}
		term, bytes = uint32(len(d.terms)), dictionaryTermBytes+len(text)
		d.terms, d.numbers[t.text] = append(d.terms, t), term
	}
	d.terms[term].postings++
	d.entries = append(d.entries, dictionaryEntry{term, p})
	return bytes + dictionaryEntryBytes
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
	text := 0
	stemmed := 0
	for i, t := range d.terms {
		order[i] = uint32(i)
		text += len(t.text)
		stemmed = stemmed + int(t.stemHash&1)
	}
	slices.SortFunc(order, func(a, b uint32) int { return strings.Compare(d.terms[a].text, d.terms[b].text) })
	f.allocateTerms(len(d.terms), text, len(d.entries), stemmed)
	next := make([]uint32, len(d.terms)) // for each term, where its next posting goes
	for _, term := range order {
		t := &d.terms[term]
		next[term] = uint32(len(f.postings.values))
		f.terms.values, f.postings.values = append(f.terms.values, t.text...), f.postings.values[:next[term]+t.postings]
		f.endTerm(t.stemHash)
	}
	slices.Sort(f.byStem)
	for _, e := range d.entries {
		f.postings.values[next[e.term]] = e.posting
		next[e.term]++
	}
}

// allocateTerms makes space for a number of terms, with that many bytes, postings and stems in all.
func (f *segmentField) allocateTerms(terms, text, postings, stemmed int) {
	f.terms = lists[byte]{make([]byte, 0, text), make([]uint32, 0, terms)}
	f.postings = lists[posting]{make([]posting, 0, postings), make([]uint32, 0, terms)}
	f.byStem = make([]uint64, 0, stemmed)
}

// endTerm completes a term whose text and postings have been appended.
func (f *segmentField) endTerm(stemHash uint32) {
	if stemHash != 0 {
		f.byStem = append(f.byStem, uint64(stemHash)<<32|uint64(f.terms.len()))
	}
	f.terms.add()
	f.postings.add()
}

// documentStepsMax is the work above which a document is opaque: that of a text of about 30 MB.
const documentStepsMax = 32 << 20

// builderLimits bound the memory that an update needs in addition to the index. They are fractions
// of what all indexes may take.
type builderLimits struct {
	documentBytes int   // a document that needs more is opaque; a word needs about 40 bytes
	segmentBytes  int   // a new segment ends when building it takes this much
	fullBytes     int64 // a segment of this size is not merged with others
}

func builderLimitsOf(indexBytesMax int64) builderLimits {
	return builderLimits{
		documentBytes: int(min(max(indexBytesMax/16, 4<<20), 80<<20)),
		segmentBytes:  int(min(max(indexBytesMax/32, 1<<20), 32<<20)),
		fullBytes:     min(max(indexBytesMax/128, 1<<20), fullSegment*bytesPerUnit),
	}
}

// Builder collects new versions of documents for Inverted.Update.
type Builder struct {
	limits        builderLimits
	document      *document
	budget        documentBudget
	current       *segmentBuilder
	finished      []part
	finishedBytes int64
}

// documentBudget is the Source of a Builder's document. It only counts.
type documentBudget struct {
	Source
	steps, bytes, bytesMax int
}

// overBudget is the panic of a documentBudget.
type overBudget struct{}

func (b *documentBudget) Charge(steps int) {
	b.steps += steps
	if b.steps > documentStepsMax {
		panic(overBudget{})
	}
}

func (b *documentBudget) Reserve(bytes int) {
	b.bytes += bytes
	if b.bytes > b.bytesMax {
		panic(overBudget{})
	}
}

// NewBuilder returns an empty Builder. indexBytesMax is the memory that all indexes may take.
func NewBuilder(x *Index, indexBytesMax int64) *Builder {
	b := &Builder{limits: builderLimitsOf(indexBytesMax), current: newSegmentBuilder(x)}
	b.document, b.budget.bytesMax = newDocument(x, &b.budget), b.limits.documentBytes
	return b
}

// Bytes returns the size of the segments that are complete.
func (b *Builder) Bytes() int64 { return b.finishedBytes }

// HasFullSegment reports whether the Builder has enough for an Update. Its memory is not counted
// anywhere until then.
func (b *Builder) HasFullSegment() bool { return b.finishedBytes >= b.limits.fullBytes }

// Add adds a document, whose values are those of Index.StoredNames. deadline is when the key or its
// first field expires, or 0. Each key may be added once.
func (b *Builder) Add(key []byte, values [][]byte, deadline int64) {
	s, deadline := b.current, cmp.Or(deadline, never)
	switch invalid, score, ok := b.decode(key, values); {
	case !ok:
		s.opaque = append(s.opaque, s.addWithoutFields(key, deadline))
	case invalid == failsFilter: // the expiry of a field may change that
		s.addWithoutFields(key, deadline)
	case invalid != noField:
		s.failures = append(s.failures, failure{s.addWithoutFields(key, deadline), uint16(invalid)})
	default:
		s.addValid(b.document, deadline, score)
	}
	if s.usedBytes > b.limits.segmentBytes || s.len() == fullSegment {
		b.finishSegment()
	}
}

// failsFilter takes the place of an invalid field for a key that the index's FILTER leaves out.
const failsFilter = noField - 1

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
	if d.moveTo(key, values); !d.passesFilter() {
		return failsFilter, 0, true
	}
	if f := d.invalidField(); f != nil {
		return d.index.field(f.Name), 0, true
	}
	columnBytes := 0
	for i := range d.fields {
		f := &d.index.Fields[i]
		if f.hasWords() || f.Type == Tag {
			d.terms(i)
		}
		columnBytes += f.columnBytes(d.field(i))
	}
	return noField, d.baseScore(), columnBytes <= b.limits.documentBytes
}

func (b *Builder) finishSegment() {
	s := b.current
	if s.len() == 0 {
		return
	}
	for i := range s.fields {
		s.dictionaries[i].store(&s.fields[i])
	}
	p := s.finish()
	b.current = newSegmentBuilder(s.index)
	b.finished = append(b.finished, p)
	b.finishedBytes += p.bytes
}
