package search

import (
	"bytes"
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/redoubt-db/redoubt/internal/exact"
)

// hit is a document that matches.
type hit struct {
	key       []byte
	distances []Value // one for each of query.yields
	sortKey   Value
	score     float64

	// What the score depends on, until the statistics of all documents are known.
	length      float64
	occurrences []occurrence
}

// occurrence says how often a word of the query is in a document.
type occurrence struct {
	word              int
	frequency, weight float64
}

// hitBytes is about the memory of a hit, without its texts and lists.
const hitBytes = 200

func (h *hit) size() int {
	return hitBytes + len(h.key) + len(h.sortKey.Text) + 72*len(h.distances) + 24*cap(h.occurrences)
}

// collector finds the hits of a query.
type collector struct {
	*document
	query     *query
	ranks     bool // scores are needed, and depend on the words
	sortField int  // the field that gives hit.sortKey, or noField

	needsDocuments bool // each hit has to be read, even if there is an Inverted

	order           func(a, b *hit) int // does not depend on scores
	limit           int                 // only the first hits in that order are needed
	limitWithScores int                 // replaces limit once scores are final
	hits            []*hit
	candidate       hit  // reused for each document
	worst           *hit // if not nil, limit hits are known that come no later than this one
	total           int

	usedBytes, reservedBytes int // the memory of hits, and its highest value so far

	// Statistics for BM25.
	documents, lengths float64
	wordTotals         []int     // for each field, the words of all documents
	isCounted          bool      // the statistics are complete
	idf                []float64 // for each word; set by score
	withWord           []float64 // for each word, the documents that have it
	frequencies        []float64 // of each word in the current document

	allShards *Statistics // nil unless the source is a shard
}

func newCollector(x *Index, q *query, source Source, ranks bool) *collector {
	return &collector{
		document: newDocument(x, source), query: q, ranks: ranks, sortField: noField, limit: math.MaxInt32,
		limitWithScores: math.MaxInt32, needsDocuments: q.scorer != scorer{},
		order: func(a, b *hit) int { return bytes.Compare(a.key, b.key) },
	}
}

// byDistance is the order of nearest neighbors.
func byDistance(a, b *hit) int {
	return cmp.Or(cmp.Compare(a.distances[0].Number, b.distances[0].Number), bytes.Compare(a.key, b.key))
}

// collect finds the documents, and leaves the hits in order and with their scores.
func (c *collector) collect() {
	if c.query.nearest != nil {
		c.order, c.limit = byDistance, c.query.neighbors
	}
	c.withWord, c.frequencies = make([]float64, len(c.query.words)), make([]float64, len(c.query.words))
	c.wordTotals = make([]int, len(c.index.Fields))
	if c.query.fullScan {
		c.walk(c.visit)
	} else if rest, ok := c.start(c.visit); ok {
		c.collectIndexed(rest)
	}
	if c.truncate(); c.query.nearest != nil {
		c.total = len(c.hits)
	}
	if c.ranks {
		c.finishStatistics()
		c.score()
	}
}

func (c *collector) visit() {
	h := &c.candidate
	*h = hit{key: c.key, distances: h.distances[:0]}
	if c.ranks && c.invalidField() == nil {
		h.length = c.countWords()
	}
	if !c.query.root.matches(c.document) || c.invalidField() != nil {
		return
	}
	for _, y := range c.query.yields {
		var v Value
		if distance, ok := y.from.distanceTo(c.document); ok {
			v = numberValue(distance)
		} else if y.from == c.query.nearest {
			return
		}
		h.distances = append(h.distances, v)
	}
	c.total++
	if c.limit == 0 {
		return
	}
	h.score = c.baseScore()
	if c.sortField != noField {
		h.sortKey = c.sortKey(c.sortField)
	}
	c.offer(h)
}

// offer adds a copy of a hit, unless enough better ones are known.
func (c *collector) offer(h *hit) {
	if c.worst == nil || c.order(h, c.worst) < 0 {
		c.add(*h)
	}
}

func (c *collector) add(h hit) {
	h.key, h.distances = bytes.Clone(h.key), slices.Clone(h.distances)
	if c.ranks {
		eachScoringWord(c.query.root, c.document, 1, func(w *word, weight float64) {
			h.occurrences = append(h.occurrences, occurrence{w.number, c.frequencies[w.number], weight})
		})
		c.query.scorer.weigh(&h, c.query, c.document)
	}
	c.usedBytes += h.size()
	if c.usedBytes > c.reservedBytes {
		c.source.Reserve(c.usedBytes - c.reservedBytes)
		c.reservedBytes = c.usedBytes
	}
	c.hits = append(c.hits, &h)
	if len(c.hits)/2 >= c.limit {
		c.truncate()
		c.worst = c.hits[c.limit-1]
	}
}

func (c *collector) truncate() {
	c.spend(len(c.hits) * stepsPerSortedRow)
	slices.SortFunc(c.hits, c.order)
	n := min(len(c.hits), c.limit)
	for _, h := range c.hits[n:] {
		c.usedBytes -= h.size()
	}
	c.hits = slices.Delete(c.hits, n, len(c.hits))
}

// stepsPerSortedRow is the cost of sorting, for each hit or row.
const stepsPerSortedRow = 50

// sortKey returns the first value of a field. As in Redis, a sortable text is in lower case.
func (d *document) sortKey(i int) Value {
	switch v, f := d.field(i), &d.index.Fields[i]; {
	case len(v.numbers) > 0:
		return numberValue(v.numbers[0])
	case len(v.points) > 0:
		return numberValue(float64(v.points[0].Score()))
	case len(v.texts) == 0:
		return Value{}
	default:
		return textValue(string(f.appendSortText(nil, v.texts[0])))
	}
}

func (f *Field) appendSortText(dst, text []byte) []byte {
	if f.Sortable && !f.Unnormalized && !f.CaseSensitive {
		return appendLower(dst, text)
	}
	return append(dst, text...)
}

// countWords adds the current document to the statistics, and returns its weighted number of words.
func (c *collector) countWords() (length float64) {
	for i := range c.index.Fields {
		if f := &c.index.Fields[i]; f.hasWords() {
			c.terms(i)
			words := c.field(i).wordCount()
			if length += f.weigh(words); !c.isCounted {
				c.wordTotals[i] += words
			}
		}
	}
	for i, w := range c.query.words {
		c.frequencies[i] = w.frequency(c.document)
		if c.frequencies[i] > 0 && !c.isCounted {
			c.withWord[i]++
		}
	}
	if !c.isCounted {
		c.documents++
	}
	return length
}

// finishStatistics sets lengths. It is computed from integers, so that it does not depend on the
// order in which documents were counted.
func (c *collector) finishStatistics() {
	c.adoptStatistics()
	for i, words := range c.wordTotals {
		c.lengths += c.index.Fields[i].weigh(words)
	}
}

// eachScoringWord calls fn with the words of those parts of a condition that d matches, and with
// the product of their weights. If d is nil, it takes all parts that are not negated.
func eachScoringWord(c condition, d *document, weight float64, fn func(w *word, weight float64)) {
	var alternatives []condition
	switch c := c.(type) {
	case *word:
		fn(c, weight)
	case *proximity:
		for _, w := range c.words {
			fn(w, weight)
		}
	case weighted:
		eachScoringWord(c.condition, d, weight*c.weight, fn)
	case allOf:
		for _, operand := range c {
			eachScoringWord(operand, d, weight, fn)
		}
	case anyOf:
		alternatives = c
	case optional:
		alternatives = []condition{c.of}
	}
	for _, operand := range alternatives {
		if d == nil || operand.matches(d) {
			eachScoringWord(operand, d, weight, fn)
		}
	}
}

// score completes the score of each hit. The default is Okapi BM25, with the parameters of Redis.
func (c *collector) score() {
	c.idf = make([]float64, len(c.withWord))
	for i, n := range c.withWord {
		c.idf[i] = exact.Log(1 + (c.documents-n+0.5)/(n+0.5))
	}
	for _, h := range c.hits {
		sum := 0.0
		for _, o := range h.occurrences {
			sum += c.wordScore(o, h.length)
		}
		h.score, h.occurrences = c.query.scorer.finish(h, sum, c.documents, c.withWord), nil
	}
}

// wordScore returns what one word adds to the score of a document with that length.
func (c *collector) wordScore(o occurrence, length float64) float64 {
	const k1, b = 1.2, 0.75
	if o.frequency == 0 { // a field may have the weight 0
		return 0
	}
	saturation := float64(k1 * (1 - b + b*length*c.documents/c.lengths))
	return o.weight * c.idf[o.word] * o.frequency * (k1 + 1) / (o.frequency + saturation)
}

// Result is one document of a reply.
type Result struct {
	Key        []byte
	Score      float64
	SortKey    Value      // null without SORTBY
	Properties []Property // none is null
}

// Run returns the number of documents that match, and those within the request's LIMIT. Without
// SORTBY, nearest neighbors are ordered by distance, and other documents by score. Ties are ordered
// by key, so that all nodes agree.
func (r *Request) Run(source Source) (total int, results []Result) {
	c := newCollector(r.index, r.query, source, r.ranks)
	order := r.order(c)
	c.order, c.limitWithScores = order, r.offset+r.count
	if !r.ranks || !r.ordersByScore() {
		c.limit = c.limitWithScores
	}
	c.collect()
	slices.SortFunc(c.hits, order)
	hits := c.hits[min(r.offset, len(c.hits)):min(r.offset+r.count, len(c.hits))]
	for _, h := range hits {
		results = append(results, Result{Key: h.key, Score: h.score, SortKey: r.sortKeyOf(h)})
	}
	if !r.NoContent {
		r.loadContent(source, hits, results)
	}
	return c.total, results
}

// order returns the order of the results, and makes c record what that depends on.
func (r *Request) order(c *collector) func(a, b *hit) int {
	compare := func(a, b *hit) int { return cmp.Compare(b.score, a.score) }
	switch y := r.query.yield(r.sortBy); {
	case r.sortBy == "" && r.query.nearest != nil:
		return byDistance
	case r.sortBy == "":
	case y >= 0:
		compare = func(a, b *hit) int { return compareForSort(a.distances[y], b.distances[y], r.descending) }
	default:
		c.sortField = r.index.field(r.sortBy)
		compare = func(a, b *hit) int { return compareForSort(a.sortKey, b.sortKey, r.descending) }
	}
	return func(a, b *hit) int {
		if order := compare(a, b); order != 0 {
			return order
		}
		return bytes.Compare(a.key, b.key)
	}
}

func (r *Request) sortKeyOf(h *hit) Value {
	if y := r.query.yield(r.sortBy); y >= 0 && r.sortBy != "" {
		return h.distances[y]
	}
	return h.sortKey
}

// loadContent sets the properties of the results. Without RETURN they are, as in Redis, the
// distances, the field of SORTBY, and the whole document.
func (r *Request) loadContent(source Source, hits []*hit, results []Result) {
	l := loader{index: r.index, source: source, projections: r.returned, all: r.returned == nil, asArrays: r.dialect >= 3}
	if l.all {
		for _, y := range r.query.yields {
			l.projections = append(l.projections, r.index.project(y.name))
		}
		if r.sortBy != "" && r.query.yield(r.sortBy) < 0 {
			l.projections = append(l.projections, r.index.project(r.sortBy))
		}
	}
	i := 0
	l.load(keysOf(hits), func(list []Property) {
		for j, p := range l.projections {
			if y := r.query.yield(p.source); y >= 0 {
				list[j].Value = hits[i].distances[y]
			}
		}
		results[i].Properties = slices.DeleteFunc(list, func(p Property) bool { return p.Kind == NullValue })
		i++
	})
	r.applyMarkup(source, results)
}

func keysOf(hits []*hit) [][]byte {
	keys := make([][]byte, len(hits))
	for i, h := range hits {
		keys[i] = h.key
	}
	return keys
}

// Census counts the documents of an index.
type Census struct {
	Documents int
	Failures  int    // keys that are left out because a value does not fit the type of its field
	LastKey   string // of those
	LastError string

	State State // of this node's Inverted
	Size  Size
}

func (c *Census) addFailure(key []byte, f *Field) {
	c.Failures++
	if string(key) >= c.LastKey {
		c.LastKey, c.LastError = string(key), "Invalid "+string(f.Type)+" value in field "+f.Name
	}
}

// Count counts the documents of the index.
func (in *Index) Count(source Source) (c Census) {
	d := newDocument(in, source)
	rest, _ := d.start(func() {
		if f := d.invalidField(); f != nil {
			c.addFailure(d.key, f)
		} else {
			c.Documents++
		}
	})
	for i := range rest.parts {
		p := &rest.parts[i]
		c.Documents += p.matchable().count()
		for _, f := range p.failures {
			if p.live.has(int(f.doc)) {
				c.addFailure(p.keys.at(int(f.doc)), &in.Fields[f.field])
			}
		}
	}
	c.State = Building
	if source, ok := source.(IndexedSource); ok {
		c.State, c.Size = source.Status(in)
	}
	return c
}

// TagValues returns the distinct tags of a field, in order.
func (in *Index) TagValues(source Source, name string) ([]string, error) {
	i := in.field(name)
	switch {
	case i < 0:
		return nil, Error("No such field")
	case in.Fields[i].Type != Tag:
		return nil, Error("Not a tag field")
	}
	d, set := newDocument(in, source), map[string]bool{}
	add := func(tag []byte) {
		source.Reserve(hitBytes + len(tag))
		set[string(tag)] = true
	}
	rest, _ := d.start(func() {
		for _, tag := range d.terms(i) {
			if !set[string(tag)] && d.invalidField() == nil {
				add(tag)
			}
		}
	})
	for _, p := range rest.parts {
		f, isLive := &p.fields[i], func(o posting) bool { return p.live.has(int(o.doc)) }
		for term := range f.terms.len() {
			if d.spend(stepsPerTermLookup); !set[string(f.terms.at(term))] && slices.ContainsFunc(f.postings.at(term), isLive) {
				add(f.terms.at(term))
			}
		}
	}
	return slices.Sorted(maps.Keys(set)), nil
}
