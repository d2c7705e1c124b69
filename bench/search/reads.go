package main

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/test/wire"
)

// walk measures searches without the index, in hashes and in JSON documents.
func (b *bench) walk() {
	for _, kind := range []struct {
		name, definition string
		write            func(int) []string
	}{{"hashes", "SCHEMA " + vectorSchema, b.vectorHash}, {"JSON", "ON JSON SCHEMA " + jsonSchema, b.jsonDocument}} {
		s, n := b.startOurs(), b.documents/10
		s.fill(n, kind.write)
		s.createIndex(kind.definition)
		for _, q := range []struct {
			name  string
			query func(int) []string
		}{{"tag range SORTBY", filterQuery}, {"a word", wordQuery("returns")}, {"KNN 10", nearestQuery}} {
			name := fmt.Sprintf("%d %s %s", n, kind.name, q.name)
			printRow(name+", FULLSCAN", millis(s.measure("walk "+name, fullScan(q.query))),
				millis(s.measure(name, q.query))+" with the index")
		}
		b.stopServers()
	}
}

func comparison(peer string, theirs, ours float64) string {
	return fmt.Sprintf("%s %s, %.1f times ours", peer, millis(theirs), theirs/ours)
}

func (b *bench) reportBuild(s *server, name, definition string) {
	s.settle()
	elapsed, cpu := s.createIndex(definition)
	megabytes, err := strconv.ParseFloat(s.do("FT.INFO", "i").Fields()["total_index_memory_sz_mb"], 64)
	must(err)
	printRow("building the index of "+name, fmt.Sprintf("%.2f s, %.1f MB", cpu, megabytes), fmt.Sprintf("%.2f s of real time", elapsed))
}

// filter compares a tag, a range and SORTBY with Kvrocks.
func (b *bench) filter() {
	s := b.startOurs()
	s.fill(b.documents, b.plainHash)
	b.reportBuild(s, "a text, a tag and a number", "SCHEMA "+plainSchema)
	ours, other := s.measure("filter", filterQuery), ""
	if b.kvrocks != "" {
		peer := b.start(b.kvrocks + " --log-dir stdout")
		peer.doLine("FT.CREATE i ON HASH PREFIX 1 d: SCHEMA tag TAG n NUMERIC")
		peer.fill(b.documents, b.plainHash)
		if got, want := keysOf(s.do(filterQuery(3)...)), keysOf(peer.do(filterQuery(3)...)); !slices.Equal(got, want) {
			must(fmt.Errorf("we find %v, and Kvrocks finds %v", got, want))
		}
		other = comparison("Kvrocks", peer.measure("", filterQuery), ours)
	}
	printRow("tag, range and SORTBY", millis(ours), other)
}

// keysOf returns the keys in a reply of FT.SEARCH or VSIM.
func keysOf(reply wire.Reply) (keys []string) {
	for _, item := range reply.Elems {
		if item.Kind == '$' {
			keys = append(keys, item.Text)
		}
	}
	return keys
}

// vectors compares KNN with a full scan of Redis' vector sets: of floats, which is exact like ours,
// and of bytes, which is its default.
func (b *bench) vectors() {
	s := b.startOurs()
	s.fill(b.documents, b.vectorHash)
	b.reportBuild(s, "these and a vector", "SCHEMA "+vectorSchema)
	ours := s.measure("nearest", nearestQuery)
	if b.redis8 == "" {
		printRow("KNN 10", millis(ours), "")
		return
	}
	peer := b.start(b.redis8 + " --save ''")
	for _, quantization := range []string{"NOQUANT", "Q8"} {
		peer.fill(b.documents, func(i int) []string { // TRUTH does not use the graph, so a poor one will do
			return []string{"VADD", quantization, "FP32", blob(i), key(i), quantization, "M", "4", "EF", "4"}
		})
		query := func(i int) []string {
			return []string{"VSIM", quantization, "FP32", blob(-1 - i), "COUNT", "10", "TRUTH"}
		}
		if got, want := keysOf(s.do(nearestQuery(0)...)), keysOf(peer.do(query(0)...)); quantization == "NOQUANT" &&
			!slices.Equal(got, want) {
			must(fmt.Errorf("we find %v, and Redis finds %v", got, want))
		}
		printRow("KNN 10", millis(ours), comparison("VSIM TRUTH "+quantization, peer.measure("", query), ours))
	}
}

// englishWords compares the documents and the time of words with those of RediSearch.
func (b *bench) englishWords() {
	s := b.startOurs()
	s.fill(b.documents, func(i int) []string { return []string{"HSET", key(i), "text", b.text(i)} })
	s.createIndex("SCHEMA text TEXT")
	var peer *server
	if b.redisearch != "" {
		peer = b.start("redis-server --save '' --loadmodule " + b.redisearch)
		peer.doLine("FT.CREATE i SCHEMA text TEXT")
		peer.fill(b.documents, func(i int) []string { return []string{"FT.ADD", "i", key(i), "1", "FIELDS", "text", b.text(i)} })
		b.compareWords(s, peer)
	}
	for _, query := range []string{"returns", "memory", "elephant | zebra | surprising", "stack pointer", `"garbage collector"`, "alloc*"} {
		ours, other := s.measure("word "+query[1:4], wordQuery(query)), ""
		if peer != nil {
			other = comparison("RediSearch", peer.measure("", wordQuery(query)), ours)
		}
		printRow(fmt.Sprintf("%s, in %d", strings.ReplaceAll(query, "|", `\|`), s.do("FT.SEARCH", "i", query).Elems[0].Int), millis(ours),
			other)
	}
}

// compareWords reports the words of a sample for which the servers find different documents.
func (b *bench) compareWords(s, peer *server) {
	const sampleLength = 500
	set := map[string]bool{}
	for _, word := range b.words {
		if word == strings.ToLower(word) {
			set[word] = true
		}
	}
	all, different := slices.Sorted(maps.Keys(set)), []string{}
	for i := range sampleLength {
		word := all[i*len(all)/sampleLength]
		find := func(s *server) []string {
			return slices.Sorted(slices.Values(keysOf(s.do("FT.SEARCH", "i", word, "NOCONTENT", "LIMIT", "0", strconv.Itoa(b.documents)))))
		}
		if got, want := find(s), find(peer); !slices.Equal(got, want) {
			different = append(different, fmt.Sprintf("%s (%d, %d)", word, len(got), len(want)))
		}
	}
	printRow("words that find the same documents as in RediSearch", fmt.Sprint(sampleLength-len(different), " of ", sampleLength),
		strings.Join(different, ", "))
}
