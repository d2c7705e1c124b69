package search

import (
	"math"
	"slices"

	"github.com/redoubt-db/redoubt/internal/exact"
)

// This file has the scorers other than BM25STD, which search.go computes.
//
//	BM25            the older name of BM25STD
//	BM25STD.TANH    tanh(BM25STD / factor), which is between 0 and 1
//	TFIDF           the sum of frequency * idf, divided by the frequency of the document's most
//	                frequent word, and by the distance between the words of the query
//	TFIDF.DOCNORM   the same, but divided by the document's number of words
//	DISMAX          the sum of the frequencies; of alternatives, only the highest counts

// scorer is the way in which a query's words determine scores. The zero scorer is BM25STD.
type scorer struct {
	formula    formula
	tanhFactor float64 // if it is not 0, scores are mapped to the range from 0 to 1
}

type formula uint8

const (
	okapi formula = iota
	tfidfByMaxFrequency
	tfidfByLength
	dismax
)

// Bounds of BM25STD_TANH_FACTOR, as in Redis.
const (
	tanhFactorDefault = 4
	tanhFactorMax     = 10_000
)

func (o *queryOptions) namedScorer() (scorer, error) {
	switch o.scorer {
	case "BM25STD", "BM25":
		return scorer{}, nil
	case "BM25STD.TANH":
		return scorer{tanhFactor: float64(o.tanhFactor)}, nil
	case "TFIDF":
		return scorer{formula: tfidfByMaxFrequency}, nil
	case "TFIDF.DOCNORM":
		return scorer{formula: tfidfByLength}, nil
	case "DISMAX":
		return scorer{formula: dismax}, nil
	}
	return scorer{}, unsupported("SCORER " + o.scorer)
}

// weigh applies the part of the formula that needs the document d, which is that of the hit.
func (s scorer) weigh(h *hit, q *query, d *document) {
	switch s.formula {
	case dismax:
		h.score = disjunctionMax(q.root, d)
	case tfidfByMaxFrequency:
		h.score /= float64(max(d.highestFrequency(), 1) * d.spread(q))
	case tfidfByLength:
		h.score /= float64(max(h.length, 1) * d.spread(q))
	}
}

// finish returns the score of a hit that weigh has seen. bm25 is its sum by that formula, and
// withWord says how many of the documents have each word.
func (s scorer) finish(h *hit, bm25, documents float64, withWord []float64) float64 {
	switch {
	case s.formula == dismax:
		return h.score
	case s.formula != okapi:
		sum := 0.0
		for _, o := range h.occurrences {
			sum += float64(o.weight * o.frequency * math.Logb(1+documents/max(withWord[o.word], 1)))
		}
		return h.score * sum
	case s.tanhFactor != 0:
		return 1 - 2/(exact.Exp(2*h.score*bm25/s.tanhFactor)+1)
	}
	return h.score * bm25
}

// disjunctionMax returns the score by DISMAX of a condition that d matches.
func disjunctionMax(c condition, d *document) (score float64) {
	switch c := c.(type) {
	case *word:
		return c.frequency(d)
	case *proximity:
		for _, w := range c.words {
			score += w.frequency(d)
		}
	case weighted:
		return float64(c.weight * disjunctionMax(c.condition, d))
	case allOf:
		for _, operand := range c {
			score += disjunctionMax(operand, d)
		}
	case anyOf:
		for _, operand := range c {
			if operand.matches(d) {
				score = max(score, disjunctionMax(operand, d))
			}
		}
	case optional:
		return disjunctionMax(anyOf{c.of}, d)
	}
	return score
}

// highestFrequency returns how often the document has its most frequent word. Each occurrence
// counts with the weight of its field.
func (d *document) highestFrequency() (highest float64) {
	frequencies := map[string]float64{}
	for i := range d.index.Fields {
		f := &d.index.Fields[i]
		if f.Type != Text || f.NoIndex {
			continue
		}
		d.spend(len(d.terms(i)) * stepsPerSortedRow)
		for _, term := range d.terms(i) {
			if term != nil {
				frequencies[string(term)] += f.Weight
				highest = max(highest, frequencies[string(term)])
			}
		}
	}
	return highest
}

// spread says how far apart the words of a query are in the document: the square root, rounded
// down, of the sum of the squared distances between consecutive words. It is at least 1.
func (d *document) spread(q *query) float64 {
	var previous []int
	squares := 0.0
	eachScoringWord(q.root, d, 1, func(w *word, _ float64) {
		positions := w.positions(d)
		if len(previous) > 0 && len(positions) > 0 {
			distance := float64(smallestDistance(previous, positions))
			squares += float64(distance * distance)
		}
		previous = positions
	})
	return max(math.Floor(math.Sqrt(squares)), 1)
}

// positions returns where a word matches, if the words of all text fields are numbered in order.
func (w *word) positions(d *document) (list []int) {
	start := 0
	for i := range d.index.Fields {
		if f := &d.index.Fields[i]; f.Type != Text || f.NoIndex {
			continue
		}
		terms := d.terms(i)
		if d.spend(1 + len(w.fields)/bytesPerStep); slices.Contains(w.fields, i) {
			for at := range terms {
				if w.find(d, i, terms[at:at+1]) == 0 {
					list = append(list, start+at)
				}
			}
		}
		start += len(terms)
	}
	return list
}

// smallestDistance returns the least difference between a number in a and one in b. Both are
// sorted.
func smallestDistance(a, b []int) int {
	smallest := math.MaxInt
	for len(a) > 0 && len(b) > 0 {
		if a[0] > b[0] {
			a, b = b, a
		}
		smallest, a = min(smallest, b[0]-a[0]), a[1:]
	}
	return smallest
}
