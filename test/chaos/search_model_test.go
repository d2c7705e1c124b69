package chaos

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	changingDocuments = 200 // of each index
	fixedDocuments    = 30  // of each index in each shard

	// The parts of keys after the name of the counter.
	hashDocuments = ":h:"
	jsonDocuments = ":j:"
)

// document is a valid document of the search workload.
type document struct {
	key, text, tag string
	num, x, y      int
}

// documentsAfter returns the valid documents after some steps. Step s replaces document s modulo
// changingDocuments: it deletes it, makes it invalid, or gives it values that follow from s. Every
// second time it renames it.
func documentsAfter(prefix string, steps int) (list []document) {
	for s := max(1, steps-changingDocuments+1); s <= steps; s++ {
		if h := s * 7919 % 10007; s%11 != 0 && s%13 != 0 {
			key := prefix + strconv.Itoa(s%changingDocuments) + ":" + strconv.Itoa(s/changingDocuments/2%2)
			list = append(list, document{
				key, "w" + strconv.Itoa(h%5) + " w" + strconv.Itoa(h%7), "t" + strconv.Itoa(h%4), h % 100, h % 50, h % 31,
			})
		}
	}
	return list
}

// searchForm is a kind of request.
type searchForm int

const (
	allDocuments searchForm = iota
	tagAndRange
	wordWithoutWord
	rankedWord
	nearestWithTag
	withinDistance
	countAndSum
	searchForms
)

// searchQuery is a request with its parameters.
type searchQuery struct {
	kind string // hashDocuments or jsonDocuments
	form searchForm
	a, b int
}

func randomSearch(r *rand.Rand) searchQuery {
	return searchQuery{[]string{hashDocuments, jsonDocuments}[r.IntN(2)], searchForm(r.IntN(int(searchForms))), r.IntN(50), r.IntN(31)}
}

func (q searchQuery) tag() string       { return "t" + strconv.Itoa(q.a%4) }
func (q searchQuery) word(n int) string { return "w" + strconv.Itoa(n%7) }

func (q searchQuery) command(index string) []string {
	text, options := "*", "LIMIT 0 1000"
	switch q.form {
	case tagAndRange:
		text, options = fmt.Sprintf("@tag:{%s} @num:[%d %d]", q.tag(), q.a, q.a+2*q.b), "SORTBY num DESC LIMIT 2 8"
	case wordWithoutWord:
		text, options = q.word(q.a)+" -"+q.word(q.b), "SORTBY num LIMIT 0 1000"
	case rankedWord:
		text = q.word(q.a)
	case nearestWithTag:
		text = "(@tag:{" + q.tag() + "})=>[KNN 10 @vec $v]"
	case withinDistance:
		text = "@vec:[VECTOR_RANGE 100 $v]"
	case countAndSum:
		return strings.Fields("FT.AGGREGATE " + index + " @tag:{" + q.tag() +
			"} GROUPBY 0 REDUCE COUNT 0 AS count REDUCE SUM 1 @num AS sum")
	}
	vector := binary.LittleEndian.AppendUint32(nil, math.Float32bits(float32(q.a)))
	vector = binary.LittleEndian.AppendUint32(vector, math.Float32bits(float32(q.b)))
	return append([]string{"FT.SEARCH", index, text, "NOCONTENT", "DIALECT", "2", "PARAMS", "2", "v", string(vector)},
		strings.Fields(options)...)
}

// text returns a reply in the form of evaluate. The model has no scores, so ranked keys are sorted.
func (q searchQuery) text(r wire.Reply) string {
	if len(r.Elems) == 0 {
		return r.Text
	}
	words := texts(r)[1:]
	if q.form == countAndSum && len(r.Elems) > 1 {
		words = texts(r.Elems[1])
	} else if q.form == rankedWord {
		slices.Sort(words)
	}
	return fmt.Sprint(r.Elems[0].Int, words)
}

// evaluate returns the total and the keys that the request finds among some documents.
func (q searchQuery) evaluate(documents []document) string {
	distance := func(d document) int { return (d.x-q.a)*(d.x-q.a) + (d.y-q.b)*(d.y-q.b) }
	has := func(d document, n int) bool { return strings.Contains(d.text, q.word(n)) }
	matches, rank := func(document) bool { return true }, func(document) int { return 0 }
	switch q.form {
	case tagAndRange:
		matches = func(d document) bool { return d.tag == q.tag() && q.a <= d.num && d.num <= q.a+2*q.b }
		rank = func(d document) int { return -d.num }
	case wordWithoutWord:
		matches, rank = func(d document) bool { return has(d, q.a) && !has(d, q.b) }, func(d document) int { return d.num }
	case rankedWord:
		matches = func(d document) bool { return has(d, q.a) }
	case nearestWithTag, countAndSum:
		matches, rank = func(d document) bool { return d.tag == q.tag() }, distance
	case withinDistance:
		matches = func(d document) bool { return distance(d) <= 100 }
	}
	hits := slices.DeleteFunc(slices.Clone(documents), func(d document) bool { return !matches(d) })
	slices.SortFunc(hits, func(a, b document) int { return cmp.Or(rank(a)-rank(b), strings.Compare(a.key, b.key)) })
	keys, total, sum := []string{}, len(hits), 0
	for _, d := range hits {
		keys, sum = append(keys, d.key), sum+d.num
	}
	switch {
	case q.form == tagAndRange:
		keys = keys[min(2, total):min(10, total)]
	case q.form == nearestWithTag:
		keys, total = keys[:min(10, total)], min(10, total)
	case q.form == countAndSum && total > 0:
		return fmt.Sprintf("1 [count %d sum %d]", total, sum)
	}
	return fmt.Sprint(total, keys)
}

func TestSearchChecker(t *testing.T) {
	q := searchQuery{kind: hashDocuments}
	step := func(begin, end time.Duration, counter int64) op {
		return op{kind: kindStep, result: done, begin: begin, end: end, reply: wire.Reply{Kind: ':', Int: counter}}
	}
	steps := []op{step(0, 1, 400), step(2, 6, 401), step(3, 4, 402), step(9, 20, 403), step(12, 13, 404)}
	after := func(steps int) []document { return documentsAfter("d"+hashDocuments, steps) }
	for name, test := range map[string]struct {
		found []document
		valid bool
	}{
		"the last acknowledged step": {after(402), true},
		"a concurrent step":          {after(403), true},
		"a stale state":              {after(401), false},
		"a later state":              {after(404), false},
		"a missing document":         {slices.Delete(after(402), 50, 51), false},
		"a document twice":           {append(after(402), after(402)[0]), false},
	} {
		s := &searcher{counter: "d"}
		s.answers = []searchAnswer{{op{result: done, begin: 5, end: 10, reply: wire.Reply{Kind: '+', Text: q.evaluate(test.found)}}, q, -1}}
		if wrong := s.check(steps); (len(wrong) == 0) != test.valid {
			t.Errorf("%s: said %.200q", name, wrong)
		}
	}
}
