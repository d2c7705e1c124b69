package server

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/rdb"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

func TestVectorSetHistoryAndFeed(t *testing.T) {
	t.Parallel()
	c := startNode(t).dial(t)
	c.Want("VADD v VALUES 1 2 a SETATTR first", "(integer) 1")
	c.Want("VADD v VALUES 1 -1 b", "(integer) 1")
	c.Want("VADD v VALUES 1 -2 a", "(integer) 0")
	c.Want("VREM v a", "(integer) 1")
	c.Want("AT 2 VSIM v VALUES 1 1 WITHSCORES", "1) \"a\"\n2) \"1\"\n3) \"b\"\n4) \"0\"")
	c.Want("AT 3 VEMB v a", `1) "-2"`)
	c.Want("VSIM v VALUES 1 1", `1) "b"`)
	const two, minusTwo = `"\x00\x00\x00@"`, `"\x00\x00\x00\xc0"`
	for line, parts := range map[string][]string{
		"HISTORY v": {`"vectorset"`, `"a" ` + two + ` "first"`, `"a" ` + minusTwo + ` "first"`, `"a"`},
		"XREAD STREAMS __changes+prev__ 0": {
			`"member" "a" "vector" ` + two + ` "attributes" "first"`, `"vector" ` + minusTwo + ` "attributes" "first" "old" ` + two,
			`"remove" "db" "0" "key" "v" "member" "a" "old" ` + minusTwo,
		},
	} {
		var words []string
		for _, word := range strings.Fields(c.Run(line)) {
			if !strings.HasSuffix(word, ")") { // the numbers of list items
				words = append(words, word)
			}
		}
		for _, part := range parts {
			if got := strings.Join(words, " "); !strings.Contains(got, part) {
				t.Errorf("%s = %s, want %s in it", line, got, part)
			}
		}
	}
}

// largeVectorFile returns an RDB file with the key v, which takes more than one command to import.
// Member i points in the direction of dimension i%400. With hasUnknown, the file also has a set
// that cannot be read.
func largeVectorFile(t *testing.T, hasUnknown bool) []byte {
	set := &rdb.VectorSetValue{Quantization: 1, Dim: 400, Links: 16}
	for i := 1000; i < 3500; i++ {
		m := rdb.VectorMember{Name: []byte(strconv.Itoa(i)), Components: make([]byte, set.Dim), Norm: 1, Range: 1}
		m.Components[i%set.Dim], m.Attributes = 127, fmt.Appendf(nil, `{"i":%d}`, i)
		set.Members = append(set.Members, m)
	}
	var file bytes.Buffer
	w := rdb.NewWriter(&file, rdb.Version)
	key := rdb.Key{Name: []byte("v"), Deadline: 9999999999999, Value: &rdb.Value{Type: rdb.VectorSet, VectorSet: set}}
	unknown := *set
	unknown.Quantization = 9
	skipped := rdb.Key{Name: []byte("skipped"), Value: &rdb.Value{Type: rdb.VectorSet, VectorSet: &unknown}}
	var err error
	if hasUnknown {
		err = w.Key(skipped)
	}
	if err := errors.Join(err, w.Key(key), w.Close()); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func TestVectorSetImportAndExport(t *testing.T) {
	t.Parallel()
	file, path := largeVectorFile(t, false), filepath.Join(t.TempDir(), "dump.rdb")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	var log talk.Log
	n := startNodeLogging(t, &log, "--dir", filepath.Dir(path))
	imported := n.dial(t)
	p, replica, _ := startReplicaOf(t)
	r, stream := p.expect("PSYNC ? -1"), aof("VSETATTR v 1000 {}")
	r.sendFullCopy(string(file))
	r.send(stream)
	process.Await(t, "the replica has the set", func() bool { return replica.Run("VGETATTR v 1000") == `"{}"` })
	const check = "return redis.call('VCARD', 'v') .. ' ' .. redis.call('PEXPIRETIME', 'v') .. ' ' .. " +
		"table.concat(redis.call('VSIM', 'v', 'ELE', 3499, 'COUNT', 3, 'WITHSCORES', 'FILTER', '.i > 3000'), ' ')"
	const want = "2500 9999999999999 3099 1 3499 1 3001 0.5"
	replica.Contains(`EVAL_RO "`+check+`" 0`, want)
	if got := imported.call("EVAL", check, "0").Text; got != want || !strings.Contains(log.String(), "keys=1 commands=0") {
		t.Errorf("the imported set has %q, want %q; the log is\n%s", got, want, log.String())
	}

	for _, line := range []string{"VADD small VALUES 2 1 2 a", "HSET book:1 title Emma year 1815", "FT.CREATE books SCHEMA title TEXT",
		"FT.ALTER books SCHEMA ADD year NUMERIC", "FT.ALIASADD library books", "SELECT 3", "VADD small VALUES 2 2 1 b", "SET plain 1"} {
		imported.call(strings.Fields(line)...)
	}
	if err := n.writeDump(); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.Link(path, filepath.Join(dir, "dump.rdb")); err != nil {
		t.Fatal(err)
	}
	restored := startNode(t, "--dir", dir).dial(t)
	restored.Contains(`EVAL_RO "`+check+`" 0`, want)
	restored.Contains(`FT.SEARCH library "@year:[1800 1900]" NOCONTENT`, "book:1")
	restored.Contains("VRANDMEMBER small", `"a"`)
	restored.Want("SELECT 3", "OK")
	restored.Contains("VRANDMEMBER small", `"b"`)
	restored.Want("GET plain", `"1"`)
}

// A replica that lacked the keys of an unknown module would lose them when it takes over.
func TestFollowStopsAtUnknownModule(t *testing.T) {
	t.Parallel()
	p, replica, _ := startReplicaOf(t)
	p.expect("PSYNC ? -1").sendFullCopy(string(largeVectorFile(t, true)))
	process.Await(t, "the link names the key", func() bool { return strings.Contains(replica.Run("INFO replication"), "skipped") })
	replica.Contains("INFO replication", "master_link_status:down", "redoubt import")
}

func TestVectorChunkLimit(t *testing.T) {
	t.Parallel()
	c := startNode(t).dial(t)
	set := &rdb.VectorSetValue{Quantization: 1, Dim: 1, Links: 16}
	for i := range 2001 {
		set.Members = append(set.Members, rdb.VectorMember{Name: []byte(strconv.Itoa(1000 + i)), Components: []byte{1}})
	}
	all := set.Members
	for i, want := range []string{"1999", "1", "ERR a chunk may have at most 2000 members: use RESTORE for a whole set"} {
		set.Members = all[:1999+i]
		dump := new(rdb.Dumper).Append(nil, &rdb.Value{Type: rdb.VectorSet, VectorSet: set})
		c.Send("VLOADCHUNK", "v", string(dump))
		if got := c.Next(); got[len(": "):] != want {
			t.Errorf("VLOADCHUNK with %d members = %s, want %s", len(set.Members), got, want)
		}
	}
}

func TestConsoleShowsModuleTypes(t *testing.T) {
	t.Parallel()
	port := process.MustPort(t)
	c := startNode(t, "--metrics-port", fmt.Sprint(port)).dial(t)
	c.Want("VADD v VALUES 1 1 a SETATTR old", "(integer) 1")
	c.Want("VSETATTR v a new", "(integer) 1")
	c.Want(`EVAL "for i = 100, 199 do redis.call('VADD', 'v', 'VALUES', 1, 1, i) end" 0`, "(nil)")
	c.Want("JSON.SET j $ [7]", "OK")
	c.Want("BF.ADD b x", "(integer) 1")
	ask := browserOf(t, fmt.Sprintf("http://127.0.0.1:%d/console/", port))
	for _, q := range [][3]string{
		{"value", `{"key":"v"}`, `"next":"61"`},
		{"value", `{"key":"v","from":"61"}`, `"size":101,"items":[[{"t":"a"},{"t":"new"}]]`},
		{"value", `{"key":"v","at":"2"}`, `"before":{"type":"vectorset","size":1,"items":[[{"t":"a"},{"t":"old"}]]`},
		{"key", `{"key":"v","before":"3"}`, `"before":{"t":"old"},"after":{"t":"new"}`},
		{"value", `{"key":"j"}`, `"text":{"t":"[7]"}`},
		{"value", `{"key":"b"}`, `{"t":"Capacity"}`},
	} {
		if got := ask(q[0], q[1]); !strings.Contains(got, q[2]) {
			t.Errorf("%s %s: %.1000s\nwant %s", q[0], q[1], got, q[2])
		}
	}
}

func TestVectorSetWithOtherFeatures(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	v := valueType{
		name: "vectorset", category: "vectorset", create: `EVAL "redis.call('DEL', 'k') redis.call('VADD', 'k', 'VALUES', 1, 1, 'a') ` +
			`return {ok = 'OK'}" 0`,
		write: "VADD k VALUES 1 1 b", read: "VCARD k", before: "(integer) 1", after: "(integer) 2",
	}
	for name, check := range map[string]func(*testing.T, *talk.Client, valueType){
		"TTL": checkTTLOfValue, "scripts": checkScriptsOnValue, "WATCH": n.checkWatchOfValue, "tracking": n.checkTrackingOfValue,
		"ACL": checkACLOfValue, "DUMP": checkDumpOfValue,
	} {
		t.Run(name, func(t *testing.T) {
			c := talk.Dial(t, n.addr())
			c.Want("FLUSHALL", "OK")
			c.Want(v.create, "OK")
			check(t, c, v)
		})
	}
}
