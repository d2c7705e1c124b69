package cluster

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// shardedSearches are answered by one group first, and must get the same replies from a cluster.
var shardedSearches = []string{
	"FT.SEARCH books *", `FT.SEARCH a "@n:[10 40]" SORTBY n DESC LIMIT 3 7 RETURN 1 n`, "FT.SEARCH a w1|w2 WITHSCORES LIMIT 2 20",
	`FT.SEARCH a "(@g:{t1})=>[KNN 5 @v $v]" PARAMS 2 v 7777 DIALECT 2 SORTBY n`, "FT.SEARCH a * LIMIT 0 0",
	`FT.SEARCH a "@v:[VECTOR_RANGE 400 $v]=>{$YIELD_DISTANCE_AS:d}" PARAMS 2 v 7777 DIALECT 2 SORTBY d RETURN 1 d`,
	"FT.AGGREGATE a w1 ADDSCORES GROUPBY 1 @g REDUCE COUNT 0 AS c REDUCE MAX 1 @__score AS s SORTBY 2 @g ASC",
	"FT.SEARCH a w3 SCORER TFIDF WITHSCORES HIGHLIGHT", "FT.EXPLAIN a w1|w2", "FT.ALIASLIST books",
	"FT.HYBRID a SEARCH w1|w4 VSIM @v 7777 COMBINE LINEAR 2 WINDOW 9 LOAD 3 __key __score n", "FT.SEARCH a * SORTBY n WITHSORTKEYS",
	"FT.TAGVALS a g", "FT._LIST", "FT.SEARCH none *", "FT.INFO none", "FT.SEARCH a @n:[1 DIALECT 2", "FT.AGGREGATE a * APPLY @x AS y",
}

func TestSearchInShards(t *testing.T) {
	t.Parallel()
	r := newRig(t, "--write-timeout", "10000")
	one, two, three := r.add(), r.add(), r.add()
	three.Args = []string{"--cluster-enabled", "yes"}
	r.must(errors.Join(one.Start(), two.Start(), three.Start()))
	c, d, e := r.dial(one), r.dial(two), r.dial(three)
	c.Match("FT.CREATE books PREFIX 1 b: SCHEMA t TEXT g TAG n NUMERIC v VECTOR FLAT 6 TYPE UINT8 DIM 4 DISTANCE_METRIC L2", "OK",
		"FT.ALIASADD a books", "OK", "HSET b:bad n x", "1", "HSET other n 1", "1",
		`EVAL "for i=1,300 do redis.call('HSET','b:'..i,'t',('w'..(i%3)..' '):rep(1+i%5)..'w'..i%7,`+
			`'g','t'..i%4,'n',i%50,'v',999+i*29) end" 0`,
		"nil")
	replies := map[string]string{}
	for _, request := range shardedSearches {
		c.Match(request, "")
		reply, err := c.Read()
		r.must(err)
		same, _, isTimed := strings.Cut(talk.Flat(reply), "execution_time")
		if replies[request] = regexp.QuoteMeta(same); isTimed {
			replies[request] += ".*"
		}
	}
	compare := func(d *talk.Client) {
		t.Helper()
		for _, request := range shardedSearches {
			d.Match(request, replies[request])
		}
		d.Match("FT.INFO a", ".* num_docs 300 .* hash_indexing_failures 1 .* b:bad>.*")
	}

	d.Match("FT.CREATE own SCHEMA t TEXT", "OK")
	r.refused(one, "has data", "RAFT", "SHARD", "ADD", two.Addr())
	d.Match("FLUSHALL", "OK")
	c.Match("RAFT SHARD ADD "+two.Addr(), "OK", "RAFT SHARD MOVE 0-4095 "+two.Addr(), "OK")
	searchWhileMoving := func(shards int) {
		t.Helper()
		var moves sync.WaitGroup
		defer moves.Wait()
		moved := make(chan error, 1)
		moves.Go(func() { moved <- one.AwaitShards(shards) })
		for done := false; !done; compare(d) {
			done = len(moved) > 0
		}
		r.must(<-moved)
	}
	searchWhileMoving(2)
	c.Match("RAFT SHARD ADD "+three.Addr(), "OK", "RAFT SHARD MOVE 3072-6143 "+three.Addr(), "OK")
	searchWhileMoving(3)
	compare(c)
	compare(e)

	reply, err := d.Do("FT.AGGREGATE", "a", "@n:[7 7]", "LOAD", "1", "__key", "WITHCURSOR", "COUNT", "4")
	r.must(err)
	d.Match("FT.CURSOR READ a "+talk.Flat(reply.Elems[1]), "<<2 <__key b:57> <__key b:7>> 0>")

	const refusal = "ERR in a cluster of several shards, search commands cannot run under AT, in a transaction or in a script.*"
	for _, n := range []*Node{two, three} {
		revision, err := n.Do("REVISION")
		r.must(err)
		r.dial(n).Match("AT "+talk.Flat(revision)+" FT.SEARCH a *", refusal, `EVAL_RO "return redis.call('FT.SEARCH','a','*')" 0`, refusal,
			"MULTI", "OK", "FT.SEARCH a *", refusal, "FT.DROPINDEX a", refusal, "EXEC", "EXECABORT.*",
			`FT.DROPINDEX a " DOCUMENTS"`, "Unknown argument", "FT.CREATE books SCHEMA t TEXT", "Index already exists",
			"SELECT 1", "OK", "FT.CREATE j SCHEMA t TEXT", "Cannot create index on db != 0", "SELECT 0", "OK")
	}

	// A pipeline sees its own writes and definitions.
	d.Match("HSET b:1 extra x", "", "FT.ALTER a SCHEMA ADD extra TAG", "", "FT.SEARCH a @extra:{x} NOCONTENT", "", "", "1", "", "OK", "",
		"<1 b:1>", "FT.CREATE all SCHEMA n NUMERIC", "OK",
		"ACL SETUSER u on nopass %R~b:* ~own:* +@search", "OK")
	for i := range 20 {
		d.Match(fmt.Sprintf("HSET own:%d n 1", i), "1")
	}
	for _, n := range []*Node{two, three} {
		r.dial(n).Match("AUTH u x", "OK", "FT.SEARCH a * LIMIT 0 0", "<300>", "FT.SEARCH all *", "NOPERM.*", "FT.INFO all", "NOPERM.*",
			"FT.AGGREGATE all *", "NOPERM.*", "FT.CREATE j SCHEMA t TEXT", "NOPERM.*", "FT.DROPINDEX a DD", "NOPERM.*",
			"FT.CREATE j PREFIX 1 own: SCHEMA n NUMERIC", "OK", "FT.DROPINDEX j DD", "OK", "FT.SEARCH j *", "j: no such index")
	}
	d.Match("DBSIZE", "302", "ACL SETUSER u -ft.search", "OK", "RAFT SHARD MOVE 8192-9215 "+three.Addr(), "OK", "FT.DROPINDEX a DD", "OK")
	r.must(one.AwaitShards(3))
	d.Match("KEYS *", "<other>", "FT._LIST", "<all>")
	r.dial(three).Match("AUTH u x", "OK", "FT.SEARCH all *", "NOPERM.* 'ft.search' .*")

	// Only the first shard's flush drops the indexes. A shard that was down gets today's ones.
	e.Match("FLUSHALL", "OK", "FT._LIST", "<all>")
	three.Kill()
	d.Match("FT.DROPINDEX all", "OK", "FT.CREATE all PREFIX 1 {b} SCHEMA m NUMERIC", "OK", "CONFIG SET write-timeout 300", "OK",
		"FT.SEARCH all *", "CLUSTERDOWN shard .* does not answer.*",
		"CONFIG SET write-timeout 10000", "OK", "FT.DROPINDEX all DD", "CLUSTERDOWN .*the index was kept.*")
	r.must(three.Start())
	r.untilContains(two, "1", "HSET", "{b}1", "m", "7")
	d.Match(`FT.SEARCH all "@m:[7 7]" DIALECT 2`, `<1 \{b\}1 <m 7>>`, "FLUSHALL", "OK", "FT.SEARCH all *",
		"all: no such index")
}
