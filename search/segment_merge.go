package search

import (
	"bytes"
	"slices"
)

// mergeParts returns one segment with the live documents of several. It allocates little more than
// the result takes.
func mergeParts(x *Index, parts []part) part {
	b := newSegmentBuilder(x)
	for i := range b.fields {
		components := 0
		for _, p := range parts {
			components += len(p.fields[i].components) * p.liveCount / p.len()
		}
		b.fields[i].components = make([]int8, 0, components)
	}
	readers := make([]termReader, len(parts))
	for i := range parts {
		readers[i] = termReader{live: parts[i].live, numbers: b.addPart(&parts[i])}
	}
	for i := range b.fields {
		for j := range readers {
			readers[j].reset(&parts[j].fields[i])
		}
		b.fields[i].mergeTerms(readers)
	}
	return b.finish()
}

// addPart adds the live documents of another segment without their terms, and returns their new
// numbers.
func (b *segmentBuilder) addPart(p *part) (numbers []uint16) {
	numbers = make([]uint16, p.len())
	for old := range p.live.all() {
		deadline := int64(never)
		if p.deadlines != nil {
			deadline = p.deadlines[old]
		}
		doc := b.addKey(p.keys.at(old), deadline, p.valid.has(old))
		if p.unpositioned.has(old) {
			b.unpositioned.add(doc)
		}
		numbers[old] = uint16(doc)
		if p.scores != nil {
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
	return numbers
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

// termReader reads the terms of one field of a segment in order.
type termReader struct {
	live    docSet
	numbers []uint16 // the new number of each live document

	field      *segmentField
	stemHashes []uint32 // for each term
	next       int
}

func (r *termReader) reset(f *segmentField) {
	r.field = f
	r.stemHashes = zeroed(r.stemHashes, f.terms.len())
	r.next = 0
	for _, entry := range f.byStem {
		r.stemHashes[uint32(entry)] = uint32(entry >> 32)
	}
}

func (r *termReader) peek() (term []byte, ok bool) {
	if r.next == r.field.terms.len() {
		return nil, false
	}
	return r.field.terms.at(r.next), true
}

// take appends the postings of the next term that belong to live documents.
func (r *termReader) take(postings []posting) (_ []posting, stemHash uint32) {
	for _, p := range r.field.postings.at(r.next) {
		if r.live.has(int(p.doc)) {
			postings = append(postings, posting{r.numbers[p.doc], p.position})
		}
	}
	r.next++
	return postings, r.stemHashes[r.next-1]
}

// mergeTerms stores the terms of some readers, whose documents are in ascending order.
func (f *segmentField) mergeTerms(readers []termReader) {
	var terms, text, postings, stemmed int
	for _, r := range readers {
		terms, text = terms+r.field.terms.len(), text+len(r.field.terms.values)
		postings, stemmed = postings+len(r.field.postings.values), stemmed+len(r.field.byStem)
	}
	f.allocateTerms(terms, text, postings, stemmed)
	for term, ok := firstTerm(readers); ok; term, ok = firstTerm(readers) {
		before, hash := len(f.postings.values), uint32(0)
		for i := range readers {
			if next, ok := readers[i].peek(); ok && bytes.Equal(next, term) {
				f.postings.values, hash = readers[i].take(f.postings.values)
			}
		}
		if len(f.postings.values) > before {
			f.terms.values = append(f.terms.values, term...)
			f.endTerm(hash)
		}
	}
	slices.Sort(f.byStem)
}

// firstTerm returns the lowest of the readers' next terms.
func firstTerm(readers []termReader) (first []byte, found bool) {
	for i := range readers {
		if term, ok := readers[i].peek(); ok && (!found || bytes.Compare(term, first) < 0) {
			first, found = term, true
		}
	}
	return first, found
}
