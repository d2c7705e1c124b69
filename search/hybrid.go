package search

import (
	"bytes"
	"cmp"
	"slices"
)

// FT.HYBRID runs two searches, one by text and one by vector, and takes the best hits of each. A
// document gets a combined score from its hits, and becomes a row for the steps of FT.AGGREGATE.
//
//	RRF      the sum of 1 / (constant + rank), where the best hit of a search has the rank 1
//	LINEAR   alpha * the score of the text + beta * the similarity of the vector

// The two searches, as positions in the arrays of a Hybrid.
const (
	byText = iota
	byVector
	hybridSearches
)

// Hybrid is a parsed FT.HYBRID.
type Hybrid struct {
	pipeline *Aggregation // it has no query
	searches [hybridSearches]*Request

	window   int // how many hits of each search count
	isLinear bool
	constant float64                 // of RRF
	weights  [hybridSearches]float64 // of LINEAR

	// The properties that YIELD_SCORE_AS names, or "".
	scoreNames   [hybridSearches]string
	combinedName string
}

// hybridHits are the best hits of each search, in order.
type hybridHits [hybridSearches][]*loadedHit

// Run returns the number of rows before LIMIT, and the rows of the last step.
func (h *Hybrid) Run(source Source) (total int, rows [][]Property, err error) {
	defer recoverError(&err)
	var hits hybridHits
	for i, r := range h.searches {
		hits[i] = h.load(source, r.shardHits(newCollector(r.index, r.query, source, r.ranks), nil))
	}
	return h.finish(source, hits)
}

// Part returns a shard's best hits. all is nil in the first round.
func (h *Hybrid) Part(source Source, all *Statistics) (part Part) {
	for _, r := range h.searches {
		c := newCollector(r.index, r.query, source, r.ranks)
		if c.lacksStatistics(all) { // only the first search ranks
			return c.statisticsPart()
		}
		hits := r.shardHits(c, all)
		loaded := h.load(source, hits)
		part.results = append(part.results, hitsPart(c.total, hits, func(i int) []Property { return loaded[i].properties }).results...)
	}
	return part
}

// Merge is Run for the parts of all shards. It uses source only to count its costs.
func (h *Hybrid) Merge(source Source, parts []Part) (total int, rows [][]Property, err error) {
	defer recoverError(&err)
	var hits hybridHits
	decoders := resultsDecoders(source, parts)
	for i, r := range h.searches {
		_, merged := mergeHits(r.query, source, decoders, r.order(&collector{}))
		hits[i] = merged[:min(len(merged), h.window)]
	}
	return h.finish(source, hits)
}

func (h *Hybrid) load(source Source, hits []*hit) (loaded []*loadedHit) {
	l := h.pipeline.loader
	l.source, l.asArrays = source, h.pipeline.dialect >= 3
	l.load(keysOf(hits), func(properties []Property) { loaded = append(loaded, &loadedHit{*hits[len(loaded)], properties}) })
	return loaded
}

// combinedHit is a document that one of the searches has found, or both.
type combinedHit struct {
	*loadedHit
	scores   [hybridSearches]Value // null for a search that has not found it
	combined float64
}

func (h *Hybrid) finish(source Source, hits hybridHits) (total int, result [][]Property, err error) {
	var rows []row
	for _, c := range h.combine(source, hits) {
		rows = append(rows, h.rowOf(c))
	}
	result, err = h.pipeline.runSteps(rows, source)
	return len(result) + h.pipeline.Skipped, result, err
}

// combine returns the documents by their combined scores. Ties are ordered by key.
func (h *Hybrid) combine(source Source, hits hybridHits) (list []*combinedHit) {
	const combinedHitBytes = 3 * hitBytes // with the scores in its row
	byKey := map[string]*combinedHit{}
	for search := range hits {
		source.Charge(len(hits[search]) * stepsPerSortedRow)
		for i, found := range hits[search] {
			c := byKey[string(found.key)]
			if c == nil {
				source.Reserve(combinedHitBytes + 2*len(found.key))
				c = &combinedHit{loadedHit: found}
				byKey[string(found.key)], list = c, append(list, c)
			}
			score := found.score
			if search == byVector {
				score = h.searches[byVector].query.nearest.options.similarity(found.distances[0].Number)
			}
			c.scores[search] = numberValue(score)
			if h.isLinear {
				c.combined += float64(h.weights[search] * score)
			} else {
				c.combined += 1 / (h.constant + float64(i+1))
			}
		}
	}
	slices.SortFunc(list, func(a, b *combinedHit) int {
		return cmp.Or(cmp.Compare(b.combined, a.combined), bytes.Compare(a.key, b.key))
	})
	return list
}

// similarity converts a distance to a score that is higher for nearer vectors. For vectors of
// length 1, it is between 0 and 1.
func (o *VectorOptions) similarity(distance float64) float64 {
	if o.Metric == "L2" {
		return 1 / (1 + distance)
	}
	return (2 - distance) / 2
}

func (h *Hybrid) rowOf(c *combinedHit) row {
	var scores row
	for search, name := range h.scoreNames {
		if name != "" {
			scores = append(scores, Property{name, c.scores[search]})
		}
	}
	if h.combinedName != "" {
		scores = append(scores, Property{h.combinedName, numberValue(c.combined)})
	}
	for i, p := range h.pipeline.loader.projections {
		switch {
		case i >= len(c.properties):
			panic(errPart)
		case p.source == keyProperty:
			c.properties[i].Value = textValue(string(c.key))
		case p.source == scoreProperty:
			c.properties[i].Value = numberValue(c.combined)
		case h.yields(p.source):
			c.properties[i].Value = scores.get(p.source)
		}
	}
	return append(scores, c.properties...)
}

// yields reports whether a property is named by YIELD_SCORE_AS.
func (h *Hybrid) yields(name string) bool {
	return name != "" && (name == h.combinedName || slices.Contains(h.scoreNames[:], name))
}
