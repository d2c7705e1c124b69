package extremes

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// Each piece of a request has a limit: a path, an expression, the fields of an index. The requests
// of this file are near several of these limits at once, or combine a large key with a short path.

// multipliedRequest chooses a request, and the time limit under which it runs.
func multipliedRequest(r *rand.Rand) request {
	q := oneOf(r, manyLongFields, manyLongArguments, manyMatches, manyMatches, manyValues, manyCursors, slowPattern)(r)
	const setLimit = "config set request-time-max"
	limit := oneOf(r, "200", "1000", "5000", "5000", "0")
	q.setup = slices.Concat([][]string{command(setLimit, "0")}, q.setup, [][]string{command(setLimit, limit)})
	q.what = "multiplied: " + q.what + shown(q.commands[0])
	return q
}

// manyLong returns a number of pieces, and the length of each.
func manyLong(r *rand.Rand) (count, bytes int) {
	count = oneOf(r, 16, 250, 1000)
	return count, min(oneOf(r, 300<<10, 14<<20, 56<<20)/count, 60_000)
}

// longPath returns a path of about that length, which has many nodes when it is parsed.
func longPath(r *rand.Rand, bytes int) string {
	around := oneOf(r, [3]string{"$[?(", "@||", "@)]"}, [3]string{"$[?(", "@.a.a&&", "@)]"}, [3]string{"$[", "'',", "'']"})
	return around[0] + strings.Repeat(around[1], bytes/len(around[1])) + around[2]
}

// numbered repeats some words. %d in a short one stands for a number.
func numbered(n int, words ...string) (list []string) {
	for i := range n {
		for _, word := range words {
			if len(word) < 10 {
				word = strings.ReplaceAll(word, "%d", fmt.Sprint(i))
			}
			list = append(list, word)
		}
	}
	return list
}

func command(line string, rest ...string) []string { return append(strings.Fields(line), rest...) }

func manyLongFields(r *rand.Rand) request {
	count, bytes := manyLong(r)
	fields := numbered(count, longPath(r, bytes), "AS", "f%d", "TAG")
	define := command(oneOf(r, "ft.create long ON JSON SCHEMA", "ft.alter nested SCHEMA ADD"), fields...)
	if r.IntN(2) == 0 {
		return request{commands: [][]string{define}}
	}
	search := []string{oneOf(r, "ft.search", "ft.aggregate"), define[1], "*"}
	return request{what: "after " + shown(define) + "; ", setup: [][]string{define}, commands: [][]string{search}}
}

func manyLongArguments(r *rand.Rand) request {
	count, bytes := manyLong(r)
	paths := numbered(count, longPath(r, bytes), "AS", "f%d")
	return request{commands: [][]string{oneOf(r,
		command(fmt.Sprint("ft.search nested * RETURN ", len(paths)), paths...),
		command(fmt.Sprint("ft.aggregate nested * LOAD ", len(paths)), paths...),
		command("json.get json", numbered(count, paths[0])...),
		command("json.mset", numbered(count, "json", paths[0], "1")...),
		command("ft.aggregate docs *", numbered(count, "FILTER", strings.Repeat("1||", bytes/3)+"1")...),
		command("ft.aggregate docs *", numbered(count, "APPLY", "@num", "AS", "a%d")...),
		command("ft.aggregate docs * APPLY", "format(''"+strings.Repeat(",split('"+strings.Repeat("a,", 90)+"')", bytes/3)+")"),
	)}}
}

// setDocument stores a document whose array "a" has one item many times.
func setDocument(item string, bytes int) []string {
	return command("json.set large $", `{"a":[`+strings.Repeat(item+",", bytes/(len(item)+1))+item+"]}")
}

func manyMatches(r *rand.Rand) request {
	write := oneOf(r, [2]string{"1", "json.numincrby % 1"}, [2]string{"1", "json.set % 2"}, [2]string{"1", "json.del %"},
		[2]string{"1", "json.merge % 2"}, [2]string{"[]", "json.arrappend % 1"}, [2]string{"[1]", "json.arrtrim % 0 0"},
		[2]string{`""`, `json.strappend % "x"`}, [2]string{"1", "json.resp %"})
	target := oneOf(r, "large $.a[*]", "large $.a[*]", "large $..*", "deepjson $"+strings.Repeat("..*", 12))
	return request{
		setup:    [][]string{setDocument(write[0], oneOf(r, 2<<20, 10<<20, 20<<20))},
		commands: [][]string{strings.Fields(strings.Replace(write[1], "%", target, 1))},
	}
}

// manyValues has many fields that each have many values, or one long value.
func manyValues(r *rand.Rand) request {
	kind := oneOf(r, [2]string{"1", "NUMERIC"}, [2]string{`"a"`, "TAG"}, [2]string{`"\n"`, "TEXT"})
	setup := [][]string{
		setDocument(kind[0], 1<<20),
		command("ft.create many ON JSON SCHEMA", numbered(1000, "$.a", "AS", "f%d", kind[1])...),
	}
	if r.IntN(3) == 0 {
		setup = [][]string{
			command("hset large a", strings.Repeat("x ", 1<<20)),
			command("ft.create many PREFIX 1 large SCHEMA", numbered(1000, "a", "AS", "f%d", kind[1])...),
		}
	}
	return request{what: "after " + shown(setup[1]) + "; ", setup: setup, commands: [][]string{command("ft.search many *")}}
}

// manyCursors leaves cursors open whose rows are long texts, or short excerpts of them.
func manyCursors(r *rand.Rand) request {
	const fill = "for i = 1, 400 do redis.call('hset', 'page' .. i, 'body', ARGV[1]) end"
	excerpt := oneOf(r, "substr(@body,0,20)", "split(@body)", "@body")
	setup := [][]string{
		{"eval", fill, "0", "a," + strings.Repeat(" ", wide)},
		command("ft.create pages PREFIX 1 page SCHEMA n NUMERIC"),
	}
	open := command("ft.aggregate pages * LOAD 1 body APPLY " + excerpt + " AS body WITHCURSOR COUNT 1")
	return request{what: "many times ", setup: setup, commands: slices.Repeat([][]string{open}, 12)}
}

func slowPattern(r *rand.Rand) request {
	return request{
		setup:    [][]string{command("json.set large $", `["`+strings.Repeat("x", oneOf(r, 500<<10, 2<<20))+`"]`)},
		commands: [][]string{command(oneOf(r, "json.del large", "json.clear large", "json.get large"), `$[?(@ =~ "(x*){999}y")]`)},
	}
}
