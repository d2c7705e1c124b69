package search

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func TestScorers(t *testing.T) {
	x := newIndex(t, "SCORE 0.5 SCHEMA t TEXT")
	documents := map[string][]string{
		"a": {"t", "red fox"}, "b": {"t", "red red red one two fox"}, "c": {"t", "fox fox"}, "d": {"t", "owl"},
	}
	// The idf of "red" is logb(1 + 4/2) = 1, and that of "owl" logb(1 + 4/1) = 2. In b, the words
	// of "red fox" are 3 apart, so its TFIDF is 0.5 * (3 + 1) / 3 / 3.
	checkLines(t, `
red fox ; WITHSCORES SCORER TFIDF                             → 2: a=1.0000 b=0.2222
red fox ; WITHSCORES SCORER TFIDF.DOCNORM                     → 2: a=0.5000 b=0.1111
owl=>{$weight:3} ; WITHSCORES SCORER tfidf                    → 1: d=3.0000
red fox ; WITHSCORES SCORER DISMAX                            → 2: b=4.0000 a=2.0000
red | fox ; WITHSCORES SCORER DISMAX                          → 3: b=3.0000 c=2.0000 a=1.0000
fox ~red=>{$weight:2} ; WITHSCORES SCORER DISMAX              → 3: b=7.0000 a=3.0000 c=2.0000
owl ; WITHSCORES                                              → 1: d=0.8139
owl ; WITHSCORES SCORER BM25                                  → 1: d=0.8139
owl ; WITHSCORES SCORER BM25STD.TANH                          → 1: d=0.2007
owl ; WITHSCORES SCORER BM25STD.TANH BM25STD_TANH_FACTOR 1    → 1: d=0.6717
owl ; SCORER BM25STD.NORM                                     → SCORER BM25STD.NORM is not supported
`, func(request string) string { return searchText(x, documents, request) })
}

func TestMarkup(t *testing.T) {
	x := newIndex(t, "SCHEMA t TEXT u AS v TEXT g TAG")
	documents := map[string][]string{"a": {
		"t", "The Fox runs. 1 2 3 4 5 6 fox,\n  fox 7 8 9 10 11 12 13 fox", "u", "İİ running fox-hole", "g", "fox",
	}}
	checkLines(t, `
run fox ; RETURN 2 v g HIGHLIGHT                                → 1: a(v=İİ <b>running</b> <b>fox</b>-hole g=fox)
ho* -owl ; RETURN 3 u AS w HIGHLIGHT FIELDS 1 v TAGS [ ]        → 1: a(w=İİ running fox-[hole])
@t:fox ; RETURN 1 v HIGHLIGHT                                   → 1: a(v=İİ running fox-hole)
fox ; RETURN 1 v HIGHLIGHT FIELDS 1 t                           → 1: a(v=İİ running fox-hole)
fox ; RETURN 1 t SUMMARIZE LEN 4                                → 1: a(t=The Fox runs. 1... 6 fox, fox 7... 11 12 13 fox... )
fox ; RETURN 1 t SUMMARIZE FRAGS 1 LEN 2 SEPARATOR / HIGHLIGHT  → 1: a(t=<b>fox</b>, <b>fox</b>/)
hole ; RETURN 2 t v SUMMARIZE FIELDS 1 t LEN 2 SEPARATOR /      → 1: a(t=The Fox/ v=İİ running fox-hole)
fox ; SUMMARIZE FRAGS 0                                         → Bad arguments for FRAGS: Value is outside acceptable bounds
`, func(request string) string { return searchText(x, documents, request) })
}

func TestExplain(t *testing.T) {
	x := newIndex(t, bookSchema)
	checkLines(t, `
*                                              → <WILDCARD>
running -@title:fo* | ~%ox%                    → UNION { INTERSECT { running +run(expanded) NOT { @title:fo* } } OPTIONAL { %ox% } }
"red fox"=>{$weight:2}                         → WEIGHT 2 { EXACT { red fox } }
red fox ; SLOP 2 INORDER VERBATIM              → NEAR SLOP 2 INORDER { red fox }
@genre:({b}|{a|*c})                            → UNION { TAG:@genre { b } TAG:@genre { a *c } }
@year:[1 2] ismissing(@year)                   → INTERSECT { NUMERIC {1 <= @year <= 2} ISMISSING{year} }
@at:[1 2 3 km]=>[KNN 2 @v $v AS d]             → VECTOR KNN 2 @v AS d { GEO @at:{1,2 --> 3000 m} }
@v:[VECTOR_RANGE 0.1 $v] ; INKEYS 2 b a        → INTERSECT { VECTOR_RANGE {@v <= 0.1} IDS {a,b} }
`, func(request string) string {
		r, err := ParseRequest(x, requestArguments(request), &memory{})
		if err != nil {
			return err.Error()
		}
		text, err := r.Explain()
		if err != nil {
			return err.Error()
		}
		return strings.Join(strings.Fields(text), " ")
	})
}

func TestDates(t *testing.T) {
	x := newIndex(t, bookSchema)
	// 1709210096 is Thursday, 29 February 2024, 12:34:56.
	checkLines(t, `
timefmt(1709210096.9)                               → 2024-02-29T12:34:56Z
timefmt(1709210096,"%a·%e·%B·1·%j·%I%p·%%")         → Thu 29 February 1 060 12PM %
timefmt(minute(1709210096),"%T")                    → 12:34:00
timefmt(hour(1709210096),"%T")                      → 12:00:00
day(-1)                                             → -86400
timefmt(month(1709210096))                          → 2024-02-01T00:00:00Z
year(1709210096)*100+monthofyear(1709210096)        → 202401
dayofyear(1709210096)                               → 59
dayofmonth(1709210096)*10+dayofweek(1709210096)     → 294
parsetime("2024-02-29T12:34:56Z")                   → 1709210096
parsetime("02.01.1970","%d.%m.%Y")                  → 86400
exists(parsetime("soon"))+exists(year(1e300))       → 0
timefmt(0,"%U")                                     → The conversion "%U" of a date is not supported
parsetime("1","1")                                  → The text "1" in the format of parsetime is not supported
`, func(expression string) string {
		return strings.TrimSuffix(strings.TrimPrefix(aggregateText(x, books(), "emma ; APPLY "+expression+" AS x"), "(x="), ")")
	})
}

func TestCursors(t *testing.T) {
	var now time.Duration
	x, c := newIndex(t, bookSchema), &Cursors{Now: func() time.Duration { return now }, Random: rand.Uint64}
	rows, paging := make([][]Property, 6), Paging{rows: 1, idle: time.Second}
	_, id := c.Open(x, paging, rows)
	for i, step := range []struct{ count, rows int }{{0, 1}, {2, 2}, {0, 2}} {
		now += time.Second - 1
		if page, next, ok := c.Read(id, step.count); !ok || len(page) != step.rows || (next == 0) != (i == 2) {
			t.Fatalf("read %d gives %d rows, the cursor %d and %v", i, len(page), next, ok)
		}
	}
	for range cursorsMax {
		if _, id = c.Open(x, paging, rows); id == 0 {
			t.Fatal("no cursor below the limit")
		}
	}
	if page, id := c.Open(x, paging, rows); id != 0 || len(page) != len(rows) {
		t.Errorf("above the limit there are %d rows and the cursor %d", len(page), id)
	}
	now += time.Second
	if _, _, ok := c.Read(id, 0); ok {
		t.Error("an idle cursor was read")
	}
	if c.Expire(); len(c.open) != 0 || c.bytes != 0 {
		t.Errorf("%d cursors with %d bytes remain", len(c.open), c.bytes)
	}
	large := []Property{{"p", textValue(strings.Repeat("x", cursorBytesMax/(len(rows)-paging.rows)))}}
	for i := range rows {
		rows[i] = large
	}
	if page, id := c.Open(x, paging, rows); id != 0 || len(page) != len(rows) {
		t.Errorf("rows above the limit of memory give the cursor %d", id)
	}
}
