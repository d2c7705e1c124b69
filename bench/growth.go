package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// This file measures what has no peer at one size and at ten times that size, to find work that
// grows faster than its job.

const (
	growthFactor = 10
	growthMax    = 15 // a higher ratio is marked
)

// growthCase is a call on data of n elements. In its texts <n> is that number, and brackets are
// repeated for 100 elements.
type growthCase struct {
	name, setUp, fill string
	n                 int
	calls             []string
}

var growthCases = []growthCase{
	{"a JSON array", `JSON.SET doc $ {"items":[],"count":0}`, `JSON.ARRAPPEND doc $.items [ {"id":#,"tag":"t#"} ]`, 500, []string{
		"JSON.GET doc", "JSON.GET doc $.items[7].tag", "JSON.GET doc $..id", "JSON.GET doc $.items[?(@.id==7)]",
		"JSON.NUMINCRBY doc $.count 1", "JSON.NUMINCRBY doc $.items[*].id 1", "JSON.ARRAPPEND doc $.items 1 ; JSON.ARRPOP doc $.items",
		`JSON.MERGE doc $ {"count":#}`,
	}},
	{"a Bloom filter", "BF.RESERVE seen 0.01 <n>0", "BF.MADD seen [ # ]", 20_000, []string{
		"BF.ADD seen <new>", "BF.EXISTS seen <new>", "BF.MADD seen [ <new> ]", "BF.INFO seen",
	}},
	{"a search index", "FT.CREATE index SCHEMA text TEXT body TEXT n NUMERIC SORTABLE",
		"HSET doc:# text all~w# body <200B> n #", 5000, []string{
			"FT.SEARCH index w7", "FT.SEARCH index all", "FT.SEARCH index all SORTBY n DESC", "FT.SEARCH index * FILTER n 10 20",
			"FT.SEARCH index w12*", "FT.AGGREGATE index all GROUPBY 0 REDUCE COUNT 0", "HSET doc:<old> text all~<new>",
		}},
}

func (b *bench) growth() {
	b.header("Data", "Work", "CPU time", "With ten times the data", "Ratio", "Notes")
	for _, c := range growthCases {
		if b.only.MatchString(c.name) {
			data := fmt.Sprint(c.name, " of ", number(float64(b.scaled(c.n))))
			b.growthRows(data, func(factor int) []timedWork { return b.timeCalls(c, factor) })
		}
	}
	if b.only.MatchString("tools") {
		b.growthRows(number(float64(b.scaled(toolKeys)))+" strings and as many hashes", b.timeTools)
	}
}

type timedWork struct {
	name string
	cpu  time.Duration
}

func (b *bench) growthRows(data string, measure func(factor int) []timedWork) {
	defer b.cleanUp()
	small, large := measure(1), measure(growthFactor)
	for i, work := range small {
		ratio, note := float64(large[i].cpu)/float64(work.cpu), ""
		if ratio > growthMax {
			note = "grows faster"
		}
		b.row(data, work.name, duration(work.cpu), duration(large[i].cpu), number(ratio), note)
	}
}

func (b *bench) timeCalls(g growthCase, factor int) (list []timedWork) {
	const width, calls = 100, 400
	servers, n := b.start(redoubt+" --durability replicated", 1), g.n*factor
	c := b.dial(servers[0].Addr)
	c.do(words(strings.ReplaceAll(g.setUp, "<n>", fmt.Sprint(b.scaled(n))))...)
	repeated := func(text string, count int) repeatedCall {
		if takesMany(text) {
			return repeatedCall{text, count, 1, width}
		}
		return repeatedCall{text, count, 10, 1}
	}
	fill := repeated(g.fill, n)
	fill.count /= fill.width
	b.send(c, fill, 0, 0)
	await("the index", func() bool { return c.info("search_indexes_building") == 0 })
	servers.awaitIdle()
	for i, text := range g.calls {
		var times []time.Duration
		for round := range breadthRounds {
			times = append(times, servers.cpuFor(func() { b.send(c, repeated(text, calls), 1000*(i+1)+round, b.scaled(n)) }))
		}
		list = append(list, timedWork{"`" + text + "`", slices.Min(times) / time.Duration(b.scaled(calls))})
	}
	return list
}

const toolKeys = 20_000

// timeTools counts the CPU time of each tool, and of the server that it talks to.
func (b *bench) timeTools(factor int) (list []timedWork) {
	source, dir := b.startNode(redoubt), b.tempDir()
	c := b.dial(source.Addr())
	b.send(c, repeatedCall{"SET key:# <400B> ; HSET hash:# a <10B> b <10B> c <10B>", toolKeys * factor, 200, 1}, 0, 0)
	c.do("SAVE")
	file, dump := filepath.Join(dir, "backup"), filepath.Join(source.Dir, "dump.rdb")
	run := func(name string, server group, args ...string) {
		server.awaitIdle()
		var own time.Duration
		served := server.cpuFor(func() { own = b.toolCPU(redoubt, args...) })
		list = append(list, timedWork{"`" + name + "`", own + served})
	}
	run("backup", group{source.Srv}, "backup", "--from", source.Addr(), "--out", file)
	for _, tool := range [][2]string{{"restore", file}, {"import", dump}} {
		target := b.start(redoubt, 1)
		run(tool[0]+" --dir", nil, tool[0], "--from", tool[1], "--dir", filepath.Join(dir, tool[0]))
		run(tool[0]+" --to", target, tool[0], "--from", tool[1], "--to", target[0].Addr)
	}
	check(os.RemoveAll(dir))
	return list
}

// toolCPU runs a subcommand of a build of Redoubt.
func (b *bench) toolCPU(program string, args ...string) time.Duration {
	if program == redoubt {
		program = b.program
	}
	tool := exec.Command(program, args...)
	if output, err := tool.CombinedOutput(); err != nil {
		check(fmt.Errorf("%s: %w\n%s", args[0], err, output))
	}
	return tool.ProcessState.UserTime() + tool.ProcessState.SystemTime()
}
