package server

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/fromredis/redisdir"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// dumpWithIndex returns an RDB file with the hash book:1, in which the query engine has saved an
// index named books. Only the start of its definition is there.
func dumpWithIndex() string {
	const module = 0x7edfe29dd7b1d018 // ft_index0, version 24
	return string(binary.BigEndian.AppendUint64([]byte("REDIS0012\xf7\x81"), module)) + "\x02\x01\x02\x01\x05\x06books\x00\x00" +
		"\xfe\x00\x04\x06book:1\x02\x05title\x04Emma\x05genre\x07Novel;x\xff" + string(make([]byte, 8))
}

// nestedReply encodes words as an array in RESP2, in which < and > enclose further arrays. A ·
// stands for an empty string.
func nestedReply(text string) string {
	bodies, counts := []string{""}, []int{0}
	for word := range strings.FieldsSeq(strings.NewReplacer("<", " < ", ">", " > ").Replace("<" + text + ">")) {
		last := len(bodies) - 1
		switch word {
		case "<":
			bodies, counts = append(bodies, ""), append(counts, 0)
		case ">":
			bodies[last-1] += fmt.Sprintf("*%d\r\n%s", counts[last], bodies[last])
			counts[last-1]++
			bodies, counts = bodies[:last], counts[:last]
		default:
			bodies[last] += "+" + strings.TrimPrefix(word, "·") + "\r\n"
			counts[last]++
		}
	}
	return bodies[0]
}

// answer accepts one connection, and replies to its commands until it is closed.
func (p *primary) answer(replies map[string]string) {
	p.t.Helper()
	conn, err := p.Accept()
	if err != nil {
		p.t.Fatal(err)
	}
	defer conn.Close()
	for in := bufio.NewReader(conn); ; {
		args, err := redisdir.ReadCommand(in)
		if err != nil {
			return
		}
		reply := "-NOPERM no\r\n"
		if text, ok := replies[string(bytes.Join(args, []byte(" ")))]; ok {
			reply = nestedReply(text)
		}
		if _, err := conn.Write([]byte(reply)); err != nil {
			p.t.Fatal(err)
		}
	}
}

func requireLogged(t *testing.T, log *talk.Log, lines ...string) {
	t.Helper()
	for _, line := range lines {
		process.Await(t, "the log has "+line, func() bool { return strings.Contains(strings.ReplaceAll(log.String(), `\"`, ""), line) })
	}
}

// indexChanges is what a Redis 8 logs for commands on indexes. Some repeat what FT.INFO has
// returned.
var indexChanges = aof("_FT._CREATEIFNX new SKIPINITIALSCAN PREFIX 1 book: SCHEMA title TEXT", "FT._ALTERIFNX new SCHEMA ADD year NUMERIC",
	"_FT._ALTERIFNX new SCHEMA ADD year NUMERIC", "_FT._ALIASADDIFNX a new", "_FT._ALIASADDIFNX gone new", "_FT._ALIASDELIFX gone",
	"_FT._ALIASDELIFX gone", "_FT._CREATEIFNX chinese LANGUAGE chinese SCHEMA t TEXT", "_FT.ALIASUPDATE g chinese",
	"_FT._DROPINDEXIFX chinese _FORCEKEEPDOCS", "_FT._CREATEIFNX shapes SCHEMA t TEXT", "_FT._ALTERIFNX shapes SCHEMA ADD s GEOSHAPE",
	"_FT.SYNUPDATE new 1 car auto", "_FT.DICTADD words car", "HSET book:2 title Dune year 1965", "HSET old:1 t x", "HSET old:2 t x",
	"FT._CREATEIFNX old PREFIX 1 old: SCHEMA t TEXT", "MULTI", "DEL old:1", "_FT._DROPINDEXIFX old _FORCEKEEPDOCS", "EXEC",
	"HSET older:1 t x", "FT._CREATEIFNX older PREFIX 1 older: SCHEMA t TEXT", "FT._DROPIFX older", "REPLCONF GETACK *")

func checkIndexChanges(t *testing.T, c *testClient, log *talk.Log) {
	t.Helper()
	c.Send("FT.SEARCH", "a", "@year:[1900 2000]", "NOCONTENT")
	c.Send("FT.SEARCH", "gone", "*")
	c.Send("KEYS", "old*")
	c.Expect("* 1 book:2", "- gone: no such index", "* old:2")
	requireLogged(t, log, `index="chinese" because="LANGUAGE CHINESE is not supported"`,
		`index="shapes" because="GEOSHAPE is not supported"`, `synonyms of a search index, which are not supported" index="new"`)
}

func TestFollowTakesIndexes(t *testing.T) {
	t.Parallel()
	p, log := newPrimary(t), &talk.Log{}
	n := startNodeLogging(t, log)
	c := n.dial(t)
	c.Want("REPLICAOF "+strings.Replace(p.Addr().String(), ":", " ", 1), "OK")
	r := p.expect("PSYNC ? -1")
	r.sendFullCopy(dumpWithIndex())
	p.answer(map[string]string{
		"FT._LIST": "books docs filtered future denied",
		"FT.INFO books": "index_name books index_options <NOHL> index_definition <key_type HASH prefixes <book: b:> default_score 0.5 " +
			"indexes_all false> attributes <<identifier title attribute t type TEXT WEIGHT 2 SORTABLE UNF NOSTEM> " +
			"<identifier genre attribute genre type TAG SEPARATOR ; CASESENSITIVE>> num_docs 1 stopwords_list <>",
		"FT.ALIASLIST books": "library",
		"FT.INFO docs": "index_options <> index_definition <key_type JSON prefixes <·>> attributes <" +
			"<identifier $.g attribute g type TAG SEPARATOR · INDEXMISSING> <identifier $.v attribute v type VECTOR algorithm HNSW " +
			"data_type FLOAT32 dim 2 distance_metric L2 M 16 ef_construction 200 ef_runtime 10 INDEXMISSING>>",
		"FT.SYNDUMP docs": "car <1>",
		"FT.INFO filtered": "index_definition <key_type HASH filter @a==1 default_language german> " +
			"attributes <<identifier a attribute a type NUMERIC>>",
		"FT.INFO future": "index_definition <key_type HASH> attributes <<identifier a attribute a type TEXT SOUNDEX>>",
	})
	r.send(indexChanges)
	r.awaitAck(len(indexChanges))
	w := n.dial(t)
	ask := func(line string) string {
		reply, err := w.Do(strings.Fields(line)...)
		if err != nil {
			t.Fatal(line, err)
		}
		return strings.ReplaceAll(reply.String(), `"`, "")
	}
	info := ask("FT._LIST") + ask("FT.SEARCH library @genre:{Novel} WITHSCORES RETURN 1 t") + ask("FT.INFO books") + ask("FT.INFO docs") +
		ask("FT.INFO filtered")
	for _, part := range []string{"[books docs filtered new][(integer) 1 book:1 0.5 [t Emma]]", "prefixes [book: b:]",
		"WEIGHT 2 SORTABLE UNF NOSTEM]", "SEPARATOR ; CASESENSITIVE]", "stopwords_list []", "filter @a==1 default_language german",
		"key_type JSON prefixes [] default_score 0]", "distance_metric L2 M (integer) 16 ef_construction (integer) 200 INDEXMISSING]"} {
		if !strings.Contains(info, part) {
			t.Errorf("the replies lack %s: %s", part, info)
		}
	}
	checkIndexChanges(t, w, log)
	requireLogged(t, log, `index="future" because="FT.INFO has the unknown property SOUNDEX`,
		`index="denied" because="NOPERM no"`, `not supported" index="docs"`, "cannot list the aliases")

	// Another full sync replaces the indexes. This time the source refuses FT._LIST.
	r.Close()
	r = p.expect(fmt.Sprint("PSYNC ", replicationID, " ", len(indexChanges)+1))
	r.sendFullCopy(dumpWithIndex())
	p.answer(nil)
	requireLogged(t, log, "masteruser needs FT._LIST and FT.INFO", `indexes="books"`)
	process.Await(t, "the copy is complete", func() bool { return c.Run("FT._LIST") == "(empty array)" })
	c.Want("HGET book:1 title", `"Emma"`)
}

func TestImportTakesLoggedIndexes(t *testing.T) {
	t.Parallel()
	dir, log := t.TempDir(), &talk.Log{}
	if err := os.WriteFile(filepath.Join(dir, "appendonly.aof"), []byte(indexChanges), 0o600); err != nil {
		t.Fatal(err)
	}
	c := startNodeLogging(t, log, "--dir", dir, "--appendonly", "yes").dial(t)
	c.Send("FT._LIST")
	c.ExpectPlain("new")
	checkIndexChanges(t, c, log)
}

// TestShardsFollowIndexes: the definitions of the master of slot 0 cover the documents of all
// masters, while the shards follow and afterwards.
func TestShardsFollowIndexes(t *testing.T) {
	t.Parallel()
	first, second, old := startNode(t), startNode(t), []*primary{newPrimary(t), newPrimary(t)}
	c, w := second.dial(t), first.dial(t)
	first.dial(t).Want("RAFT SHARD ADD "+second.addr(), "OK")
	address := func(i int) string { return strings.Replace(old[i].Addr().String(), ":", " ", 1) }
	w.Send("RAFT", "SHARD", "FOLLOW", old[0].Addr().String())
	old[0].answer(map[string]string{"CLUSTER SLOTS": "<0 8191 <" + address(0) + ">> <8192 16383 <" + address(1) + ">>"})
	w.Expect("+ OK")
	var links [2]*replicaConn
	for i := range links {
		links[i] = old[i].expect("PSYNC ? -1")
		links[i].sendFullCopy("REDIS0012\xff" + string(make([]byte, 8)))
	}
	var offsets [2]int
	send := func(i int, lines ...string) {
		text := aof(append(lines, "REPLCONF GETACK *")...)
		links[i].send(text)
		offsets[i] += len(text)
		links[i].awaitAck(offsets[i])
	}
	both := func(lines ...string) {
		send(1, lines...)
		send(0, lines...)
	}
	finds := func(query, want string) {
		t.Helper()
		w.Send("FT.SEARCH", "a", query, "NOCONTENT")
		w.Expect(want)
	}
	send(0, "HSET b title Emma year 1815")
	send(1, "HSET a title Emma year 1996")
	both("_FT._CREATEIFNX i SCHEMA title TEXT", "_FT._ALIASADDIFNX a i")
	finds("emma", "* 2 a b")
	both("_FT._ALTERIFNX i SCHEMA ADD year NUMERIC")
	finds("@year>1900", "* 1 a")
	for _, line := range []string{"FT.DROPINDEX i DD", "FT.CREATE j SCHEMA t TEXT"} {
		if got := c.Run(line); !strings.Contains(got, "READONLY") {
			t.Errorf("%s = %s", line, got)
		}
	}
	send(1, "FLUSHALL", "HSET d title Emma")
	finds("emma", "* 2 b d")
	both("_FT._DROPINDEXIFX i _FORCEKEEPDOCS")
	finds("emma", "- a: no such index")
	both("_FT._CREATEIFNX a SCHEMA title TAG")

	c.Want("RAFT SHARD FOLLOW NO ONE", "OK")
	c.Want("HSET a title Emma", "(integer) 1")
	finds("@title:{emma}", "* 3 a b d")
}
