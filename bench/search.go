package main

import (
	"slices"
	"time"
)

// This file measures searches, in indexes and in vector sets.

var queries = []struct {
	name  string
	query template // the arguments of FT.SEARCH after the index
}{
	{"a tag and a range that match 5 %, with `SORTBY`", template{"@tag:{t3} @n:[250000 750000]", "SORTBY", "n"}},
	{"a word in 15 % of the documents, ranked", template{"w17"}},
	{"any of three rare words", template{"w20000|w20001|w20002"}},
	{"`KNN 10`", template{"*=>[KNN 10 @v $v]", "PARAMS", "2", "v", "<vector>", "NOCONTENT", "DIALECT", "2"}},
}

// cpuPerRequest repeats a request on one connection for a second.
func (b *bench) cpuPerRequest(servers group, request template) string {
	c := b.dial(servers[0].Addr)
	l := &load{clients: []step{func() int {
		c.queueFor(request, 0)
		return len(c.flush())
	}}}
	cpu := servers.cpuFor(func() { l.runFor(b.scaledTime(time.Second)) })
	return duration(cpu / time.Duration(l.requests.Load()))
}

func (b *bench) search() {
	const schema = "text TEXT tag TAG n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 384 DISTANCE_METRIC COSINE"
	servers, documents := b.start(redoubt, 1), b.scaled(100_000)
	c := b.dial(servers[0].Addr)
	c.fill(words("HSET doc:# text <text> tag <tag> n <number> v <vector>"), documents)
	servers.awaitIdle()
	build := servers.cpuFor(func() {
		c.do(words("FT.CREATE index SCHEMA " + schema)...)
		await("the index", func() bool { return c.info("used_memory_search") > 0 && c.info("search_indexes_building") == 0 })
	})
	b.header("CPU time for "+number(float64(documents))+" documents", "With the index", "With `FULLSCAN`")
	for _, q := range queries {
		request := slices.Concat(words("FT.SEARCH index"), q.query)
		b.row(q.name, b.cpuPerRequest(servers, request), b.cpuPerRequest(servers, append(request, "FULLSCAN")))
	}
	b.row("building the index, of "+megabytes(c.info("used_memory_search")), duration(build), "")
}

func (b *bench) vectorSets() {
	members := b.scaled(20_000)
	b.header(number(float64(members))+" members", "`VADD`", "`VSIM`", "`VSIM ... TRUTH`", "`MEMORY USAGE`", "Resident memory")
	measure := func(name, command string) {
		defer b.cleanUp()
		servers := b.start(command, 1)
		c := b.dial(servers[0].Addr)
		add := servers.cpuFor(func() { c.fill(words("VADD set FP32 <vector> member:#"), members) })
		resident := servers.residentBytes()
		b.row(name, duration(add/time.Duration(members)),
			b.cpuPerRequest(servers, words("VSIM set FP32 <vector>")), b.cpuPerRequest(servers, words("VSIM set FP32 <vector> TRUTH")),
			megabytes(c.do("MEMORY", "USAGE", "set").Int), megabytes(resident))
	}
	measure("Redoubt", redoubt)
	if b.redis8 != "" {
		measure("Redis 8", b.redis8+" --save ''")
	}
}
