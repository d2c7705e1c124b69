package search

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
)

// In a cluster, each shard computes a Part from its own documents, and one node merges the parts.
// The result equals that of a single group with all documents:
//
//	FT.SEARCH     each shard returns its first offset+count hits, or its k nearest neighbors
//	FT.AGGREGATE  each shard returns the loaded rows of its hits; the steps run after the merge
//	FT.HYBRID     each shard returns the loaded rows of its best hits by text, and then by vector
//	FT.TAGVALS    each shard returns its tags
//	FT.INFO       each shard returns its Census
//
// BM25 depends on all documents, so a ranked query takes two rounds. In the first, each shard
// returns only its Statistics. In the second, it computes scores from their sum. With the shards'
// own statistics one round would do, but a document's score would change when its slot moves.

// Part is one shard's contribution to a reply.
type Part struct {
	Slots      string // the slots whose documents it covers
	Index      string // the name of the index
	Definition string // see Index.Encode

	// Statistics is not nil in the first round of a ranked query. The part has no results then.
	Statistics *Statistics

	results []byte // see parts_encoding.go
}

// Statistics are the counts of an index on which the scores of a query depend.
type Statistics struct {
	Documents int   `json:"documents"`
	Words     []int `json:"words"`     // for each field, the words of all documents
	WithWord  []int `json:"with-word"` // for each word of the query, the documents that have it
}

// SumStatistics adds up the statistics of some parts. It returns nil if none has any.
func SumStatistics(parts []Part) (sum *Statistics) {
	add := func(sums, counts []int) []int {
		sums = append(sums, make([]int, max(len(counts)-len(sums), 0))...)
		for i, n := range counts {
			sums[i] += n
		}
		return sums
	}
	for _, p := range parts {
		if s := p.Statistics; s != nil {
			sum = cmp.Or(sum, &Statistics{})
			sum.Documents += s.Documents
			sum.Words = add(sum.Words, s.Words)
			sum.WithWord = add(sum.WithWord, s.WithWord)
		}
	}
	return sum
}

// lacksStatistics reports whether the collector has to rank, and all does not fit its query.
func (c *collector) lacksStatistics(all *Statistics) bool {
	return c.ranks && (all == nil || len(all.WithWord) != len(c.query.words) || len(all.Words) != len(c.index.Fields))
}

// statisticsPart returns the part for the first round.
func (c *collector) statisticsPart() Part {
	counted := *c.query
	counted.neighbors = 0
	c.query = &counted
	c.limit = 0
	c.limitWithScores = 0
	c.collect()
	s := &Statistics{Documents: int(c.documents), Words: c.wordTotals}
	for _, n := range c.withWord {
		s.WithWord = append(s.WithWord, int(n))
	}
	return Part{Statistics: s}
}

// adoptStatistics replaces the collector's counts with those of all shards, if it has them. Its own
// may be higher, if documents were added after the first round.
func (c *collector) adoptStatistics() {
	if c.allShards == nil {
		return
	}
	c.documents = max(c.documents, float64(c.allShards.Documents))
	for i, n := range c.allShards.Words {
		c.wordTotals[i] = max(c.wordTotals[i], n)
	}
	for i, n := range c.allShards.WithWord {
		c.withWord[i] = max(c.withWord[i], float64(n))
	}
}

// loadedHit is a hit with its properties.
type loadedHit struct {
	hit
	properties []Property
}

// Part returns a shard's part of the results. all is nil in the first round.
func (r *Request) Part(source Source, all *Statistics) Part {
	c := newCollector(r.index, r.query, source, r.ranks)
	if c.lacksStatistics(all) {
		return c.statisticsPart()
	}
	hits := r.shardHits(c, all)
	results := make([]Result, len(hits))
	if !r.NoContent {
		r.loadContent(source, hits, results)
	}
	return hitsPart(c.total, hits, func(i int) []Property { return results[i].Properties })
}

// shardHits returns those hits of one shard that may be within the LIMIT of the merged results.
func (r *Request) shardHits(c *collector, all *Statistics) []*hit {
	order, needed := r.order(c), r.offset+r.count
	if r.count == 0 {
		needed = 0
	}
	c.order = order
	c.limitWithScores = needed
	c.allShards = all
	if !r.ranks || !r.ordersByScore() {
		c.limit = needed
	}
	c.collect()
	if r.query.nearest == nil { // otherwise the merge decides which neighbors remain
		slices.SortFunc(c.hits, order)
	}
	hits := c.hits
	if r.query.nearest == nil || r.ordersByDistance() || needed == 0 {
		hits = hits[:min(needed, len(hits))]
	}
	return hits
}

// ordersByDistance reports whether the results of KNN have the nearest neighbor first.
func (r *Request) ordersByDistance() bool {
	return r.sortBy == "" || r.query.yield(r.sortBy) == 0 && !r.descending
}

// Merge is Run for the parts of all shards. It uses source only to count its costs.
func (r *Request) Merge(source Source, parts []Part) (total int, results []Result, err error) {
	defer recoverError(&err)
	total, hits := mergeHits(r.query, source, resultsDecoders(source, parts), r.order(&collector{}))
	for _, h := range hits[min(r.offset, len(hits)):min(r.offset+r.count, len(hits))] {
		results = append(results, Result{h.key, h.score, r.sortKeyOf(&h.hit), h.properties})
	}
	return total, results, nil
}

// mergeHits returns the number of matches in all parts, and their hits in order.
func mergeHits(q *query, source Source, parts []*partDecoder, order func(a, b *hit) int) (total int, hits []*loadedHit) {
	for _, d := range parts {
		total += d.integer()
		for range d.length() {
			hits = append(hits, d.hit(len(q.yields)))
		}
	}
	source.Charge(len(hits) * stepsPerSortedRow)
	if q.nearest != nil {
		slices.SortFunc(hits, func(a, b *loadedHit) int { return byDistance(&a.hit, &b.hit) })
		total, hits = min(total, q.neighbors), hits[:min(len(hits), q.neighbors)]
	}
	slices.SortFunc(hits, func(a, b *loadedHit) int { return order(&a.hit, &b.hit) })
	return total, hits
}

// Part returns the rows of a shard's documents. all is nil in the first round.
func (ag *Aggregation) Part(source Source, all *Statistics) Part {
	c := newCollector(ag.index, ag.query, source, ag.ranks)
	if c.lacksStatistics(all) {
		return c.statisticsPart()
	}
	c.allShards = all
	rows := ag.documentRows(c)
	return hitsPart(c.total, c.hits, func(i int) []Property { return rows[i] })
}

// Merge is Run for the parts of all shards. It uses source only to count its costs.
func (ag *Aggregation) Merge(source Source, parts []Part) (result [][]Property, err error) {
	defer recoverError(&err)
	order := func(a, b *hit) int { return bytes.Compare(a.key, b.key) }
	if ag.query.nearest != nil {
		order = byDistance
	}
	_, hits := mergeHits(ag.query, source, resultsDecoders(source, parts), order)
	rows := make([]row, len(hits))
	for i, h := range hits {
		rows[i] = h.properties
	}
	return ag.runSteps(rows, source)
}

// TagsPart returns the part for a shard's result of TagValues.
func TagsPart(tags []string) Part {
	var e partEncoder
	e.integer(len(tags))
	for _, tag := range tags {
		e.text(tag)
	}
	return Part{results: e}
}

// MergeTags is TagValues for the parts of all shards.
func MergeTags(source Source, parts []Part) (tags []string, err error) {
	defer recoverError(&err)
	set := map[string]bool{}
	for _, p := range parts {
		d := resultsDecoder(source, p)
		for range d.length() {
			source.Charge(stepsPerSortedRow)
			set[d.text()] = true
		}
	}
	return slices.Sorted(maps.Keys(set)), nil
}

// Part returns the part for a shard's Census.
func (c Census) Part() Part {
	var e partEncoder
	e.integer(c.Documents)
	e.integer(c.Failures)
	e.text(c.LastKey)
	e.text(c.LastError)
	e.text(string(c.State))
	for _, bytes := range c.Size.inBytes() {
		e.integer(int(*bytes))
	}
	e.integer(c.Size.Postings)
	return Part{results: e}
}

func (s *Size) inBytes() []*int64 {
	return []*int64{&s.Total, &s.Live, &s.Terms, &s.Vectors, &s.Keys, &s.Sorting}
}

// MergeCounts is Count for the parts of all shards. The State is Ready if that of each shard is.
func MergeCounts(source Source, parts []Part) (c Census, err error) {
	defer recoverError(&err)
	c.State = Ready
	for _, p := range parts {
		d := resultsDecoder(source, p)
		c.Documents += d.integer()
		c.Failures += d.integer()
		if key, text := d.text(), d.text(); text != "" && key >= c.LastKey {
			c.LastKey, c.LastError = key, text
		}
		if state := State(d.text()); state != Ready && c.State != TooLarge {
			c.State = state
		}
		for _, bytes := range c.Size.inBytes() {
			*bytes += int64(d.integer())
		}
		c.Size.Postings += d.integer()
	}
	return c, nil
}
