package extremes

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// searchDimensions is the size of the vectors in the index docs.
const searchDimensions = 256

// fillIndexes adds documents, and indexes over them and over the keys with long values.
func (n *node) fillIndexes() {
	const documents = `
		for i = 1, 3000 do
			redis.call('hset', 'doc' .. i, 'text', ('w' .. (i % 100) .. ' common '):rep(10), 'tag', 't' .. i .. ',all', 'num', i,
				'place', (i / 100) .. ',38', 'vec', struct.pack('<f', i):rep(ARGV[1]))
		end
		return redis.call('set', 'documents', 3000)`
	for _, args := range [][]string{
		{"EVAL", documents, "0", fmt.Sprint(searchDimensions)},
		strings.Fields(fmt.Sprint("FT.CREATE docs PREFIX 1 doc SCHEMA text TEXT tag TAG num NUMERIC place GEO vec VECTOR FLAT 6 "+
			"TYPE FLOAT32 ",
			"DISTANCE_METRIC COSINE DIM ", searchDimensions)),
		strings.Fields("FT.CREATE wide PREFIX 2 wide hash SCHEMA m1 AS text TEXT m2 AS tag TAG SEPARATOR x num NUMERIC"),
		strings.Fields("FT.CREATE nested ON JSON SCHEMA $..s AS text TEXT $.s AS tag TAG $.a[*] AS num NUMERIC"),
	} {
		if said := n.do(args); !strings.Contains(said, "OK") {
			n.t.Fatal(said)
		}
	}
}

// series joins n different texts. %d in the pattern stands for a number.
func series(pattern, separator string, n int) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = strings.ReplaceAll(pattern, "%d", fmt.Sprint(i))
	}
	return strings.Join(parts, separator)
}

func randomQuery(r *rand.Rand) string {
	n, depth := oneOf(r, 1, 60, 1000, 60_000), oneOf(r, 1, 120, 100_000)
	switch r.IntN(6) {
	case 0:
		return oneOf(r, "*", "common", "*=>[KNN 1000000 @vec $v]", "@place:[13 38 1e9 km]", "@num:[-inf +inf]", strings.Repeat("x", wide),
			"w'"+strings.Repeat("*?", n)+"y'", "%%%"+strings.Repeat("x", n)+"%%%", `"`+strings.Repeat("common ", n)+`"`)
	case 1:
		return strings.Repeat(oneOf(r, "(", "-(", "~("), depth) + "common" + strings.Repeat(")", depth)
	case 2:
		return "@tag:{" + series(oneOf(r, "t%d", "t%d*", "*%d*"), "|", n) + "}"
	case 3:
		return "(" + series("w%d", " ", n) + ")=>{$slop:1000000}"
	}
	return series(oneOf(r, "w%d", "-w%d", "~common", "w%d*", "*%d*", "%%%w%d%%%", "@num:[%d +inf]", "@place:[13 38 1%d km]",
		"@vec:[VECTOR_RANGE 1%d $v]"), oneOf(r, " ", " | "), n)
}

// randomSearch returns a command on indexes. Its syntax says too little for a writer to get past
// the parsers of queries, steps and schemas.
func randomSearch(r *rand.Rand, name string) []string {
	index, n := oneOf(r, "docs", "docs", "wide", "nested"), oneOf(r, 1, 1000, 60_000)
	counted := func(option, pattern string) string { return fmt.Sprint(option, " ", n, " ", series(pattern, " ", n)) }
	var options string
	switch name {
	case "ft.search":
		options = oneOf(r, "", "LIMIT 0 1000000", "LIMIT 2147483647 1000000", "WITHSCORES SORTBY text LIMIT 0 1000000",
			"HIGHLIGHT SUMMARIZE SCORER TFIDF LIMIT 0 1000000",
			counted("RETURN", "$..*[%d]")+" LIMIT 0 1000000", counted("INKEYS", "doc%d"), series("FILTER num %d +inf", " ", n))
	case "ft.aggregate":
		options = oneOf(r, "LOAD *", "LOAD * WITHCURSOR COUNT 1", "ADDSCORES GROUPBY 1 @tag REDUCE TOLIST 1 @text",
			counted("GROUPBY", "@text"),
			counted("SORTBY", "@num"),
			"APPLY @text AS a "+series(`APPLY format("%s%s",@a,@a) AS a`, " ", n), "APPLY split(@text,\"\") AS a GROUPBY 3 @a @a @a",
			"GROUPBY 0 "+series("REDUCE QUANTILE 2 @num 0.5 AS q%d", " ", n), "FILTER "+series("@num!=%d", "&&", n))
	case "ft.create", "ft.alter":
		fields := series(oneOf(r, "m%d TEXT", "m%d TAG", "text AS t%d TEXT", "$..* AS a%d TAG",
			"vec AS v%d VECTOR FLAT 6 TYPE FLOAT32 DISTANCE_METRIC L2 DIM "+oneOf(r, "32768", fmt.Sprint(searchDimensions))), " ", n)
		if name == "ft.alter" {
			return strings.Fields("ft.alter " + index + " SCHEMA ADD " + fields)
		}
		return strings.Fields(fmt.Sprint("ft.create new", r.IntN(3), oneOf(r, "", " ON JSON", " "+counted("PREFIX", "doc%d")), " SCHEMA ",
			fields))
	case "ft.hybrid":
		options = oneOf(r, "", "KNN 2 K 1000000", "RANGE 2 RADIUS 9") + " COMBINE " + oneOf(r, "RRF", "LINEAR") + " 2 WINDOW 1000000 " +
			oneOf(r, "", "LOAD * LIMIT 0 1000000", counted("GROUPBY", "@text"))
		return slices.Concat([]string{name, index, "SEARCH", randomQuery(r), "VSIM", "@vec", "$v", "FILTER", randomQuery(r)},
			strings.Fields(options), []string{"PARAMS", "2", "v", strings.Repeat("AAAA", searchDimensions)})
	case "ft.tagvals":
		return []string{name, index, "tag"}
	case "ft.dropindex":
		return []string{name, index, "DD"}
	case "ft.explain", "ft.explaincli":
	default:
		return []string{name, index}
	}
	return append([]string{name, index, randomQuery(r), "DIALECT", oneOf(r, "1", "2", "2", "3"), "PARAMS", "2", "v",
		strings.Repeat("AAAA", searchDimensions)}, strings.Fields(options)...)
}
