package search

import (
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

var seeds = flag.Int("seeds", 3, "how many random histories TestInvertedAgainstWalk tries")

// indexedMemory is a memory with an Inverted that lags behind it.
type indexedMemory struct {
	memory
	index    *Index
	inverted Inverted
	changed  map[string]bool
	reads    int // documents that were loaded
}

func newIndexedMemory(x *Index, documents map[string][]string) *indexedMemory {
	m := &indexedMemory{memory: memory{documents: documents}, index: x, changed: map[string]bool{}}
	for key := range documents {
		m.changed[key] = true
	}
	m.update()
	return m
}

func (m *indexedMemory) changedKeys() [][]byte {
	return argumentsOf(slices.Sorted(maps.Keys(m.changed))...)
}

func (m *indexedMemory) update() {
	b := NewBuilder(m.index, math.MaxInt64)
	m.Probe(m.changedKeys(), m.index.StoredNames(), func(key []byte, values [][]byte) { b.Add(key, values, 0) })
	m.inverted = m.inverted.Update(m.changedKeys(), b)
	clear(m.changed)
}

func (m *indexedMemory) Indexed(*Index) (Indexed, bool) {
	return Indexed{Inverted: m.inverted, Changed: m.changedKeys()}, true
}

func (m *indexedMemory) Status(*Index) (State, Size) { return Building, Size{} }

func (m *indexedMemory) Load(keys [][]byte, names []string, visit func([]byte, [][]byte)) {
	m.reads += len(keys)
	m.memory.Load(keys, names, visit)
}

func (m *indexedMemory) Probe(keys [][]byte, names []string, visit func([]byte, [][]byte)) {
	for _, key := range keys {
		covers := func(prefix string) bool { return strings.HasPrefix(string(key), prefix) }
		if m.documents[string(key)] != nil && slices.ContainsFunc(m.index.Prefixes, covers) {
			m.Load([][]byte{key}, names, visit)
		}
	}
}

// answer returns all that a request gives as a search and as an aggregation, with exact numbers.
func answer(x *Index, source Source, args [][]byte) (text string) {
	if r, err := ParseRequest(x, args, &memory{}); err == nil {
		total, results := r.Run(source)
		text = fmt.Sprint(total)
		for _, result := range results {
			text += fmt.Sprintf("\n%s %v", result.Key, result.Score)
			for _, p := range result.Properties {
				text += fmt.Sprintf(" %s=%.40q,%v", p.Name, p.Text, p.Number)
			}
		}
	}
	if g, err := ParseAggregation(x, args, &memory{}); err == nil {
		rows, err := g.Run(source)
		text += fmt.Sprint("\n", rows, err)
	}
	return text
}

// compare returns the answer to a request, which must not depend on the Inverted.
func (m *indexedMemory) compare(t *testing.T, args [][]byte) string {
	t.Helper()
	m.steps, m.bytes, m.reads = 0, 0, 0
	got, want := answer(m.index, m, args), answer(m.index, &memory{documents: m.documents}, args)
	if got != want {
		t.Fatalf("%q\nthe index finds %.2000s\nthe walk finds %.2000s", args, got, want)
	}
	return got
}

// generator makes random documents and requests for its schema.
type generator struct {
	*rand.Rand
	isJSON     bool
	dimensions int
}

func (g generator) pick(choices string) string {
	list := strings.Split(choices, "|")
	return list[g.IntN(len(list))]
}

func (g generator) schema() string {
	schema := "SCORE_FIELD ·s SCHEMA ·t AS t TEXT WEIGHT 0.1 INDEXEMPTY INDEXMISSING " + g.pick("|SORTABLE|SORTABLE UNF") +
		" ·u AS u TEXT " + g.pick("WEIGHT 0|WEIGHT 3.3|NOSTEM|NOINDEX SORTABLE") + " ·g AS g TAG INDEXEMPTY " +
		g.pick("|SORTABLE|CASESENSITIVE SORTABLE") + " ·n AS n NUMERIC INDEXMISSING ·p AS p GEO ·v AS v VECTOR FLAT 6 TYPE FLOAT32 DIM " +
		fmt.Sprint(g.dimensions) + " DISTANCE_METRIC "
	if g.isJSON {
		return "ON JSON " + strings.ReplaceAll(schema, "·", "$.")
	}
	return strings.ReplaceAll(schema, "·", "")
}

func (g generator) word() string {
	return g.pick("run|runs|running|Runner|die|dying|died|sky|skies|happy|happiness|ability|abil|the|fox|foxes|box|été|x1|x2")
}

func (g generator) text() (text string) {
	for range g.IntN(7) {
		text += g.word() + g.pick(" | |, ")
	}
	return text
}

// vector has duplicates, zeros, near ties and extreme magnitudes.
func (g generator) vector() []float32 {
	v := make([]float32, g.dimensions)
	kind, scale := g.IntN(10), []float64{1, 1, 1, 1, 1, 100, 1e-42, 1e37}[g.IntN(8)]
	for i := range v {
		switch kind {
		case 0:
		case 1:
			v[i] = float32(i%3 - 1)
		case 2, 3:
			v[i] = float32(1 + g.NormFloat64()*1e-6)
		default:
			v[i] = float32(g.NormFloat64() * scale)
		}
	}
	if !g.isJSON && g.IntN(40) == 0 {
		v[0] = float32([]float64{math.NaN(), math.Inf(1)}[g.IntN(2)])
	}
	return v
}

func (g generator) document() (stored []string) {
	var members []string
	add := func(name string, quoted bool, value func() string) {
		item := func() string {
			if quoted {
				return `"` + value() + `"`
			}
			return value()
		}
		switch kind := g.IntN(8); {
		case kind == 0:
		case !g.isJSON:
			stored = append(stored, name, value())
		case kind == 1:
			members = append(members, fmt.Sprintf(`"%s":[%s,%s]`, name, item(), item()))
		default:
			members = append(members, fmt.Sprintf(`"%s":%s`, name, item()))
		}
	}
	add("t", true, g.text)
	add("u", true, g.text)
	add("g", true, func() string { return g.pick("a|b|A|a, b|ab,,c|") })
	add("n", false, func() string { return g.pick("0|1|2|3|4|5|6|7|8|-0.0|1.5|true") })
	add("p", true, func() string { return fmt.Sprintf("%d,%d", g.IntN(3), g.IntN(3)) })
	add("s", false, func() string { return g.pick("0.5|1|0|0.3") })
	add("v", false, func() string {
		if g.isJSON {
			return strings.ReplaceAll(fmt.Sprint(g.vector()), " ", ",")
		}
		return blob(g.vector()...)
	})
	if g.isJSON {
		return []string{"{" + strings.Join(members, ",") + "}"}
	}
	return append(stored, "other", "")
}

func (g generator) query(depth int) string {
	if depth > 0 && g.IntN(3) > 0 {
		a, b := g.query(depth-1), g.query(depth-1)
		return strings.NewReplacer("A", a, "B", b, "/", "|").Replace(g.pick("(A B)|(A / B)|(A / B)|(-A)|(A ~B)|((A)=>{$weight:0.7} / B)"))
	}
	return strings.NewReplacer("W", g.word(), "X", g.word(), "/", "|").Replace(g.pick(`*|W|W|W|W|@t:W|@t/u:(W X)|"W"|"W X"|ru*|*ox|*ie*|` +
		`w'?o*'|%W%|(W X)=>{$slop:1}|(W ru* X)=>{$slop:2;$inorder:true}|(@t:W X)=>{$slop:0}|"W X W"|` +
		`@t:""|@g:{a}|@g:{b/c}|@g:{a*}|@g:{""}|@n:[2 5]|@n:[(0 +inf]|@n!=3|@p:[1 1 120 km]|ismissing(@n)|` +
		`ismissing(@t)|@v:[VECTOR_RANGE $r $v]`))
}

func (g generator) request() [][]byte {
	query, options := g.query(g.IntN(4)), g.pick("|WITHSCORES|WITHSCORES|WITHSCORES SCORER TFIDF|SCORER DISMAX|WITHSCORES SCORER "+
		"BM25STD.TANH|VERBATIM|ADDSCORES LOAD 1 __key|INKEYS 3 k1 k2 k70")
	switch g.IntN(6) {
	case 0, 1:
		query = fmt.Sprintf("(%s)=>[KNN %d @v $v AS d]", query, g.IntN(8))
	case 2:
		query += " @v:[VECTOR_RANGE $r $v]=>{$YIELD_DISTANCE_AS:d}"
	}
	if !strings.HasPrefix(options, "ADDSCORES") {
		options += fmt.Sprintf(" RETURN 1 d LIMIT %d %d ", g.IntN(3), g.IntN(8)) +
			g.pick("|||SORTBY n|SORTBY t DESC|SORTBY u|SORTBY g|SORTBY p")
	}
	return argumentsOf(append([]string{query, "DIALECT", "2", "PARAMS", "4", "v", blob(g.vector()...), "r", g.pick("0|0.3|1|2|60")},
		strings.Fields(options)...)...)
}

// TestInvertedAgainstWalk changes random documents, updates the Inverted now and then, and compares
// random requests.
func TestInvertedAgainstWalk(t *testing.T) {
	for seed := range uint64(*seeds) {
		r := rand.New(rand.NewPCG(seed, 5))
		g := generator{r, seed%2 == 1, []int{3, 2, 35}[r.IntN(3)]}
		m := newIndexedMemory(newIndex(t, g.schema()+[]string{"COSINE", "L2", "IP"}[seed%3]), map[string][]string{})
		answered := 0
		for range 80 {
			for range 1 << r.IntN(6) {
				key := fmt.Sprint("k", r.IntN(150))
				if m.documents[key], m.changed[key] = g.document(), true; r.IntN(5) == 0 {
					delete(m.documents, key)
				}
			}
			if r.IntN(4) > 0 {
				m.update()
			}
			for range 6 {
				if strings.Contains(m.compare(t, g.request()), "\nk") {
					answered++
				}
			}
			m.compareSummaries(t)
		}
		if answered < 100 {
			t.Errorf("seed %d: only %d requests found something", seed, answered)
		}
	}
}

func (m *indexedMemory) compareSummaries(t *testing.T) {
	t.Helper()
	summary := func(source Source) string {
		tags, err := m.index.TagValues(source, "g")
		return fmt.Sprintf("%v %q %v", m.index.Count(source), tags, err)
	}
	if got, want := summary(m), summary(&memory{documents: m.documents}); got != want {
		t.Fatalf("the index has %s, and the walk %s", got, want)
	}
}

// TestInvertedSparesReads checks that the index does its job, also after merging full segments.
func TestInvertedSparesReads(t *testing.T) {
	const count, dimensions = mergeFactor*(fullSegment-1) + 10, 8
	r := rand.New(rand.NewPCG(6, 7))
	x := newIndex(t, "SCHEMA t TEXT g TAG n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 8 DISTANCE_METRIC COSINE")
	m := newIndexedMemory(x, map[string][]string{})
	vector := func() string {
		v := make([]float32, dimensions)
		for i := range v {
			v[i] = float32(r.NormFloat64())
		}
		return blob(v...)
	}
	for i := range count {
		key, text := fmt.Sprint("k", i), []string{"fox red", "red fox"}[i%2]
		m.documents[key], m.changed[key] = []string{"t", text, "g", fmt.Sprint(i % 7), "n", key[1:], "v", vector()}, true
		if (i+1)%(fullSegment-1) == 0 || i == count-1 {
			m.update()
		}
	}
	if got := m.inverted.parts[0].len(); got != int(segmentDocumentsMax) {
		t.Fatalf("the largest segment has %d documents", got)
	}
	last := int(segmentDocumentsMax) - 1
	for request, want := range map[string]string{
		"fox ; LIMIT 0 1":                           fmt.Sprint(count, " k0 0"),
		"@g:{3} @n:[0 20] ; SORTBY n DESC":          "3 k17 0",
		fmt.Sprint("* ; INKEYS 1 k", last):          fmt.Sprint("1 k", last, " 0"),
		`"red fox" ; LIMIT 0 1`:                     fmt.Sprint(count/2, " k1 0"),
		"*=>[KNN 1 @v $w] ; PARAMS 2 w " + "VECTOR": "1 k500 1",
	} {
		args := requestArguments(request + " NOCONTENT")
		if at := slices.IndexFunc(args, func(arg []byte) bool { return string(arg) == "VECTOR" }); at >= 0 {
			args[at] = []byte(m.documents["k500"][7])
		}
		search, err := ParseRequest(x, args, &memory{})
		if err != nil {
			t.Fatal(err)
		}
		m.reads = 0
		total, results := search.Run(m)
		if got := fmt.Sprint(total, " ", string(results[0].Key), " ", m.reads); got != want {
			t.Errorf("%s: total, first key and reads are %s, want %s", request, got, want)
		}
	}
}

// TestUnusualDocuments has more words than a posting can number, and a document that is too
// expensive to index.
func TestUnusualDocuments(t *testing.T) {
	x := newIndex(t, "SCHEMA t TEXT g TAG")
	m := newIndexedMemory(x, map[string][]string{
		"a": {"t", strings.Repeat("fox ", math.MaxUint16+2) + "red"}, "b": {"t", "fox box"}, "": {"t", "box"},
		"d": {"t", strings.Repeat("box ", math.MaxUint16-2) + "fox red"},
		"c": {"t", "fox", "g", strings.Repeat(" ", documentStepsMax) + "x"},
	})
	for range mergeFactor {
		m.changed["b"] = true
		m.update()
	}
	m.compare(t, requestArguments("fox | box ; WITHSCORES NOCONTENT"))
	if m.reads != 1 {
		t.Errorf("%d documents were read, want only the opaque one", m.reads)
	}
	for _, n := range []int{1, positionedWordsMax - 1, positionedWordsMax} {
		for _, query := range []string{`"%sred"`, `-"%sred"`, `"red %s"`} {
			m.compare(t, requestArguments(fmt.Sprintf(query, strings.Repeat("fox ", n))+" ; WITHSCORES NOCONTENT"))
		}
	}
	m.compareSummaries(t)
}

// TestBoundsContainDistance tries all types of components, at all magnitudes.
func TestBoundsContainDistance(t *testing.T) {
	r := rand.New(rand.NewPCG(8, 9))
	for round := range 6000 {
		dimensions := 1 + r.IntN(70)
		if round%1000 == 0 {
			dimensions = dimensionsMax
		}
		o := &VectorOptions{Type: []string{"FLOAT32", "FLOAT64"}[round%2], Metric: []string{"COSINE", "L2", "IP"}[round%3],
			Dimensions: dimensions}
		q, v := &queryVector{options: o, components: make([]float64, dimensions)}, make([]float64, dimensions)
		scale, noise := math.Pow(10, r.NormFloat64()*[]float64{1, 60}[r.IntN(2)]), math.Pow(10, -float64(r.IntN(18)))
		for i := range v {
			q.components[i] = scale * []float64{1, r.NormFloat64()}[round/6%2]
			if round/12%2 == 1 && r.IntN(10) == 0 { // an outlier
				q.components[i] *= math.Pow(10, 4*r.Float64())
			}
			v[i] = q.components[i] + scale*noise*r.NormFloat64()
		}
		_, q.norm = products(q.components, q.components)
		components := make([]int8, dimensions)
		stored := quantizeStored(components, v)
		if lo, hi := q.round().boundsOfVector(&stored, components); !(lo <= q.distance(v) && q.distance(v) <= hi) {
			t.Fatalf("round %d, %v: the distance %v is not from %v to %v", round, o, q.distance(v), lo, hi)
		}
	}
}

// TestLargeComponentsSpareReads has vectors like those of text-embedding-ada-002, and vectors at
// the same distances without its large components.
func TestLargeComponentsSpareReads(t *testing.T) {
	const count, dimensions, shared = 1000, 1536, 512
	x := newIndex(t, fmt.Sprint("SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 DISTANCE_METRIC COSINE DIM ", dimensions))
	reads := func(large ...float64) int {
		r, rest := rand.New(rand.NewPCG(9, 10)), 0.78
		for _, c := range large {
			rest -= c * c
		}
		vector := func() string {
			v := make([]float32, dimensions)
			for i := range v {
				switch {
				case i < len(large):
					v[i] = float32(large[i])
				case i < shared:
					v[i] = float32(math.Sqrt(rest / float64(shared-len(large))))
				default:
					v[i] = float32(r.NormFloat64() * 0.0146)
				}
			}
			return blob(v...)
		}
		documents := map[string][]string{}
		for i := range count {
			documents[fmt.Sprint("k", i)] = []string{"v", vector()}
		}
		m := newIndexedMemory(x, documents)
		m.compare(t, argumentsOf("*=>[KNN 10 @v $v]", "PARAMS", "2", "v", vector(), "NOCONTENT"))
		return m.reads
	}
	if got, even := reads(-0.65, 0.2, -0.16), reads(); got > 2*even {
		t.Errorf("%d documents were read, and %d without large components", got, even)
	}
}
