package search

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
)

const partsSchema = "SCORE_FIELD s SCHEMA t TEXT WEIGHT 0.3 g TAG n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"

// randomShards returns some documents, and the same ones divided among four shards. The last shard
// has none.
func randomShards(r *rand.Rand) (all *memory, shards []*memory) {
	all = &memory{documents: map[string][]string{}}
	for range 4 {
		shards = append(shards, &memory{documents: map[string][]string{}})
	}
	for i := range 50 {
		words := ""
		for range r.IntN(7) {
			words += " w" + string("012399"[r.IntN(6)])
		}
		fields := []string{"t", words, "g", fmt.Sprint("w", r.IntN(4), ",\xff", i%3), "s", fmt.Sprint(0.25 * float64(1+r.IntN(4)))}
		if n := r.IntN(14); n < 12 {
			fields = append(fields, "n", fmt.Sprint(n, ".0"), "v", blob(float32(r.IntN(20)), 0))
		} else if n == 12 {
			fields = append(fields, "n", "invalid")
		}
		key := fmt.Sprintf("k%02d", i)
		all.documents[key], shards[r.IntN(3)].documents[key] = fields, fields
	}
	return all, shards
}

// gather runs the rounds of a search, and passes each part through its encoding.
func gather(t *testing.T, shards []Source, part func(Source, *Statistics) Part) (parts []Part) {
	for all := (*Statistics)(nil); parts == nil || all != nil; all = SumStatistics(parts) {
		parts = nil
		for _, shard := range shards {
			sent := part(shard, all)
			received, err := DecodePart(sent.Encode())
			if err != nil || all != nil && received.Statistics != nil {
				t.Fatalf("%+v, %v", received, err)
			}
			parts = append(parts, received)
		}
	}
	return parts
}

// parser returns a function that parses a request again, because a parsed one may run only once.
func parser[R any](t testing.TB, parse func(*Index, [][]byte, Account) (R, error), x *Index, text string) func() R {
	return func() R {
		request, err := parse(x, requestArguments(text), &memory{})
		if err != nil {
			t.Fatal(text, err)
		}
		return request
	}
}

// TestPartsEqualOneGroup compares merged parts, including their scores, with one search of all
// documents. Some shards walk, and some have an Inverted.
func TestPartsEqualOneGroup(t *testing.T) {
	r, x := rand.New(rand.NewPCG(5, 6)), newIndex(t, partsSchema)
	all, divided := randomShards(r)
	shards := []Source{divided[0], newIndexedMemory(x, divided[1].documents), newIndexedMemory(x, divided[2].documents), divided[3]}
	choose := func(list string) string {
		options := strings.Split(list, "|")
		return " " + options[r.IntN(len(options))]
	}
	same := func(request string, got, want any, errs ...error) {
		t.Helper()
		if g, w := fmt.Sprint(got), fmt.Sprint(want); g != w || !reflect.DeepEqual(errs, make([]error, len(errs))) {
			t.Fatalf("%s: %v\n got %s\nwant %s", request, errs, g, w)
		}
	}
	for range 300 {
		query, _ := randomQuery(r, 2)
		sortBy := "|SORTBY n|SORTBY g DESC"
		switch r.IntN(4) {
		case 0:
			query, sortBy = fmt.Sprintf("%s=>[KNN %d @v $v AS d]", query, r.IntN(12)), sortBy+"|SORTBY d|SORTBY d DESC"
		case 1:
			query, sortBy = "@v:[VECTOR_RANGE 90 $v]=>{$YIELD_DISTANCE_AS:d} ("+query+")", sortBy+"|SORTBY d"
		}
		text := query + " ; WITHSCORES" + choose(sortBy) + choose("|NOCONTENT|RETURN 2 n g") + fmt.Sprint(" LIMIT ", r.IntN(4), r.IntN(8))
		request := parser(t, ParseRequest, x, text)
		total, results := request().Run(&memory{documents: all.documents})
		mergedTotal, merged, err := request().Merge(&memory{},
			gather(t, shards, func(s Source, all *Statistics) Part { return request().Part(s, all) }))
		same(text, []any{mergedTotal, merged}, []any{total, results}, err)

		text = query + " ; ADDSCORES" + choose("LOAD *|LOAD 2 __key n LIMIT 1 3|SORTBY 2 @n DESC|"+
			"GROUPBY 1 @g REDUCE AVG 1 @__score REDUCE TOLIST 1 @n REDUCE QUANTILE 2 @n 0.5")
		g := parser(t, ParseAggregation, x, text)
		rows, err := g().Run(&memory{documents: all.documents})
		mergedRows, mergeErr := g().Merge(&memory{}, gather(t, shards, func(s Source, all *Statistics) Part { return g().Part(s, all) }))
		same(text, mergedRows, rows, err, mergeErr)
	}

	census, err := MergeCounts(all, gather(t, shards, func(s Source, _ *Statistics) Part { return x.Count(s).Part() }))
	same("counts", census, x.Count(all), err)
	tags, err := x.TagValues(all, "g")
	mergedTags, mergeErr := MergeTags(all, gather(t, shards, func(s Source, _ *Statistics) Part {
		own, _ := x.TagValues(s, "g")
		return TagsPart(own)
	}))
	same("tags", mergedTags, tags, err, mergeErr)
}

// FuzzPart checks that a damaged part causes no panic.
func FuzzPart(f *testing.F) {
	x := newIndex(f, partsSchema)
	all, _ := randomShards(rand.New(rand.NewPCG(7, 8)))
	parse := parser(f, ParseRequest, x, "w1=>[KNN 2 @v $v] ; WITHSCORES SORTBY n")
	request, first := parse(), parse().Part(all, nil)
	for _, p := range []Part{first, parse().Part(all, first.Statistics), x.Count(all).Part(), TagsPart([]string{"a"})} {
		for b := p.Encode(); len(b) > 0; b = b[:len(b)*3/4] {
			f.Add(b)
		}
	}
	f.Fuzz(func(_ *testing.T, b []byte) {
		if p, err := DecodePart(b); err == nil {
			parts := []Part{p, p}
			SumStatistics(parts)
			_, _, _ = request.Merge(&memory{}, parts)
			_, _ = MergeTags(&memory{}, parts)
			_, _ = MergeCounts(&memory{}, parts)
		}
	})
}
