package main

import (
	"cmp"
	"crypto/sha1"
	"fmt"
	"slices"
)

// A workload is a row in a table of throughput. Each one runs on new servers.
type workload struct {
	name     string
	setup    template // sent once; optional
	fill     template // then sent for each key; optional
	request  template // measured, for random keys
	keys     int      // 100,000 by default
	clients  int      // 50 by default
	pipeline int      // 1 by default

	// custom replaces the templates, for clients whose requests depend on the replies.
	custom func(b *bench, servers group, clients int) []step
}

const limiterScript = `
local count = redis.call('INCR', KEYS[1])
if count == 1 then redis.call('EXPIRE', KEYS[1], 60) end
return count <= 100`

var (
	setString = words("SET key:# <value>")
	getString = words("GET key:#")

	sets          = workload{name: "SET", request: setString}
	gets          = workload{name: "GET", fill: setString, request: getString}
	pipelinedSets = workload{name: "SET, pipelines of 16", request: setString, pipeline: 16}
	cacheAside    = workload{name: "cache-aside", clients: cacheClients, custom: (*bench).cacheAsideSteps}
)

var coreWorkloads = []workload{
	sets,
	gets,
	pipelinedSets,
	{name: "GET, pipelines of 16", fill: setString, request: getString, pipeline: 16},
	{name: "SET, one client", request: setString, clients: 1},
	{name: "LPUSH", request: words("LPUSH list <value>")},
	{name: "DEL of a missing key", request: words("DEL key:#")},
	{name: "ZADD", request: words("ZADD zset <number> member:#")},
	{name: "XADD", request: words("XADD stream * field <value>")},
	{name: "HGETALL of 1,000 fields", keys: 1000, fill: words("HSET hash field:# <value>"), request: words("HGETALL hash")},
	{name: "EVALSHA of a rate limiter", setup: template{"SCRIPT", "LOAD", limiterScript},
		request: words(fmt.Sprintf("EVALSHA %x 1 key:#", sha1.Sum([]byte(limiterScript))))},
}

var setJSON = words("JSON.SET key:# $ <json>")

var jsonWorkloads = []workload{
	{name: "SET of a document as a string", keys: 1000, request: words("SET key:# <json>")},
	{name: "JSON.SET", keys: 1000, request: setJSON},
	{name: "JSON.GET", keys: 1000, fill: setJSON, request: words("JSON.GET key:#")},
	{name: "JSON.NUMINCRBY", keys: 1000, fill: setJSON, request: words("JSON.NUMINCRBY key:# $.visits 1")},
	{name: "BF.ADD to a filter for a million items", setup: words("BF.RESERVE filter 0.01 1000000"),
		request: words("BF.ADD filter <value>")},
}

func (b *bench) selected(all ...workload) []workload {
	list := slices.DeleteFunc(slices.Clone(all), func(w workload) bool { return !b.only.MatchString(w.name) })
	if len(list) == 0 {
		check(fmt.Errorf("no workload matches %q", &b.only))
	}
	return list
}

// prepare starts a server or a group, writes the workload's data, and connects its clients to the
// leader.
func (b *bench) prepare(w workload, command string, nodes int) *load {
	servers := b.start(command, nodes)
	return b.connect(w, servers, func(int) *client { return b.dial(servers[0].Addr) })
}

// connect writes the workload's data, and connects client number i with dial.
func (b *bench) connect(w workload, servers group, dial func(i int) *client) *load {
	l := &load{servers: servers}
	clients := cmp.Or(w.clients, 50)
	if w.custom != nil {
		l.clients = w.custom(b, l.servers, clients)
		return l
	}
	addr, keys := l.servers[0].Addr, b.scaled(cmp.Or(w.keys, 100_000))
	if w.setup != nil {
		b.dial(addr).do(w.setup...)
	}
	if w.fill != nil {
		b.dial(addr).fill(w.fill, keys)
	}
	for i := range clients {
		c := dial(i)
		l.clients = append(l.clients, func() int {
			for range cmp.Or(w.pipeline, 1) {
				c.queueFor(w.request, c.rng.IntN(keys))
			}
			return len(c.flush())
		})
	}
	return l
}

func (b *bench) oneNode() {
	b.pairHeader("Redoubt", "Redis")
	for _, w := range b.selected(coreWorkloads...) {
		b.pairRow(w.name, b.prepare(w, redoubt, 1), b.prepare(w, redisWithFsync, 1))
	}
}

func (b *bench) threeNodes() {
	b.pairHeader("Three nodes", "One node")
	for _, w := range b.selected(sets, gets) {
		b.pairRow(w.name, b.prepare(w, redoubt, 3), b.prepare(w, redoubt, 1))
	}
}

func (b *bench) json() {
	b.header("Workload", "Per second", "CPU per request")
	for _, w := range b.selected(jsonWorkloads...) {
		l := b.prepare(w, redoubt, 1)
		b.alternate(l)
		b.row(w.name, number(mean(l.rates)), duration(l.cpu))
		b.cleanUp()
	}
}

func (b *bench) compare() {
	b.pairHeader("B", "A")
	for _, w := range b.selected(slices.Concat(coreWorkloads, []workload{cacheAside}, jsonWorkloads)...) {
		w.clients = cmp.Or(b.clients, w.clients)
		w.pipeline = cmp.Or(b.pipeline, w.pipeline)
		b.pairRow(w.name, b.prepare(w, b.candidate, b.nodes), b.prepare(w, b.baseline, b.nodes))
	}
}
