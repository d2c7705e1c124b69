package search

import (
	"bytes"
	"slices"

	"github.com/zeebo/xxh3"
)

// This file is match.go for all documents of a segment at once.

// positionedWordsMax is the length of the longest proximity that a segment decides. It needs a list
// of positions for each word.
const positionedWordsMax = 32

// isDecidable reports whether segments alone show which documents match, apart from the
// unpositioned ones. They have no exact vectors.
func isDecidable(c condition) bool {
	return !anyLeaf(c, func(c condition) bool {
		switch c := c.(type) {
		case *proximity:
			return len(c.words) > positionedWordsMax
		case constant, *word, *tags, numberRange, circle, missing, keySet:
			return false
		}
		return true
	})
}

// segmentMatcher evaluates conditions on one segment.
type segmentMatcher struct {
	*segment
	d *document // it counts the steps and compares words, but is not at any document
}

// emptySet returns a temporary set. Those that are freed are used again, since allocating them
// would take a third of the time of a search for rare words.
func (m segmentMatcher) emptySet() (set docSet) {
	if last := len(m.d.freeSets) - 1; last >= 0 {
		set, m.d.freeSets = m.d.freeSets[last], m.d.freeSets[:last]
	}
	return zeroed(set, len(m.valid))
}

func (m segmentMatcher) copyOf(set docSet) docSet { return append(m.emptySet()[:0], set...) }
func (m segmentMatcher) free(temporary docSet)    { m.d.freeSets = append(m.d.freeSets, temporary) }

// keep and remove are docSet.keep and docSet.subtract, and free their second operand.
func (m segmentMatcher) keep(set, temporary docSet) {
	set.keep(temporary)
	m.free(temporary)
}

func (m segmentMatcher) remove(set, temporary docSet) {
	set.subtract(temporary)
	m.free(temporary)
}

// filter removes the documents that do not match from a set, and returns the set. Those for which
// the segment cannot tell stay if inDoubt is true.
func (m segmentMatcher) filter(c condition, set docSet, inDoubt bool) docSet {
	if m.d.spend(1 + len(set)); set.isEmpty() {
		return set
	}
	switch c := c.(type) {
	case constant:
		if !c {
			clear(set)
		}
	case allOf:
		for _, operand := range c {
			m.filter(operand, set, inDoubt)
		}
	case anyOf:
		rest, tried := m.copyOf(set), m.emptySet()
		for _, operand := range c {
			copy(tried, rest)
			rest.subtract(m.filter(operand, tried, inDoubt))
		}
		m.free(tried)
		m.remove(set, rest)
	case negation:
		m.remove(set, m.filter(c.of, m.copyOf(set), !inDoubt))
	case optional:
	case weighted:
		m.filter(c.condition, set, inDoubt)
	case *word:
		m.keep(set, m.withWord(c))
	case *proximity:
		m.filterProximity(c, set, inDoubt)
	case *tags:
		m.keep(set, m.withTags(c))
	case missing:
		set.subtract(m.fields[c].present)
	case keySet:
		m.keep(set, m.withKeys(c))
	case numberRange:
		m.filterNumbers(c, set)
	case circle:
		m.filterPoints(c, set)
	case *vectorRange:
		m.filterVectors(c, set, inDoubt)
	default:
		if !inDoubt {
			clear(set)
		}
	}
	return set
}

func (m segmentMatcher) filterProximity(p *proximity, set docSet, inDoubt bool) {
	for _, w := range p.words {
		m.filter(w, set, inDoubt)
	}
	switch {
	case len(p.words) == 1 || set.isEmpty():
	case len(p.words) <= positionedWordsMax:
		if !inDoubt {
			set.subtract(m.unpositioned)
		}
		apart := m.copyOf(set).subtract(m.unpositioned)
		for _, field := range p.fields {
			m.removeClose(p, field, apart)
		}
		m.remove(set, apart)
	case !inDoubt:
		clear(set)
	}
}

// removeClose removes the documents in which one field matches a proximity.
func (m segmentMatcher) removeClose(p *proximity, field int, set docSet) {
	const stepsPerPosition = 5
	d := m.d
	for n, w := range p.words {
		if n == len(d.positions) {
			d.positions = append(d.positions, nil)
		}
		list := d.positions[n][:0]
		m.eachPostings(field, &w.pattern, func(postings []posting) {
			for _, o := range postings {
				if set.has(int(o.doc)) {
					list = append(reserve(d.source, list, 1), uint32(o.doc)<<16|uint32(o.position))
				}
			}
		})
		d.spend(len(list) * stepsPerPosition)
		d.positions[n] = list
		if len(list) == 0 {
			return
		}
		slices.Sort(list) // a word may have several forms
	}
	for doc := range set.all() {
		if p.isClose(func(word, from int) int {
			d.spend(stepsPerPosition)
			list := d.positions[word]
			if i, _ := slices.BinarySearch(list, uint32(doc<<16+from)); i < len(list) && int(list[i]>>16) == doc {
				return int(uint16(list[i]))
			}
			return -1
		}) {
			set.remove(doc)
		}
	}
}

func (m segmentMatcher) withWord(w *word) docSet {
	set := m.emptySet()
	for _, i := range w.fields {
		m.eachPostings(i, &w.pattern, set.addPostings)
	}
	return set
}

func (s docSet) addPostings(list []posting) {
	for _, p := range list {
		s.add(int(p.doc))
	}
}

func (m segmentMatcher) withTags(t *tags) docSet {
	set := m.emptySet()
	for tag := range t.exact {
		m.eachPostings(t.field, &pattern{kind: whole, text: []byte(tag)}, set.addPostings)
	}
	for i := range t.patterns {
		m.eachPostings(t.field, &t.patterns[i], set.addPostings)
	}
	return set
}

// stepsPerTermLookup is the cost of a binary search among the terms.
const stepsPerTermLookup = 40

// eachPostings calls fn once with the postings of each term of a field that matches.
func (m segmentMatcher) eachPostings(field int, p *pattern, fn func([]posting)) {
	f := &m.fields[field]
	found := func(term int) {
		m.d.spend(len(f.postings.at(term)) / 4)
		fn(f.postings.at(term))
	}
	m.d.spend(stepsPerTermLookup + len(p.text)/bytesPerStep)
	switch p.kind {
	case whole:
		for _, term := range m.formsOfWord(field, p) {
			found(term)
		}
	case prefix:
		for term := f.firstTermFrom(p.text); term < f.terms.len() && m.d.matchPattern(p, f.terms.at(term)); term++ {
			found(term)
		}
	default:
		for term := range f.terms.len() {
			if m.d.matchPattern(p, f.terms.at(term)) {
				found(term)
			}
		}
	}
}

// formsOfWord returns the terms that match a whole word: itself, its stem, and those with that
// stem.
func (m segmentMatcher) formsOfWord(field int, p *pattern) (terms []int) {
	f := &m.fields[field]
	if term, ok := f.findTerm(p.text); ok {
		terms = append(terms, term)
	}
	if p.stem == "" {
		return terms
	}
	try := func(term int) {
		if !slices.Contains(terms, term) && m.d.matchWord(p, &m.d.index.Fields[field], f.terms.at(term)) {
			terms = append(terms, term)
		}
	}
	if stem := []byte(p.stem); !bytes.Equal(stem, p.text) {
		if term, ok := f.findTerm(stem); ok {
			try(term)
		}
	}
	hash := uint64(stemHash(p.stem))
	for i, _ := slices.BinarySearch(f.byStem, hash<<32); i < len(f.byStem) && f.byStem[i]>>32 == hash; i++ {
		try(int(uint32(f.byStem[i])))
	}
	return terms
}

func (m segmentMatcher) withKeys(keys keySet) docSet {
	set := m.emptySet()
	for key := range keys {
		m.d.spend(4 + len(key)/bytesPerStep)
		if doc, ok := m.find([]byte(key), xxh3.HashString(key)); ok {
			set.add(doc)
		}
	}
	return set
}

func (m segmentMatcher) filterNumbers(r numberRange, set docSet) {
	numbers, steps := &m.fields[r.field].numbers, 0
	for doc := range set.all() {
		list := numbers.at(doc)
		if steps += 1 + len(list); !r.hasAny(list) {
			set.remove(doc)
		}
	}
	m.d.spend(steps)
}

func (m segmentMatcher) filterPoints(c circle, set docSet) {
	for doc := range set.all() {
		if !c.hasAny(m.d, m.fields[c.field].points.at(doc)) {
			set.remove(doc)
		}
	}
}

func (m segmentMatcher) filterVectors(r *vectorRange, set docSet, inDoubt bool) {
	m.spendOnVectors(r.queryVector, set)
	q, f := r.round(), &m.fields[r.field]
	for doc := range set.all() {
		if lo, hi, ok := q.bounds(f, doc); !ok || lo > r.radius || !inDoubt && hi > r.radius {
			set.remove(doc)
		}
	}
}

// spendOnVectors counts the steps for the bounds of the distances of some documents.
func (m segmentMatcher) spendOnVectors(q *queryVector, set docSet) {
	const componentsPerStep = 32
	vectors := len(m.fields[q.field].vectors.values) * set.count() / m.len()
	m.d.spend(vectors * (4 + q.options.Dimensions/componentsPerStep))
}
