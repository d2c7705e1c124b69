package search

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// hybridArguments splits the arguments of FT.HYBRID at spaces. · stands for a space, and the
// parameter v is a vector.
func hybridArguments(request string) (args [][]byte) {
	for word := range strings.FieldsSeq(request) {
		args = append(args, []byte(strings.ReplaceAll(word, "·", " ")))
	}
	return append(args, argumentsOf("PARAMS", "2", "v", blob(1, 0))...)
}

func hybridText(total int, rows [][]Property, err error) string {
	if err != nil {
		return err.Error()
	}
	text := fmt.Sprint(total, ": ")
	for _, r := range rows {
		text += rowText(r)
	}
	return strings.TrimSpace(text)
}

func runHybrid(x *Index, source Source, request string) string {
	h, err := ParseHybrid(x, hybridArguments(request), source)
	if err != nil {
		return err.Error()
	}
	return hybridText(h.Run(source))
}

// hybridCases use books. "planet" finds b3 and then b2, and the vector b1, b3 and then b2.
const hybridCases = `
SEARCH planet VSIM @v $v                                      → 3: (__key=b3 __score=0.032522474881)(__key=b2 __score=0.0320020481311)(__key=b1 __score=0.016393442623)
SEARCH planet VSIM @v $v COMBINE RRF 4 CONSTANT 1 WINDOW 1    → 2: (__key=b1 __score=0.5)(__key=b3 __score=0.5)
SEARCH planet VSIM @v $v KNN 4 K 1 EF_RUNTIME 9 LOAD 1 @title → 3: (title=Emma)(title=Über Planet)(title=dune)
SEARCH none VSIM @v $v RANGE 2 RADIUS 0.3 LOAD 3 @__key AS k  → 2: (k=b1)(k=b3)
SEARCH none VSIM @v $v FILTER @genre:{novel} LOAD 1 @year     → 2: (year=1815)(year=1965)
SEARCH none VSIM @v $v FILTER 3 dune POLICY ADHOC NOSORT      → 1: (__key=b2 __score=0.016393442623)
SEARCH none VSIM @v $v FILTER * FILTER @year>1900 LOAD 0      → 1: (year=1965)
SEARCH dune SCORER DISMAX YIELD_SCORE_AS t VSIM @v $v KNN 2 K 1 YIELD_SCORE_AS s COMBINE LINEAR 6 ALPHA 2 BETA 3 YIELD_SCORE_AS c → 2: (t=2 c=4 __key=b2)(s=1 c=3 __key=b1)
SEARCH none VSIM @v $v YIELD_SCORE_AS s COMBINE LINEAR 0 LOAD 4 @__score @s AS r LIMIT 2 5 → 3: (s=0.5 __score=0.35 r=0.5)
SEARCH planet VSIM @v $v LOAD 1 @year SORTBY 2 @year DESC LIMIT 0 1 → 3: (year=1965)
SEARCH planet VSIM @v $v GROUPBY 0 REDUCE COUNT 0 AS n APPLY @n*2 AS d → 1: (n=3 d=6)
planet VSIM @v $v                                             → SEARCH argument is required
SEARCH planet LIMIT 0 1                                       → VSIM argument is required
SEARCH planet VSIM @year $v                                   → VSIM needs a VECTOR field, and ` + "`year`" + ` is none
SEARCH planet VSIM @v $w                                      → No such parameter ` + "`w`" + `
SEARCH planet VSIM @v $v RANGE 2 EPSILON 1                    → Missing required argument RADIUS
SEARCH planet VSIM @v $v KNN 2 RADIUS 1                       → Unknown argument ` + "`RADIUS`" + ` in KNN
SEARCH planet VSIM @v $v COMBINE LINEAR 2 ALPHA 1             → COMBINE LINEAR takes both ALPHA and BETA, or neither
SEARCH planet VSIM @v $v COMBINE FUNCTION 0                   → COMBINE FUNCTION is not supported
SEARCH planet VSIM @v $v WITHCURSOR                           → WITHCURSOR in FT.HYBRID is not supported
SEARCH *=>[KNN·1·@v·$v] VSIM @v $v                            → KNN or YIELD_DISTANCE_AS in a query of FT.HYBRID is not supported
SEARCH a YIELD_SCORE_AS s VSIM @v $v YIELD_SCORE_AS s         → Property ` + "`s`" + ` specified more than once
`

func TestHybrid(t *testing.T) {
	x := newIndex(t, bookSchema)
	for _, source := range []Source{&memory{documents: books()}, newIndexedMemory(x, books())} {
		checkLines(t, hybridCases, func(request string) string { return runHybrid(x, source, request) })
	}
}

func TestHybridPartsEqualOneGroup(t *testing.T) {
	r, x := rand.New(rand.NewPCG(11, 12)), newIndex(t, partsSchema)
	all, divided := randomShards(r)
	shards := []Source{divided[0], newIndexedMemory(x, divided[1].documents), divided[2], divided[3]}
	for round := range 100 {
		text, _ := randomQuery(r, 2)
		filter, _ := randomQuery(r, 1)
		request := fmt.Sprintf("SEARCH %s YIELD_SCORE_AS a VSIM @v $v %s FILTER %s YIELD_SCORE_AS b COMBINE %s 2 WINDOW %d %s",
			strings.ReplaceAll(text, " ", "·"), []string{"KNN 2 K 7", "RANGE 2 RADIUS 90"}[round%2], strings.ReplaceAll(filter, " ", "·"),
			[]string{"RRF", "LINEAR"}[round/2%2], 1+r.IntN(12), []string{"", "LOAD 2 __key n LIMIT 1 30", "LOAD *"}[round%3])
		parse := func() *Hybrid {
			h, err := ParseHybrid(x, hybridArguments(request), &memory{})
			if err != nil {
				t.Fatal(request, err)
			}
			return h
		}
		parts := gather(t, shards, func(s Source, all *Statistics) Part { return parse().Part(s, all) })
		if got, want := hybridText(parse().Merge(&memory{}, parts)), runHybrid(x, &memory{documents: all.documents}, request); got != want {
			t.Fatalf("%s\n got %s\nwant %s", request, got, want)
		}
	}
}

// FuzzHybrid is FuzzRequest for FT.HYBRID.
func FuzzHybrid(f *testing.F) {
	for line := range strings.Lines(hybridCases) {
		request, _, _ := strings.Cut(line, "→")
		f.Add(request)
	}
	x := newIndex(f, bookSchema)
	indexed := newIndexedMemory(x, books())
	f.Fuzz(func(t *testing.T, request string) {
		defer func() {
			if reason := recover(); reason != nil && reason != (overLimit{}) {
				panic(reason)
			}
		}()
		indexed.steps, indexed.bytes = 0, 0
		if got, want := runHybrid(x, indexed, request), runHybrid(x, &memory{documents: books()}, request); got != want {
			t.Errorf("the index finds %s, and the walk %s", got, want)
		}
	})
}
