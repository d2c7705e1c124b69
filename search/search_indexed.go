package search

import (
	"math"
	"math/bits"
)

// This file collects the hits among the documents of an Inverted. If it has all that a hit needs,
// no document is read. Otherwise it only chooses the documents that collector.visit gets.

// collectIndexed follows the visits of the documents that are not in v.
func (c *collector) collectIndexed(v Inverted) {
	if c.ranks {
		c.addStatistics(v)
	}
	c.isCounted = true
	if c.query.nearest != nil && c.limit == 0 {
		return
	}
	if !isDecidable(c.query.root) || c.query.nearest == nil && c.limit > 0 && c.hitsNeedDocuments() {
		for i := range v.parts {
			c.loadMatches(&v.parts[i], v.parts[i].matchable())
		}
		return
	}
	if c.query.usesPositions {
		for i := range v.parts {
			c.loadMatches(&v.parts[i], v.parts[i].matchable().keep(v.parts[i].unpositioned))
		}
	}
	if c.query.nearest != nil {
		c.load(c.nearestCandidates(v))
	} else {
		c.addIndexedHits(v)
	}
}

// loadMatches visits those of some documents that may match.
func (c *collector) loadMatches(p *part, set docSet) {
	var keys [][]byte
	for doc := range (segmentMatcher{p.segment, c.document}).filter(c.query.root, set, true).all() {
		keys = append(keys, p.keys.at(doc))
	}
	c.load(keys)
}

func (c *collector) hitsNeedDocuments() bool {
	if c.sortField != noField {
		if f := &c.index.Fields[c.sortField]; f.Type != Numeric && f.Type != Geo && !f.hasSortTexts() {
			return true
		}
	}
	return c.needsDocuments || len(c.query.yields) > 0
}

// decidedMatches returns the documents that match a decidable query, except those that
// collectIndexed has read for their positions.
func (c *collector) decidedMatches(p *part) docSet {
	set := p.matchable()
	if c.query.usesPositions {
		set.subtract(p.unpositioned)
	}
	return segmentMatcher{p.segment, c.document}.filter(c.query.root, set, true)
}

func (c *collector) load(keys [][]byte) {
	c.source.Load(keys, c.index.StoredNames(), c.visiting(c.visit))
}

// addStatistics is countWords for all documents of v.
func (c *collector) addStatistics(v Inverted) {
	for i := range v.parts {
		p := &v.parts[i]
		m := segmentMatcher{p.segment, c.document}
		matchable := m.copyOf(p.live).keep(p.valid)
		c.documents += float64(matchable.count())
		for field, n := range p.wordTotals {
			c.wordTotals[field] += n
		}
		for n, w := range c.query.words {
			set := m.emptySet()
			c.spend(len(set))
			for _, field := range w.fields {
				if c.index.Fields[field].Weight > 0 {
					m.eachPostings(field, &w.pattern, set.addPostings)
				}
			}
			c.withWord[n] += float64(set.keep(matchable).count())
			m.free(set)
		}
		m.free(matchable)
	}
}

// nearestCandidates returns the keys that may be among the nearest neighbors.
func (c *collector) nearestCandidates(v Inverted) [][]byte {
	q, nearest := c.query.nearest.round(), neighbors{k: c.limit, threshold: math.Inf(1)}
	for i := range v.parts {
		p := &v.parts[i]
		set := c.decidedMatches(p)
		f := &p.fields[c.query.nearest.field]
		before := len(nearest.candidates)
		segmentMatcher{p.segment, c.document}.spendOnVectors(c.query.nearest, set)
		for doc := range set.all() {
			if lo, hi, ok := q.bounds(f, doc); ok && lo <= nearest.threshold {
				nearest.add(p.keys.at(doc), lo, hi)
			}
		}
		c.source.Reserve((len(nearest.candidates) - before) * 3 * sliceBytes)
	}
	return nearest.keys()
}

// addIndexedHits adds the hits of v without reading them. The statistics are complete, so each hit
// gets its final score at once, and only the best ones are kept.
func (c *collector) addIndexedHits(v Inverted) {
	const stepsPerHit = 5
	ranks := c.ranks
	if ranks {
		c.finishStatistics()
		c.score()
		c.ranks, c.limit = false, c.limitWithScores
	}
	var sums scoreSums
	for i := range v.parts {
		p := &v.parts[i]
		set := c.decidedMatches(p)
		n := set.count()
		c.total += n
		if n == 0 || c.limit == 0 {
			continue
		}
		if c.spend(n * stepsPerHit); ranks {
			sums.compute(c, p.segment, set)
		}
		h, rank := &c.candidate, 0
		*h = hit{}
		for doc := range set.all() {
			h.key, h.score = p.keys.at(doc), c.index.Score
			if p.scores != nil {
				h.score = p.scores[doc]
			}
			if ranks {
				h.score, rank = h.score*sums.sums[rank], rank+1
			}
			if c.sortField != noField {
				h.sortKey = p.fields[c.sortField].sortKey(doc)
			}
			c.offer(h)
		}
	}
}

// sortKey is document.sortKey.
func (f *segmentField) sortKey(doc int) Value {
	switch {
	case f.numbers.len() > 0:
		if numbers := f.numbers.at(doc); len(numbers) > 0 {
			return numberValue(numbers[0])
		}
	case f.points.len() > 0:
		if points := f.points.at(doc); len(points) > 0 {
			return numberValue(float64(points[0].Score()))
		}
	default:
		if text := f.sortTexts.at(doc); len(text) > 0 {
			return textValue(string(text[1:]))
		}
	}
	return Value{}
}

// scoreSums computes the sums of collector.score for the hits of one segment, one word at a time.
// It adds the same numbers in the same order, so the results are equal to the bit.
type scoreSums struct {
	segmentMatcher
	c      *collector
	hits   docSet
	before []int // for each 64 documents, the hits before them

	// For each hit, in order.
	sums, lengths, frequencies []float64
	counts                     []int
}

func zeroed[T any](s []T, n int) []T { return append(s[:0], make([]T, n)...) }

func (s *scoreSums) compute(c *collector, seg *segment, hits docSet) {
	s.segmentMatcher = segmentMatcher{seg, c.document}
	s.c = c
	s.hits = hits
	s.before = zeroed(s.before, len(hits))
	n := 0
	for i, word := range hits {
		s.before[i], n = n, n+bits.OnesCount64(word)
	}
	s.sums = zeroed(s.sums, n)
	s.lengths = zeroed(s.lengths, n)
	s.frequencies = zeroed(s.frequencies, n)
	s.counts = zeroed(s.counts, n)
	for i := range s.fields {
		if counts, rank := s.fields[i].wordCounts, 0; counts != nil {
			c.spend(n)
			for doc := range hits.all() {
				s.lengths[rank] += c.index.Fields[i].weigh(int(counts[doc]))
				rank++
			}
		}
	}
	s.add(c.query.root, hits, 1)
}

func (s *scoreSums) rank(doc int) int {
	return s.before[uint(doc)/64] + bits.OnesCount64(s.hits[uint(doc)/64]&(1<<(uint(doc)%64)-1))
}

// add is eachScoringWord for a set of hits that match a condition.
func (s *scoreSums) add(c condition, set docSet, weight float64) {
	if set.isEmpty() {
		return
	}
	var alternatives []condition
	switch c := c.(type) {
	case *word:
		s.addWord(c, set, weight)
	case *proximity:
		for _, w := range c.words {
			s.addWord(w, set, weight)
		}
	case weighted:
		s.add(c.condition, set, weight*c.weight)
	case allOf:
		for _, operand := range c {
			s.add(operand, set, weight)
		}
	case anyOf:
		alternatives = c
	case optional:
		alternatives = []condition{c.of}
	}
	for _, operand := range alternatives {
		if hasWords(operand) {
			matches := s.filter(operand, s.copyOf(set), true)
			s.add(operand, matches, weight)
			s.free(matches)
		}
	}
}

func (s *scoreSums) addWord(w *word, set docSet, weight float64) {
	const stepsPerScore = 2
	for _, field := range w.fields {
		f, found := &s.c.index.Fields[field], false
		s.eachPostings(field, &w.pattern, func(list []posting) {
			for _, p := range list {
				if set.has(int(p.doc)) {
					s.counts[s.rank(int(p.doc))]++
					found = true
				}
			}
		})
		if !found {
			continue
		}
		for doc := range set.all() {
			rank := s.rank(doc)
			s.frequencies[rank], s.counts[rank] = s.frequencies[rank]+f.weigh(s.counts[rank]), 0
		}
	}
	s.c.spend(len(set) + set.count()*stepsPerScore*len(w.fields))
	for doc := range set.all() {
		rank := s.rank(doc)
		s.sums[rank] += s.c.wordScore(occurrence{w.number, s.frequencies[rank], weight}, s.lengths[rank])
		s.frequencies[rank] = 0
	}
}
