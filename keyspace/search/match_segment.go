package search

import (
	"bytes"
	"slices"

	"github.com/zeebo/xxh3"
)

// This file is match.go for all documents of a segment at once.

// isDecidable reports whether segments alone show which documents match. They have neither the
// positions of words nor exact vectors.
func isDecidable(c condition) bool {
	switch c := c.(type) {
	case allOf:
		return !slices.ContainsFunc(c, func(c condition) bool { return !isDecidable(c) })
	case anyOf:
		return isDecidable(allOf(c))
	case negation:
		return isDecidable(c.of)
	case optional:
		return isDecidable(c.of)
	case weighted:
		return isDecidable(c.condition)
	case *proximity:
		return len(c.words) == 1
	case constant, *word, *tags, numberRange, circle, missing, keySet:
		return true
	}
	return false
}

// segmentMatcher evaluates conditions on one segment.
type segmentMatcher struct {
	*segment
	d *document // it counts the steps and compares words, but is not at any document
}

// filter removes the documents that do not match from a set, and returns the set. Those for which
// the segment cannot tell stay if inDoubt is true.
func (m segmentMatcher) filter(c condition, set docSet, inDoubt bool) docSet {
	m.d.spend(1 + len(set))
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
		rest := slices.Clone(set)
		for _, operand := range c {
			rest.subtract(m.filter(operand, slices.Clone(rest), inDoubt))
		}
		set.subtract(rest)
	case negation:
		set.subtract(m.filter(c.of, slices.Clone(set), !inDoubt))
	case optional:
	case weighted:
		m.filter(c.condition, set, inDoubt)
	case *word:
		set.keep(m.withWord(c))
	case *proximity:
		if !inDoubt && len(c.words) > 1 {
			clear(set)
			break
		}
		for _, w := range c.words {
			m.filter(w, set, inDoubt)
		}
	case *tags:
		set.keep(m.withTags(c))
	case missing:
		set.subtract(m.fields[c].present)
	case keySet:
		set.keep(m.withKeys(c))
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

func (m segmentMatcher) withWord(w *word) docSet {
	set := newDocSet(m.len())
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
	set := newDocSet(m.len())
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
	set := newDocSet(m.len())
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
