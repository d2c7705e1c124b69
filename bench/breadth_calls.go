package main

import (
	"math"
	"strconv"
	"strings"
	"time"
)

// The texts in this file have the syntax of commands.txt. A word such as <5000B> is a value of
// that many bytes.

// callKind is calls that share their servers and data.
type callKind struct {
	name          string
	common, flags string // see contender.command
	data          []repeatedCall
	cases         []repeatedCall
}

// repeatedCall is sent count times in pipelines of depth. Its brackets are repeated width times.
type repeatedCall struct {
	text                string
	count, depth, width int
}

var callKinds = []callKind{
	{
		name: "values on disk", flags: "--maxmemory 32mb --max-data-size 1gb --maxmemory-policy allkeys-lru",
		data:  []repeatedCall{{"SET key:# <1200B>", 40_000, 200, 1}},
		cases: []repeatedCall{{"GET key:<old>", 10_000, 40, 1}, {"MGET [ key:<old> ]", 400, 1, 30}},
	},
	{
		name: "large values",
		cases: []repeatedCall{
			{"SET part:# <16000B>", 2000, 4, 1}, {"SET page:# <150000B>", 200, 1, 1}, {"SET file:# <1500000B>", 20, 1, 1},
			{"HSET session:# a <8000B> b <8000B>", 1500, 4, 1}, {"RPUSH jobs <20000B> ; LPOP jobs", 1000, 4, 1},
			{"XADD events MAXLEN 100 * body <30000B>", 800, 4, 1},
		},
	},
	{
		name: "pending entries",
		data: []repeatedCall{
			{"XADD jobs # field value", 20_000, 1000, 1}, {"XGROUP CREATE jobs workers 0", 1, 1, 1},
			{"XREADGROUP GROUP workers a COUNT 1 STREAMS jobs > ; XREADGROUP GROUP workers b COUNT 1 STREAMS jobs >", 9000, 500, 1},
			{"XREADGROUP GROUP workers new COUNT 3 STREAMS jobs >", 1, 1, 1},
		},
		cases: []repeatedCall{
			{"XPENDING jobs workers - + 10 new", 4000, 8, 1}, {"XREADGROUP GROUP workers new STREAMS jobs 0", 4000, 8, 1},
		},
	},
	{
		name: "writes of whole collections",
		data: []repeatedCall{
			{"HSET hash [ field# value# ]", 1, 1, 200}, {"SADD set [ # ] ; SADD other [ #0 ]", 1, 1, 400},
			{"ZADD zset [ # member# ] ; ZADD zother [ # member#0 ]", 1, 1, 2000},
			{"SET day:# <500000B>", 4, 1, 1}, {"PFADD visitors:# [ <new> ]", 1, 1, 10_000}, {"PFADD visitors:2 [ <new> ]", 1, 1, 10_000},
		},
		cases: []repeatedCall{
			{"COPY hash copy:# REPLACE", 1500, 4, 1}, {"SADD new:<new> [ m# ]", 1000, 4, 60}, {"DEL ids ; RPUSH ids [ # ]", 1000, 4, 200},
			{"SUNIONSTORE union set other", 200, 2, 1}, {"ZINTERSTORE inter 2 zset zother", 200, 2, 1},
			{"BITOP AND week day:1 day:2 day:3 day:4", 60, 1, 1}, {"PFMERGE all:# visitors:1 visitors:2", 500, 2, 1},
			{"RPUSH batch [ <50B> ] ; LTRIM batch -10 -1", 300, 1, 300},
		},
	},
	{
		name: "reads of memory",
		data: []repeatedCall{
			{"MSET [ key:# <400B> ]", 1000, 10, 100}, {"HSET hash [ field# value# ]", 1, 1, 300},
			{"SADD set [ m# ] ; SADD other [ m#0 ]", 1, 1, 20_000}, {"PFADD visitors:# [ <new> ]", 1, 1, 10_000},
			{"PFADD visitors:2 [ <new> ]", 1, 1, 10_000},
		},
		cases: []repeatedCall{
			{"SCAN 0 COUNT 500", 200, 1, 1}, {"KEYS *:77*", 4, 1, 1}, {"HGETALL hash", 600, 2, 1}, {"SINTERCARD 2 set other", 20, 1, 1},
			{"PFCOUNT visitors:1 visitors:2", 1000, 4, 1}, {"INFO", 1000, 1, 1}, {"COMMAND", 100, 1, 1},
		},
	},
	{
		name: "many databases", common: "--databases 10001",
		data:  []repeatedCall{{"SELECT # ; SET key value EX 9000", 10_000, 500, 1}, {"SELECT 0 ; SET key value ; FLUSHDB", 30_000, 500, 1}},
		cases: []repeatedCall{{"SET key value ; FLUSHDB", 3000, 8, 1}, {"INFO memory", 1000, 1, 1}},
	},
}

func (b *breadthBench) calls(k callKind) {
	servers, clients := make([]group, len(b.contenders)), make([]*client, len(b.contenders))
	for i, c := range b.contenders {
		servers[i] = b.start(c.command(k.common, k.flags), 1)
		clients[i] = b.dial(servers[i][0].Addr)
		for _, call := range k.data {
			b.send(clients[i], call, 0, 0)
		}
		servers[i].awaitIdle()
	}
	keys := 0
	if len(k.data) > 0 {
		keys = b.scaled(k.data[0].count)
	}
	for _, call := range k.cases {
		rounds := make([]int, len(b.contenders))
		b.addTimes(k.name, call.title(), func(i int) time.Duration {
			rounds[i]++
			return servers[i].cpuFor(func() { b.send(clients[i], call, rounds[i], keys) }) / time.Duration(b.scaled(call.count))
		})
	}
}

func (r repeatedCall) title() string {
	if r.width > 1 {
		return "`" + r.text + "`, " + strconv.Itoa(r.width) + " times in brackets"
	}
	return "`" + r.text + "`"
}

// send sends one round of a call. <old> is one of that many keys.
func (b *bench) send(c *client, call repeatedCall, round, keys int) {
	count := b.scaled(call.count)
	e := expansion{callSize: callSize{max(keys, 1), call.width}, firstNew: round * count * call.width}
	commands := e.commands(call.text, count)
	perPipeline := call.depth * len(commands) / count
	for i, args := range commands {
		for j, word := range args {
			args[j] = c.expandSize(word)
		}
		c.queue(args...)
		if c.pending == perPipeline || i == len(commands)-1 {
			c.flush()
		}
	}
}

// expandSize returns text that compresses to about half for a word such as <5000B>, and any other
// word as it is.
func (c *client) expandSize(word string) string {
	digits, isSize := strings.CutSuffix(strings.TrimPrefix(word, "<"), "B>")
	if !isSize {
		return word
	}
	size := must(strconv.Atoi(digits))
	if len(c.prose) < 2*size {
		var text strings.Builder
		for text.Len() < max(2*size, mb) {
			text.WriteString(strconv.FormatUint(uint64(math.Pow(5000, c.rng.Float64()))*2654435761, 36) + " ")
		}
		c.prose = text.String()
	}
	start := c.rng.IntN(len(c.prose) - size)
	return c.prose[start : start+size]
}
