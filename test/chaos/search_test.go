package chaos

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	searchPause = 30 * time.Millisecond

	kindStep          = "EVAL document"
	kindSearch        = "FT.SEARCH"
	kindCountedSearch = "FT.SEARCH with GET"
	kindSearchAt      = "AT FT.SEARCH"

	// documentWriter defines write, which stores documentOf(s) as a hash and as JSON.
	documentWriter = `
local function write(hash, json, s)
	local h = s * 7919 % 10007
	local text, tag, num = 'w' .. (h % 5) .. ' w' .. (h % 7), 't' .. (h % 4), s % 13 == 0 and 'invalid' or h % 100
	if s % 11 == 0 then return redis.call('DEL', hash, json) end
	redis.call('HSET', hash, 'text', text, 'tag', tag, 'num', num, 'vec', struct.pack('<ff', h % 50, h % 31))
	redis.call('JSON.SET', json, '$', cjson.encode{text = text, tag = tag, num = num, vec = {h % 50, h % 31}})
end`
	// stepScript takes the next ARGV[2] steps: see documentsAfter.
	stepScript = documentWriter + `
local s, count = 0, tonumber(ARGV[1])
for _ = 1, ARGV[2] do
	s = redis.call('INCR', KEYS[1])
	local old, new = (s % count) .. ':' .. (math.floor(s / count / 2 - 0.5) % 2), (s % count) .. ':' .. (math.floor(s / count / 2) % 2)
	for _, kind in ipairs{':h:', ':j:'} do
		if old ~= new then redis.pcall('RENAME', KEYS[1] .. kind .. old, KEYS[1] .. kind .. new) end
	end
	write(KEYS[1] .. ':h:' .. new, KEYS[1] .. ':j:' .. new, s)
end
return s`
	countedSearchScript = `return {redis.call('GET', KEYS[1]), redis.call(unpack(ARGV))}`
	// walkScript returns the hashes with plain reads.
	walkScript = `
local list = {}
for i, key in ipairs(redis.call('KEYS', KEYS[1] .. ':h:*')) do
	local v = redis.call('HMGET', key, 'text', 'tag', 'num', 'vec')
	local x, y = struct.unpack('<ff', v[4])
	list[i] = {key, v[1], v[2], v[3], x, y}
end
return list`
)

// searches has clients that change documents, and others that search them. A counter numbers the
// changes, and determines all documents. So each reply must equal the model's for a value that the
// counter had during the request. With shards, further documents stay in each shard.
func searches() workload {
	s := &searcher{}
	return workload{name: "search", clientsPerNode: 2, open: s.open, run: s.run, final: s.final, check: s.check}
}

type searcher struct {
	counter string   // the key of the counter, and the prefix of the documents
	fixed   []string // the same for documents that never change
	first   int64    // the revision from which the indexes exist

	mu      sync.Mutex
	answers []searchAnswer
	wrong   []string
}

// searchAnswer is a reply that check has to compare with the model.
type searchAnswer struct {
	op
	query   searchQuery
	counter int // as read in the same transaction or script; -1 if that was not done
}

func (s *searcher) index(kind string) string { return strings.TrimPrefix(s.counter, movingTag) + kind }

func (s *searcher) open(tr *harness, h *history, c *client) {
	for _, kind := range []string{hashDocuments, jsonDocuments} {
		if s.counter != "" {
			tr.retryUntilAnswered(h, c, "FT.DROPINDEX", []string{"FT.DROPINDEX", s.index(kind), "DD"})
		}
	}
	*s = searcher{counter: tr.key("doc")}
	if *sharded {
		s.fixed = []string{firstTag + s.index(""), secondTag + s.index("")}
	}
	for _, key := range s.fixed {
		s.step(tr, h, c, key, fixedDocuments)
	}
	s.step(tr, h, c, s.counter, changingDocuments)
	for kind, schema := range map[string]string{
		hashDocuments: "HASH SCHEMA text TEXT tag TAG num NUMERIC vec",
		jsonDocuments: "JSON SCHEMA $.text AS text TEXT $.tag AS tag TAG $.num AS num NUMERIC $.vec AS vec",
	} {
		create := []string{"FT.CREATE", s.index(kind), "PREFIX", strconv.Itoa(1 + len(s.fixed)), s.counter + kind}
		for _, key := range s.fixed {
			create = append(create, key+kind)
		}
		tr.retryUntilAnswered(h, c, "FT.CREATE",
			append(create, strings.Fields("ON "+schema+" VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2")...))
	}
	s.first = tr.retryUntilAnswered(h, c, "REVISION", []string{"REVISION"}).reply.Int
}

func stepCommand(key string, steps int) []string {
	return []string{"EVAL", stepScript, "1", key, strconv.Itoa(changingDocuments), strconv.Itoa(steps)}
}

// step writes the first documents.
func (s *searcher) step(tr *harness, h *history, c *client, key string, steps int) {
	o := tr.retryUntilAnswered(&history{}, c, kindStep, stepCommand(key, steps))
	if o.reply.Int != int64(steps) {
		tr.Errorf("the first documents of %s were written twice: %s", key, o.reply)
	}
	if o.args = nil; key == s.counter {
		h.add(o)
	}
}

func (s *searcher) run(tr *harness, h *history, c *client) {
	writes := c.id/voters%2 == 0
	atReplica := *replicated && !writes && c.id%voters > 0
	if atReplica {
		c.node = tr.shards[1].voters()[c.id%voters]
	}
	for ; tr.running(); tr.wait(searchPause) {
		q := randomSearch(c.rng)
		command := q.command(s.index(q.kind))
		switch way := c.rng.IntN(8); {
		case writes:
			o := tr.ask(&history{}, c, kindStep, stepCommand(s.counter, 1+c.rng.IntN(4)))
			o.args = nil // the script is long
			h.add(o)
		case *sharded || way < 4 && !atReplica:
			s.record(h, q, tr.ask(&history{}, c, kindSearch, command), false)
		case way == 4 && !atReplica:
			s.compareAt(tr, h, c, q)
		case way%2 == 0:
			s.record(h, q, tr.ask(&history{}, c, kindCountedSearch, []string{"MULTI"}, []string{"GET", s.counter}, command, []string{
				"EXEC",
			}),
				atReplica)
		default:
			s.record(h, q, tr.ask(&history{}, c, kindCountedSearch, append([]string{"EVAL_RO", countedSearchScript, "1", s.counter},
				command...)), atReplica)
		}
	}
}

// record adds a search to the history, with its reply as one line.
func (s *searcher) record(h *history, q searchQuery, o op, atReplica bool) {
	a := searchAnswer{query: q, counter: -1}
	if o.kind == kindCountedSearch && o.ok() {
		a.counter, _ = strconv.Atoi(o.reply.Elems[0].Text)
		o.reply = o.reply.Elems[1]
	}
	if o.reply.Err() == nil {
		o.reply = wire.Reply{Kind: '+', Text: q.text(o.reply)}
	}
	h.add(o)
	switch a.op = o; {
	case o.reply.Err() == nil && o.ok():
		s.mu.Lock()
		defer s.mu.Unlock()
		s.answers = append(s.answers, a)
	case atReplica && strings.Contains(o.reply.Text, "no such index"): // the definition has not arrived yet
	default:
		s.checkError(o)
	}
}

// checkError reports an error that no fault explains.
func (s *searcher) checkError(o op) {
	if text := o.reply.Text; o.reply.Err() != nil && errorOutcome(text) == unknown && !strings.HasPrefix(text, "TIMEOUT") &&
		!(o.kind == kindSearchAt && strings.HasPrefix(text, "COMPACTED")) {
		s.report(fmt.Sprintf("%s: %s", o, text))
	}
}

func (s *searcher) report(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wrong = append(s.wrong, text)
}

// compareAt compares a search at a recent revision with plain reads at that revision, and its
// scores with those of a walk.
func (s *searcher) compareAt(tr *harness, h *history, c *client, q searchQuery) {
	now, result := c.do([]string{"REVISION"})
	if result != done {
		return
	}
	q.kind = hashDocuments
	at := []string{"AT", strconv.FormatInt(max(s.first, now.Int-c.rng.Int64N(500)), 10)}
	found := tr.ask(&history{}, c, kindSearchAt, slices.Concat(at, q.command(s.index(q.kind))))
	walked := tr.ask(&history{}, c, kindSearchAt, slices.Concat(at, []string{"EVAL_RO", walkScript, "1", s.counter}))
	if s.checkError(found); !found.ok() || !walked.ok() {
		return
	}
	scored := append(q.command(s.index(q.kind)), "WITHSCORES")
	if q.form != countAndSum {
		indexed, first := c.do(slices.Concat(at, scored))
		scanned, second := c.do(slices.Concat(at, scored, []string{"FULLSCAN"}))
		if first == done && second == done && indexed.String() != scanned.String() {
			s.report(fmt.Sprintf("%q gives %s\nbut with FULLSCAN %s", slices.Concat(at, scored), indexed, scanned))
		}
	}
	var documents []document
	for _, e := range walked.reply.Elems {
		if num, err := strconv.Atoi(e.Elems[3].Text); err == nil {
			documents = append(documents, document{e.Elems[0].Text, e.Elems[1].Text, e.Elems[2].Text, num, int(e.Elems[4].Int),
				int(e.Elems[5].Int)})
		}
	}
	found.reply = wire.Reply{Kind: '+', Text: q.text(found.reply)}
	if h.add(found); found.reply.Text != q.evaluate(documents) {
		s.report(fmt.Sprintf("%s\nbut plain reads give %s", found, q.evaluate(documents)))
	}
}

// final asks each node for all documents.
func (s *searcher) final(tr *harness, h *history, c *client) {
	for _, n := range tr.voters() {
		c.close()
		c.node = n
		for _, kind := range []string{hashDocuments, jsonDocuments} {
			q := searchQuery{kind: kind}
			s.record(h, q, tr.retryUntilAnswered(&history{}, c, kindSearch, q.command(s.index(kind))), false)
		}
		info := tr.retryUntilAnswered(&history{}, c, "FT.INFO", []string{"FT.INFO", s.index(hashDocuments)})
		tr.Logf("at %s the index is %s", n.Name, info.reply.Fields()["index_state"])
	}
}

// documents returns those of an index when the counter has a value.
func (s *searcher) documents(kind string, counter int) []document {
	list := documentsAfter(s.counter+kind, counter)
	for _, key := range s.fixed {
		list = append(list, documentsAfter(key+kind, fixedDocuments)...)
	}
	return list
}

func (s *searcher) check(ops []op) []string {
	const reportsMax = 10
	bounds := counterBounds(ops)
	for _, a := range s.answers {
		lo, hi := a.counter, a.counter
		if a.counter < 0 {
			lo, hi = bounds(a.op)
		}
		n := lo
		for n <= hi && a.query.evaluate(s.documents(a.query.kind, n)) != a.reply.Text {
			n++
		}
		if n > hi {
			s.report(fmt.Sprintf("no state from step %d to %d explains %s\nstep %d gives %s", lo, hi, a.op, lo,
				a.query.evaluate(s.documents(a.query.kind, lo))))
		}
		if len(s.wrong) >= reportsMax {
			break
		}
	}
	return s.wrong[:min(len(s.wrong), reportsMax)]
}

// counterBounds returns a function that gives the lowest and the highest value that the counter may
// have had during a request.
func counterBounds(ops []op) func(op) (lo, hi int) {
	const stepsMax = 4 // of one request
	var steps []op
	last := 0 // the counter never exceeds it
	for _, o := range ops {
		if o.kind == kindStep && o.ok() {
			steps = append(steps, o)
		} else if o.kind == kindStep && o.result != refused {
			last += stepsMax
		}
	}
	slices.SortFunc(steps, func(a, b op) int { return cmp.Compare(a.reply.Int, b.reply.Int) })
	// Of steps[i:] the earliest end, and of steps[:i+1] the latest beginning. Both ascend.
	ends, begins := make([]time.Duration, len(steps)), make([]time.Duration, len(steps))
	end, begin := time.Duration(math.MaxInt64), time.Duration(0)
	for i := range steps {
		j := len(steps) - 1 - i
		end, begin = min(end, steps[j].end), max(begin, steps[i].begin)
		ends[j], begins[i] = end, begin
	}
	return func(o op) (lo, hi int) {
		if i := sort.Search(len(steps), func(i int) bool { return ends[i] >= o.begin }); i > 0 {
			lo = int(steps[i-1].reply.Int)
		}
		if i := sort.Search(len(steps), func(i int) bool { return begins[i] > o.end }); i < len(steps) {
			return lo, int(steps[i].reply.Int) - 1
		}
		return lo, int(steps[len(steps)-1].reply.Int) + last
	}
}
