package sm

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/search"
)

var indexSeeds = flag.Int("index-seeds", 2, "how many random histories TestIndexesAgainstWalk tries")

// searchRig is a rig with all commands, whose test updates the search indexes.
type searchRig struct{ *rig }

func newSearchRig(t *testing.T) searchRig { return searchRig{newTypedRig(t, NewestSemantics)} }

var noIndexLimits = keyspace.IndexLimits{BytesMax: math.MaxInt64}

// catchUp returns the indexes that have become too large.
func (r searchRig) catchUp(limits keyspace.IndexLimits) (all []string) {
	for r.m.IndexesNeedUpdate(limits) {
		_, tooLarge := r.m.UpdateIndexes(limits, nil)
		all = append(all, tooLarge...)
	}
	return all
}

func (r searchRig) updateOnce() (more bool) {
	more, _ = r.m.UpdateIndexes(noIndexLimits, nil)
	return more
}

// searchView says on which view a read runs.
type searchView struct {
	rev      uint64 // 0 for the current state
	ahead    int64  // of the node's clock, in milliseconds
	isLocked bool
}

func (r searchRig) search(at searchView, line string) string {
	r.m.RLock()
	defer r.m.RUnlock()
	view := r.m.View(0, r.m.LogTime()+at.ahead, true)
	if at.rev != 0 {
		var err error
		if view, err = r.m.At(0, at.rev); err != nil {
			r.t.Fatal(err)
		}
	}
	view.MayReleaseLock = !at.isLocked
	defer view.Release()
	args := words(line)
	var call command.ReadCall
	call.Reset(args, &view, resp.RESP2)
	v, err := r.o.CommandTable.Lookup(args[0]).Read(&call)
	switch {
	case err != nil:
		return err.Error()
	case view.Need()&keyspace.NeedTick != 0:
		return "needs a tick"
	}
	return strings.ReplaceAll(string(bytes.Join(v.Pieces(resp.RESP2), nil)), "\r\n", "|")
}

func (r searchRig) indexState(name string) string {
	info := strings.Split(r.search(searchView{}, "FT.INFO "+name), "|")
	return info[max(len(info)-2, 0)]
}

func (r searchRig) installOwnSnapshot() {
	var stream bytes.Buffer
	source, err := r.m.Prepare()
	if err == nil {
		err = errors.Join(source.WriteTo(&stream, nil), source.Close(), r.m.Recover(&stream, nil))
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

// hideSlots makes the keys of some slots those of another shard, for reads, until show is called.
func (r searchRig) hideSlots(slots slot.Set) (show func()) {
	text, err := json.Marshal(slot.Table{Self: 1, Shards: []slot.Shard{{ID: 1}}, Spans: slot.Spans{{Last: slot.Count - 1, Owner: 1}},
		Stale: slots})
	var table slot.Table
	if err = errors.Join(err, json.Unmarshal(text, &table)); err != nil {
		r.t.Fatal(err)
	}
	r.m.Space().SetSlots(&table)
	return func() { r.m.Space().SetSlots(nil) }
}

// In these lines, K is a key, W some words, N a digit, V a vector and T a number of milliseconds.
const (
	createHashIndex = "FT.CREATE h PREFIX 2 a b1 SCHEMA t TEXT n NUMERIC v VECTOR FLAT 6 TYPE UINT8 DIM 4 DISTANCE_METRIC L2"
	createJSONIndex = "FT.CREATE j ON JSON SCHEMA $.t AS t TEXT $.n AS n NUMERIC $.g AS g TAG"

	indexWrites = `HSET K t W n N v V|HSET K t W n N v V g N|HSET K t W g N|HSET K n W|HDEL K n|HDEL K t v g|HINCRBY K n N|DEL K|` +
		`JSON.SET K $ {"t":"W","n":N,"g":"N"}|JSON.SET K $ {"t":"W","n":N}|JSON.NUMINCRBY K $.n 1|JSON.DEL K $.t|SET K W|RENAME K K|` +
		`COPY K K REPLACE|MOVE K 1|COPY K K DB 1|PEXPIRE K T|PERSIST K|HPEXPIRE K T FIELDS 1 n|HPEXPIRE K T FIELDS 4 t n v g|` +
		`HPERSIST K FIELDS 1 n`
	indexEvents = "SWAPDB 0 1|SWAPDB 0 1|SWAPDB 1 2|FLUSHDB|FT.ALTER h SCHEMA ADD g TAG|FT.DROPINDEX h|FT.DROPINDEX j DD"
	indexReads  = "FT.SEARCH h W WITHSCORES|FT.SEARCH j W WITHSCORES|FT.SEARCH h * LIMIT 0 100|FT.SEARCH j * LIMIT 0 100|" +
		"FT.SEARCH h @n:[N,7] SORTBY n|FT.SEARCH h -@g:{N} NOCONTENT|FT.SEARCH h *=>[KNN\x01N\x01@v\x01$v] PARAMS 2 v V|" +
		"FT.AGGREGATE j * GROUPBY 1 @g REDUCE SUM 1 @n"
)

func randomIndexLine(rng *rand.Rand, lines string) string {
	list := strings.Split(lines, "|")
	line, text := list[rng.IntN(len(list))], ""
	for i, c := range line {
		isLetter := func(i int) bool { return i >= 0 && i < len(line) && 'A' <= line[i] && line[i] <= 'Z' }
		switch word := string(c); {
		case isLetter(i-1) || isLetter(i+1):
			text += word
		case c == 'K':
			text += fmt.Sprint(string("aaabc"[rng.IntN(5)]), rng.IntN(12))
		case c == 'W':
			text += []string{"fox", "foxes,run", "running", strings.Repeat("box,", 100) + "fox"}[rng.IntN(4)]
		case c == 'N':
			text += fmt.Sprint(rng.IntN(8))
		case c == 'V':
			text += fmt.Sprint(1000 + rng.IntN(9000))
		case c == 'T':
			text += fmt.Sprint(1 + rng.IntN(200))
		default:
			text += word
		}
	}
	return text
}

// TestIndexesAgainstWalk compares searches with and without FULLSCAN, while the indexes lag behind
// everything that can happen to documents.
func TestIndexesAgainstWalk(t *testing.T) {
	t.Parallel()
	for seed := range uint64(*indexSeeds) {
		r, rng, compared := newSearchRig(t), rand.New(rand.NewPCG(seed, 1)), 0
		for range 500 {
			r.do(createHashIndex)
			r.do(createJSONIndex)
			r.disturb(rng)
			if rng.IntN(3) == 0 {
				r.updateOnce()
			}
			r.write(rng)
			if r.indexState("h") == "ready" {
				compared++
			}
			r.compareWithWalk(rng)
		}
		if compared < 250 {
			t.Errorf("seed %d: the index was ready in only %d rounds", seed, compared)
		}
	}
}

func (r searchRig) disturb(rng *rand.Rand) {
	store := r.m.Space().Store
	switch n := rng.IntN(200); {
	case n < 6:
		r.do(randomIndexLine(rng, indexEvents))
	case n < 8:
		r.do("SWAPDB 0 1")
		b := &batch{}
		b.add(AppendCommand(nil, 1, words(randomIndexLine(rng, "HSET K t W n N"))), LocalOp{})
		r.run(b)
		r.do("SWAPDB 0 1")
	case n < 20:
		r.do(fmt.Sprint("COMPACT ", store.Revision()))
		r.expect(fmt.Sprint(store.Compacted()), fmt.Sprint(store.Revision()))
		r.do(command.CompactStep + " 1000")
	case n < 30:
		r.m.Offload(math.MaxInt64, 1000)
	case n < 40:
		key := randomIndexLine(rng, "K")
		it, _ := store.View().Lookup(store.View().Keyspace(0), []byte(key))
		r.expect(r.do(fmt.Sprint(command.EvictKeys, " ", key, " ", max(it.ModRev.Main, 1))), "+OK|")
	case n < 60:
		r.do(command.ExpireKeys + randomIndexLine(rng, " K K K"))
	case n == 60:
		r.installOwnSnapshot()
	}
}

// write runs a transaction that ends with a search.
func (r searchRig) write(rng *rand.Rand) {
	r.now += rng.Int64N(10)
	r.do(randomIndexLine(rng, indexWrites))
	read := randomIndexLine(rng, indexReads)
	replies := r.multi(nil, randomIndexLine(rng, indexWrites), randomIndexLine(rng, indexWrites), "-+mark\r\n", read, "-+mark\r\n",
		read+" FULLSCAN")
	if parts := strings.Split(replies, "+mark|"); len(parts) != 3 || parts[1] != parts[2] {
		r.t.Fatalf("%q and the same with FULLSCAN, in MULTI: %s", read, replies)
	}
}

func (r searchRig) compareWithWalk(rng *rand.Rand) {
	store, at := r.m.Space().Store, searchView{isLocked: rng.IntN(5) == 0}
	switch rng.IntN(4) {
	case 0:
		at.rev = max(store.Compacted(), store.Revision()-min(store.Revision(), rng.Uint64N(40)))
	case 1:
		at.ahead = rng.Int64N(10)
	}
	if rng.IntN(6) == 0 {
		defer r.hideSlots(slot.Range(0, rng.IntN(slot.Count)))()
	}
	for range 2 {
		read := randomIndexLine(rng, indexReads)
		if got, want := r.search(at, read), r.search(at, read+" FULLSCAN"); got != want {
			r.t.Fatalf("%q on %+v\nthe index finds %s\nthe walk finds %s", read, at, got, want)
		}
	}
}

// TestSearchOnScratch runs transactions with a search in the background, as a node does, and in
// apply on a replica that builds no index.
func TestSearchOnScratch(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	want := newScratchRig(newReplica(t), createHashIndex, createJSONIndex)
	got := newScratchRig(newOffloadingReplica(t, rng), createHashIndex, createJSONIndex)
	const rounds = 200
	for round := range rounds {
		var ops []MultiCommand
		for _, lines := range []string{indexWrites, indexReads, indexWrites, indexWrites, indexReads} {
			ops = append(ops, MultiCommand{Args: words(randomIndexLine(rng, lines))})
		}
		if round%40 == 39 {
			ops[2].Args = words("SWAPDB 0 1")
		}
		if want.now, got.now = want.now+5, got.now+5; round > rounds/4 && rng.IntN(3) == 0 {
			got.m.UpdateIndexes(noIndexLimits, nil)
		}
		reply, _ := want.propose(AppendMulti(nil, nil, ops), nil)
		if other := got.runInBackground(AppendMulti(nil, nil, ops), false); other != reply {
			t.Fatalf("round %d, %.600q: %s", round, fmt.Sprint(ops), differs(other, reply))
		}
	}
	if got.runs < rounds*3/4 {
		t.Errorf("only %d transactions ran in the background", got.runs)
	}
}

// TestIndexIsBuiltDuringWrites changes keys before and after the position of the build, and
// compacts the history that the build began in.
func TestIndexIsBuiltDuringWrites(t *testing.T) {
	const count = 9000
	r := newSearchRig(t)
	r.do(fmt.Sprintf("EVAL for--[[]]i=1,(%d)do--[[]]redis.call('HSET','k'..i,'n',1)end 0", count))
	r.do("FT.CREATE i SCHEMA n NUMERIC")
	updates := 0
	for ; r.updateOnce(); updates++ {
		r.expect(r.indexState("i"), "building")
		for _, first := range "159" {
			r.do(fmt.Sprintf("HSET k%c%d n 2", first, updates))
		}
		r.do(fmt.Sprint("COMPACT ", r.revision()))
	}
	r.expect(r.indexState("i"), "ready")
	r.expect(r.search(searchView{}, "FT.SEARCH i @n:[2] LIMIT 0 0"), fmt.Sprintf("*1|:%d|", 3*max(updates, 1)))
	r.expect(r.search(searchView{}, "FT.SEARCH i * LIMIT 0 0"), fmt.Sprintf("*1|:%d|", count))
}

// TestIndexMemory follows the memory of an index through its limit, an overflow of the log of
// changes, and FT.DROPINDEX.
func TestIndexMemory(t *testing.T) {
	r := newSearchRig(t)
	used := func() int64 { return r.m.Space().Store.MemoryUsed().SearchBytes }
	r.do("HSET k t fox")
	if r.m.IndexesNeedUpdate(noIndexLimits) {
		t.Error("there is work without an index")
	}
	r.do("FT.CREATE i SCHEMA t TEXT")
	before := r.m.Space().Store.DataMemory().Size()
	r.catchUp(noIndexLimits)
	size := used()
	if grown := r.m.Space().Store.DataMemory().Size() - before; size == 0 || grown != search.ExpectedBytes(size) {
		t.Errorf("the index takes %d bytes, and the data grew by %d", size, grown)
	}
	for _, step := range []struct {
		limit, used int64
		state       string
	}{{size, size, "ready"}, {size - 1, 0, "too large"}, {size, size, "ready"}} {
		r.catchUp(keyspace.IndexLimits{BytesMax: step.limit})
		r.expect(fmt.Sprint(used(), r.indexState("i")), fmt.Sprint(step.used, step.state))
		r.expect(r.search(searchView{}, "FT.SEARCH i fox NOCONTENT"), "*2|:1|$1|k|")
	}
	r.do("HSET " + strings.Repeat("k", 32<<20+1) + " t fox")
	r.expect(r.indexState("i"), "building")
	r.expect(r.search(searchView{}, "FT.SEARCH i fox LIMIT 0 0"), "*1|:2|")
	r.catchUp(noIndexLimits)
	r.expect(r.indexState("i"), "ready")
	r.expect(r.search(searchView{}, "FT.SEARCH i fox LIMIT 0 0"), "*1|:2|")
	r.do("FT.DROPINDEX i")
	r.catchUp(noIndexLimits)
	r.do("HSET k t box")
	if used() != 0 || r.m.IndexesNeedUpdate(noIndexLimits) {
		t.Errorf("without an index, %d bytes are used, or there is work", used())
	}
}

// TestIndexIsGivenUpEarly: an index never takes the memory that the keys need, and stops being
// built when it reaches its limit.
func TestIndexIsGivenUpEarly(t *testing.T) {
	r := newSearchRig(t)
	fill, schema := &batch{}, "FT.CREATE i SCHEMA"
	for i := range 5000 {
		fill.command(fmt.Sprintf("HSET k%d t %d,%d,%d", i, i, -i, 7*i))
	}
	for i := range 20 {
		schema += fmt.Sprintf(" t AS t%d TAG", i)
	}
	r.run(fill)
	r.do(schema)
	store := r.m.Space().Store
	keys := store.DataMemory()
	r.updateOnce()
	building := store.DataMemory()
	if building.BuildingSearchBytes == 0 || building.BuildingSearchBytes != building.SearchBytes {
		t.Errorf("while the index is built, the memory is %+v", building)
	}
	limits := keyspace.IndexLimits{BytesMax: math.MaxInt64, ResidentBytesMax: keys.UsedBytes + building.SearchBytes/2}
	r.expect(fmt.Sprint(r.catchUp(limits), r.indexState("i")), "[i]too large")
	limits.ResidentBytesMax += 2 * building.SearchBytes
	r.expect(fmt.Sprint(r.catchUp(limits), r.indexState("i"), store.DataMemory().BuildingSearchBytes), "[]ready0")
}

// TestDropIndexIsRemoval: DD deletes more documents than a request may change, in one revision,
// also for a restricted user.
func TestDropIndexIsRemoval(t *testing.T) {
	const documents = 5000
	for _, prefix := range [][][]byte{nil, {[]byte(command.CheckAs), []byte("u")}} {
		r := newSearchRig(t)
		r.writes(command.ChangeUsers, "0", "u", "u on nopass ~d* +@all")
		r.do("FT.CREATE i PREFIX 1 d SCHEMA n NUMERIC")
		fill := (&batch{}).command("SET d2500s string").command("HSET e n 1")
		for i := range documents {
			fill.command(fmt.Sprintf("HSET d%d n 1", i))
		}
		r.run(fill)
		r.do(" CONFIG " + keyspace.MemberMemoryDirective(1) + " 1000000")
		job := BackgroundJob{Args: append(prefix, words("FT.DROPINDEX i DD")...)}
		if _, inBackground := r.m.Plan(&job); inBackground || job.Command == nil || job.Command.Flags&command.OnlyRemoves == 0 {
			t.Fatalf("%q: the job is not planned as a removal in apply", prefix)
		}
		apply := func(request []byte) string {
			b := &batch{}
			b.add(append(request, job.EncodedRequest...), LocalOp{})
			return r.run(b)[0]
		}
		if reply := apply(nil); !strings.Contains(reply, "max-result-size") {
			t.Fatalf("%q: the reply is %q without being a removal", prefix, reply)
		}
		before := r.revision()
		if got := fmt.Sprint(apply(AppendRemoval(nil)), r.revision()-before, r.do("DBSIZE"), r.do("FT._LIST")); got != "+OK|1:2|*0|" {
			t.Errorf("%q: the reply, the new revisions, the keys and the indexes are %q", prefix, got)
		}
	}
}
