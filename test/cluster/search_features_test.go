package cluster

import (
	"crypto/sha1"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// searchNode returns a single node with an index of two books.
func searchNode(t *testing.T) (r *rig, n *Node, d *talk.Client) {
	r = newRig(t)
	n = r.add()
	r.must(n.Start())
	d = r.dial(n)
	d.Match("FT.CREATE i PREFIX 1 b: SCHEMA title TEXT year NUMERIC", "OK", "HSET b:1 title Emma year 1815", "2",
		"HSET b:2 title Dune", "1")
	return r, n, d
}

func TestSearchInScripts(t *testing.T) {
	t.Parallel()
	r, n, d := searchNode(t)
	const (
		body     = "return redis.call('FT.SEARCH',ARGV[1],'emma','RETURN',1,'year')"
		call     = `"` + body + `"`
		noWrites = "#!lua flags=no-writes\n" + body
		found    = "<1 b:1 <year 1815>>"
		refused  = "ERR search commands are allowed only in read-only scripts.*"
	)
	hash := fmt.Sprintf("%x", sha1.Sum([]byte(noWrites)))
	d.Match("EVAL_RO "+call+" 0 i", found, "EVAL "+call+" 0 i", refused, "EVAL_RO "+call+" 0 none", "none: no such index.*",
		`EVAL_RO "return redis.call('FT._LIST')" 0`, "<i>", `EVAL_RO "return redis.call('FT.DROPINDEX','i')" 0`,
		".*not allowed from script.*",
		`EVAL_RO "redis.setresp(3) return redis.call('FT.AGGREGATE','i','*')" 0`, ".* total_results 2 .*",
		"HSET b:3 title Emma", "", "DEL b:3", "", `EVAL "`+noWrites+`" 0 i`, "", "HSET b:3 title Ulysses", "", "", "1", "", "1", "", found,
		"", "1",
		"EVALSHA "+hash+" 0 i", found,
		`FUNCTION LOAD "#!lua name=l\nredis.register_function{function_name='f',callback=function(_,ARGV) `+body+
			` end,flags={'no-writes'}}"`,
		"l", "FCALL_RO f 0 i", found, "FCALL f 0 i", found,
		"MULTI", "OK", "HSET b:1 year 1816", "QUEUED", "FCALL_RO f 0 i", "QUEUED", "EVAL "+call+" 0 i", "QUEUED", "HSET b:1 year 1815",
		"QUEUED",
		"EXEC", "<0 <1 b:1 <year 1816>> "+refused+" 0>",
		"FT.CREATE all SCHEMA title TEXT", "OK", "ACL SETUSER u on nopass ~b:* +@all", "OK")
	r.dial(n).Match("AUTH u x", "OK", "EVAL_RO "+call+" 0 i", found, "EVAL_RO "+call+" 0 all", "NOPERM.*", "FCALL f 0 all", "NOPERM.*",
		`EVAL "`+noWrites+` " 0 all`, "NOPERM.*", "MULTI", "OK", "DEL b:9", "QUEUED", "FCALL_RO f 0 all", "QUEUED", "EXEC",
		"<0 NOPERM.*>")
	d.Match("ACL LOG", `.*reason key context lua object \* username u.*`)

	// After a restart nothing is compiled, and the scripts still have to run as reads.
	n.Kill()
	r.must(n.Start())
	r.dial(n).Match("EVALSHA "+hash+" 0 i", found, "FCALL f 0 i", found)
}

// TestSearchWithWatchAndTracking: a search names no keys, so it neither watches nor tracks its
// results. The documents that DD deletes break a WATCH and invalidate caches, as any deletion does.
func TestSearchWithWatchAndTracking(t *testing.T) {
	t.Parallel()
	r, n, d := searchNode(t)
	watcher, cache := r.dial(n), r.dial(n)
	cache.Match("HELLO 3", ".*", "CLIENT TRACKING ON", "OK", "FT.SEARCH i emma", ".*", "HGET b:2 title", "Dune")
	watcher.Match("WATCH b:2", "OK", "FT.SEARCH i emma NOCONTENT", "<1 b:1>")
	d.Match("HSET b:1 year 1816", "0", "FT.ALTER i SCHEMA ADD genre TAG", "OK")
	cache.Match("PING", "PONG")
	watcher.Match("MULTI", "OK", "FT.SEARCH i emma RETURN 1 year", "QUEUED", "EXEC", "<<1 b:1 <year 1816>>>", "WATCH b:2", "OK")
	d.Match("FT.DROPINDEX i DD", "OK")
	cache.ExpectPlain("invalidate b:2")
	watcher.Match("MULTI", "OK", "FT._LIST", "QUEUED", "EXEC", "nil")
}

// TestSearchWithColdAndEvictedKeys: a search finds the documents whose values are on disk, and
// exactly those that eviction has left.
func TestSearchWithColdAndEvictedKeys(t *testing.T) {
	t.Parallel()
	const documents = 1500
	r, n, d := searchNode(t)
	memory := talk.Dial(t, n.Addr())
	memory.Want("FLUSHALL", "OK")
	d.Match("FT.CREATE h PREFIX 1 h SCHEMA text TEXT n NUMERIC", "OK",
		"FT.CREATE j ON JSON PREFIX 1 j SCHEMA $.text AS text TEXT $.n AS n NUMERIC", "OK")
	for from := 0; from < documents; from += 100 {
		d.Match(`EVAL "for i=ARGV[1],ARGV[1]+99 do local text=('x'):rep(8000)..' w'..i%3 redis.call('HSET','h'..i,'text',text,'n',i) `+
			`redis.call('JSON.SET','j'..i,'$',cjson.encode{text=text,n=i}) end" 0 `+fmt.Sprint(from), "nil")
	}
	d.Match("CONFIG SET maxmemory 12mb", "OK")
	process.Await(t, "values are on disk", func() bool { return memory.Field("memory", "data_size_cold") > 8<<20 })
	for _, index := range []string{"h", "j"} {
		d.Match("FT.SEARCH "+index+" w1 SORTBY n LIMIT 0 1 RETURN 1 text", fmt.Sprintf("<%d %s1 <text x+ w1>>", documents/3, index))
	}

	d.Match("CONFIG SET maxmemory 0 maxmemory-policy allkeys-random max-data-size 12mb", "OK")
	process.Await(t, "keys are evicted", func() bool {
		d.Match("SET other 1", ".*")
		return memory.Field("stats", "evicted_keys") > documents/2
	})
	d.Match("CONFIG SET max-data-size 0", "OK", "SET other 1", "OK")
	for _, index := range []string{"h", "j"} {
		keys, err := n.Do("KEYS", index+"*")
		r.must(err)
		if len(keys.Elems) == documents {
			t.Errorf("no document of %s was evicted", index)
		}
		d.Match("FT.SEARCH "+index+" w0|w1|w2 LIMIT 0 0", fmt.Sprintf("<%d>", len(keys.Elems)),
			"FT.AGGREGATE "+index+` "@n:[0 +inf]" GROUPBY 0 REDUCE TOLIST 1 __key AS keys`,
			`<1 <keys `+regexp.QuoteMeta(talk.Flat(keys))+`>>`)
	}
}

// TestSearchInReplicaGroup: definitions and documents arrive by a full sync and afterwards, also
// those that change while the replica group is down.
func TestSearchInReplicaGroup(t *testing.T) {
	t.Parallel()
	r, source, d := searchNode(t)
	copied := newRig(t).add()
	r.must(copied.Start())
	d.Match("FT.ALIASADD a i", "OK", `JSON.SET j:1 $ '{"n":1}'`, "OK", "FT.CREATE j ON JSON SCHEMA $.n AS n NUMERIC", "OK")
	r.expect(copied, "OK", "REPLICAOF", source.Host, fmt.Sprint(source.Port))
	step := 0
	compare := func() {
		t.Helper()
		step++
		d.Match(fmt.Sprint("SET step s", step), "OK")
		r.untilContains(copied, fmt.Sprint("s", step), "GET", "step")
		r.untilContains(copied, "search_indexes_building:0", "INFO", "memory")
		for _, request := range []string{"FT._LIST", "FT.ALIASLIST i", "FT.SEARCH a emma|dune WITHSCORES", "FT.SEARCH i @genre:{novel}",
			"FT.SEARCH j @n>=2", "FT.SEARCH a *", "FT.AGGREGATE i * GROUPBY 0 REDUCE SUM 1 @year", "DBSIZE"} {
			want, _ := source.Do(strings.Fields(request)...)
			r.dial(copied).Match(request, regexp.QuoteMeta(talk.Flat(want)))
		}
	}
	compare()
	d.Match("HSET b:2 genre novel year 1965", "2", "FT.ALTER a SCHEMA ADD genre TAG", "OK", "RENAME b:1 b:3", "OK",
		"JSON.NUMINCRBY j:1 $.n 1", `\[2\]`)
	compare()
	r.dial(copied).Match("FT.SEARCH a @genre:{novel} NOCONTENT", "<1 b:2>", "FT.ALIASDEL a", "READONLY.*",
		"FT.DROPINDEX i DD", "READONLY.*")

	copied.Kill()
	d.Match("FT.ALIASUPDATE a j", "OK", "HDEL b:2 genre", "1", "HSET b:4 title Dune genre novel", "2")
	r.must(copied.Start())
	compare()
	d.Match("FT.DROPINDEX j DD", "OK", "HSET c:1 title Emma", "1", "MOVE c:1 1", "1", "SWAPDB 0 1", "OK")
	compare()
	d.Match("SWAPDB 0 1", "OK")
	compare()
	d.Match("FLUSHALL", "OK", "FT.CREATE i SCHEMA genre TAG", "OK", "HSET c:2 genre novel", "1")
	compare()

	r.expect(copied, "OK", "REPLICAOF", "NO", "ONE")
	r.dial(copied).Match("HSET c:3 genre novel", "1", "FT.SEARCH i @genre:{novel} NOCONTENT", "<2 c:2 c:3>", "FT.DROPINDEX i", "OK")
}
