package cluster

import (
	"fmt"
	"strconv"
	"sync"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// TestSearch uses an index with the features of a group: AT, MULTI, users, a failover, a restart,
// and a replica group.
func TestSearch(t *testing.T) {
	r, other := form(t, 3), newRig(t)
	leader, err := r.Leader()
	r.must(err)
	follower := r.Nodes[0]
	if follower == leader {
		follower = r.Nodes[1]
	}
	w, d := r.dial(leader), r.dial(follower)
	w.Match("FT.CREATE i PREFIX 1 b: SCHEMA title TEXT year NUMERIC", "OK", "FT.ALIASADD a i", "OK", "HSET b:1 title Emma year 1815", "2",
		"HSET b:2 title Dune", "1", "HSET c:1 title Emma", "1", "SET b:3 Emma", "OK", "FT.CREATE all SCHEMA title TEXT", "OK")
	d.Match("FT.SEARCH a emma", "<1 b:1 <title Emma year 1815>>")
	revision, err := leader.Do("REVISION")
	r.must(err)

	d.Match("HSET b:1 title Persuasion", "0", "RENAME b:2 b:4", "OK", "FT.SEARCH i * RETURN 1 title",
		"<2 b:1 <title Persuasion> b:4 <title Dune>>",
		"AT "+talk.Flat(revision)+" FT.SEARCH i *", "<2 b:1 <title Emma year 1815> b:2 <title Dune>>",
		"MULTI", "OK", "HSET b:5 title Emma", "QUEUED", "FT.SEARCH i emma NOCONTENT", "QUEUED", "DEL b:5", "QUEUED", "EXEC",
		"<1 <1 b:5> 1>",
		"MULTI", "OK", "FT.CREATE m SCHEMA title TAG", "QUEUED", "FT.TAGVALS m title", "QUEUED", "FT.DROPINDEX m", "QUEUED",
		"EXEC", "<OK <dune emma persuasion> OK>",
		"SELECT 1", "OK", "FT.CREATE j SCHEMA a TAG", "Cannot create index on db != 0", "FLUSHDB", "OK",
		"FT.SEARCH i dune NOCONTENT", "<1 b:4>", "SELECT 0", "OK",
		`EVAL "return redis.call('FT.SEARCH','i','*')" 0`, "ERR search commands are allowed only in read-only scripts.*",
		"HPEXPIRE b:1 1 FIELDS 1 year", "<1>", "PEXPIRE b:4 1", "1")
	r.untilContains(follower, "<1 b:1 <title Persuasion>>", "FT.SEARCH", "i", "*")

	w.Match("ACL SETUSER u on nopass %R~b:* ~own:* +@search +@transaction", "OK")
	r.untilContains(follower, "own:", "ACL", "LIST")
	d.Match("ACL DRYRUN u FT.SEARCH a *", "OK", "ACL DRYRUN u FT.SEARCH all *", ".* the '\\*' key",
		"ACL DRYRUN u FT.CREATE j PREFIX 1 b SCHEMA title TEXT", ".* the 'b\\*' key", "ACL DRYRUN u FT.CURSOR READ all 1", ".* key",
		"ACL DRYRUN u FT.ALIASADD b i", "OK", "ACL DRYRUN u FT.ALIASUPDATE a i", ".* key", "ACL DRYRUN u FT.DROPINDEX i", ".* key")
	r.dial(follower).Match("AUTH u x", "OK", "FT.DROPINDEX i", "NOPERM.*", "FT.ALTER i SCHEMA ADD n NUMERIC", "NOPERM.*",
		"FT.ALIASDEL a", "NOPERM.*", "FT.ALIASUPDATE a i", "NOPERM.*")
	r.dial(follower).Match("AUTH u x", "OK", "FT.SEARCH a * NOCONTENT", "<1 b:1>", "FT.SEARCH all *", "NOPERM.*", "FT.INFO all",
		"NOPERM.*",
		"FT.AGGREGATE all *", "NOPERM.*", "FT.CREATE j PREFIX 1 b SCHEMA title TEXT", "NOPERM.*", "FT.DROPINDEX i DD", "NOPERM.*",
		"FT.DROPINDEX all", "NOPERM.*", "FT.ALIASUPDATE a all", "NOPERM.*",
		"MULTI", "OK", "FT.SEARCH all *", "QUEUED", "EXEC", "<NOPERM.*>",
		"MULTI", "OK", "FT.DROPINDEX i DD", "QUEUED", "FT.SEARCH all *", "QUEUED", "EXEC", "<NOPERM.* NOPERM.*>",
		"FT.CREATE j PREFIX 1 own:x SCHEMA title TEXT", "OK", "FT.DROPINDEX j DD", "OK")

	copied := other.add()
	r.must(copied.Start())
	r.expect(copied, "OK", "REPLICAOF", follower.Host, strconv.Itoa(follower.Port))
	r.untilContains(copied, "<1 b:1>", "FT.SEARCH", "a", "persuasion", "NOCONTENT")
	r.dial(copied).Match("FT.DROPINDEX i", "READONLY.*")

	leader.Kill()
	r.untilContains(follower, "<1 b:1>", "FT.SEARCH", "a", "persuasion", "NOCONTENT")
	r.must(leader.Start())
	r.untilContains(leader, "<all i>", "FT._LIST")
	d.Match("FT.DROPINDEX a DD", "OK", "EXISTS b:1 b:3 c:1", "2", "FT.SEARCH a *", "a: no such index")
	r.untilContains(copied, "<all>", "FT._LIST")
	copied.Kill()
	d.Match("MULTI", "OK", "FT.SEARCH all emma NOCONTENT", "QUEUED", "FLUSHALL", "QUEUED", "EXEC", "<<1 c:1> OK>", "FT._LIST", "<>")
	r.must(copied.Start())
	r.untilContains(copied, "<>", "FT._LIST")
	r.must(r.SameState())
}

// TestSearchSeesOneRevision sums balances while transfers change, rename and compact them. A search
// that mixed two revisions would get another sum.
func TestSearchSeesOneRevision(t *testing.T) {
	const accounts = 3000
	r := newRig(t)
	n := r.add()
	r.must(n.Start())
	d := r.dial(n)
	d.Match("FT.CREATE i SCHEMA n NUMERIC", "OK", fmt.Sprintf(`EVAL "for i=1,%d do redis.call('HSET','k'..i,'n',10) end" 0`,
		accounts), "nil")
	const transfer = `local from, to = KEYS[1], KEYS[2]
		if redis.call('EXISTS', from) == 0 then redis.call('RENAME', 'z' .. from, from) else redis.call('RENAME', from, 'z' .. from) from = 'z' .. from end
		redis.call('HINCRBY', from, 'n', -1) redis.call('HINCRBY', to, 'n', 1)`
	var writer sync.WaitGroup
	stop := make(chan struct{})
	defer writer.Wait()
	defer close(stop)
	writer.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			default:
			}
			_, err := n.Do("EVAL", transfer, "2", fmt.Sprint("k", 1+i*7%1000), fmt.Sprint("k", accounts-i%1000))
			if revision, _ := n.Do("REVISION"); err == nil && i%3 == 0 {
				_, err = n.Do("COMPACT", talk.Flat(revision))
			}
			if err != nil {
				t.Error(err)
				return
			}
		}
	})
	for range 60 {
		d.Match("FT.AGGREGATE i * GROUPBY 0 REDUCE SUM 1 @n AS sum REDUCE COUNT 0 AS count", fmt.Sprintf("<1 <sum %d count %d>>",
			10*accounts, accounts))
	}
}
