package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// valueType is a JSON document or a Bloom filter at the key k. A change of a long one is a patch.
type valueType struct {
	name, category, change string
	create, write, read    string
	before, after          string // the replies to read
}

func valueTypes() []valueType {
	document := func(change string, length int) valueType {
		return valueType{
			"ReJSON-RL", "json", change, `JSON.SET k $ '{"n":1,"s":"` + strings.Repeat("x", length) + `"}'`,
			"JSON.NUMINCRBY k $.n 1", "JSON.GET k $.n", `"[1]"`, `"[2]"`,
		}
	}
	filter := func(change string, capacity int) valueType {
		return valueType{
			"MBbloom--", "bloom", change, fmt.Sprint("BF.RESERVE k 0.01 ", capacity), "BF.ADD k a", "BF.CARD k", "(integer) 0",
			"(integer) 1",
		}
	}
	return []valueType{document("set", 500), document("patch", 100_000), filter("set", 500), filter("patch", 100_000)}
}

// TestValueTypes uses documents and filters with the features of a single node. Backups, replica
// groups and slot moves have them in test/backup and test/features.
func TestValueTypes(t *testing.T) {
	t.Parallel()
	port := process.MustPort(t)
	n := startNode(t, "--metrics-port", fmt.Sprint(port))
	features := []struct {
		name  string
		check func(t *testing.T, c *talk.Client, v valueType)
	}{
		{"TTL", checkTTLOfValue}, {"history", checkHistoryOfValue}, {"scripts", checkScriptsOnValue}, {"WATCH", n.checkWatchOfValue},
		{"tracking", n.checkTrackingOfValue}, {"ACL", checkACLOfValue}, {"DUMP", checkDumpOfValue}, {"memory", n.checkEvictionOfValue},
		{"console", func(t *testing.T, c *talk.Client, v valueType) {
			ask := browserOf(t, fmt.Sprintf("http://127.0.0.1:%d/console/", port))
			c.Run(v.write)
			shown := map[string]string{"json": `{\"n\":2,`, "bloom": "Number of items inserted"}[v.category]
			for name, want := range map[string]string{"keys": `"type":"` + v.name, "key": `"kind":"set"`, "value": shown} {
				if got := ask(name, `{"key":"k"}`); !strings.Contains(got, want) {
					t.Errorf("%s: %.1000s\nwant %s", name, got, want)
				}
			}
		}},
	}
	for _, v := range valueTypes() {
		for _, feature := range features {
			t.Run(v.category+"/"+v.change+"/"+feature.name, func(t *testing.T) {
				c := talk.Dial(t, n.addr())
				c.Want("FLUSHALL", "OK")
				c.Want(v.create, "OK")
				feature.check(t, c, v)
			})
		}
	}
}

func revisionOf(c *talk.Client) string { return strings.TrimPrefix(c.Run("REVISION"), "(integer) ") }

func checkTTLOfValue(t *testing.T, c *talk.Client, v valueType) {
	c.Want("PEXPIREAT k 9999999999999", "(integer) 1")
	c.Run(v.write)
	c.Want("PEXPIRETIME k", "(integer) 9999999999999")
	c.Want("PEXPIRE k 1", "(integer) 1")
	process.Await(t, "the key expires", func() bool { return c.Run("DBSIZE") == "(integer) 0" })
	c.Want(v.create, "OK")
	c.Want(v.read, v.before)
}

func checkHistoryOfValue(_ *testing.T, c *talk.Client, v valueType) {
	created := revisionOf(c)
	c.Run(v.write)
	written := revisionOf(c)
	c.Contains("XRANGE __changes__ "+written+" + COUNT 1", `"`+v.change+`"`, `"`+v.name+`"`)
	c.Contains("HISTORY k REV COUNT 1", written, `"set"`)
	c.Want("DEL k", "(integer) 1")
	c.Want("AT "+created+" "+v.read, v.before)
	c.Want("AT "+written+" "+v.read, v.after)
}

func checkScriptsOnValue(_ *testing.T, c *talk.Client, v valueType) {
	c.Contains(`EVAL_RO "return redis.call(unpack(ARGV))" 0 `+v.write, "(error)", "read-only")
	c.Want(`EVAL_RO "return redis.call(unpack(ARGV))" 0 `+v.read, v.before)
	c.Run(`EVAL "return redis.call(unpack(ARGV))" 0 ` + v.write)
	c.Want(`EVAL "return redis.call(unpack(ARGV))" 0 `+v.read, v.after)
}

func (n *groupNode) checkWatchOfValue(t *testing.T, c *talk.Client, v valueType) {
	other := talk.Dial(t, n.addr())
	other.Want("WATCH k", "OK")
	for _, line := range []string{"WATCH k", "MULTI", v.read, v.write, v.read} {
		c.Run(line)
	}
	c.Contains("EXEC", "1) "+v.before, "3) "+v.after)
	other.Want("MULTI", "OK")
	other.Want("EXEC", "(nil)")
}

func (n *groupNode) checkTrackingOfValue(t *testing.T, c *talk.Client, v valueType) {
	w := talk.Dial(t, n.addr())
	for _, line := range []string{"HELLO 3", "CLIENT TRACKING ON", v.read} {
		w.Send(strings.Fields(line)...)
		w.Next()
	}
	c.Run(v.write)
	w.ExpectPlain("invalidate k")
}

func checkACLOfValue(_ *testing.T, c *talk.Client, v valueType) {
	defer c.Want("AUTH default any", "OK")
	c.Want("ACL SETUSER u reset on nopass +acl +@"+v.category+" %R~k", "OK")
	c.Want("AUTH u any", "OK")
	c.Want(v.read, v.before)
	c.Contains(v.write, "NOPERM", "key")
	c.Want("ACL SETUSER u ~k -@write", "OK")
	c.Contains(v.write, "NOPERM", "command")
	c.Want("ACL SETUSER u +@all -@"+v.category, "OK")
	c.Contains(v.read, "NOPERM", "command")
}

func checkDumpOfValue(t *testing.T, c *talk.Client, v valueType) {
	c.Run(v.write)
	dump := c.Run("DUMP k")
	c.Want("DEL k", "(integer) 1")
	c.Want("RESTORE k 0 "+dump, "OK")
	c.Want(v.read, v.after)
	if c.Run("DUMP k") != dump {
		t.Error("the restored key has another dump")
	}
}

func (n *groupNode) checkEvictionOfValue(t *testing.T, c *talk.Client, v valueType) {
	defer c.Want("CONFIG SET maxmemory 0 maxmemory-policy noeviction", "OK")
	offload := func() {
		c.Want("CONFIG SET maxmemory 1", "OK")
		process.Await(t, "the value is offloaded", func() bool {
			_, data := n.memory.used()
			return data.OffloadableBytes == 0 && data.ColdBytes > 0
		})
	}
	offload()
	c.Want(v.read, v.before)
	offload()
	c.Want("CONFIG SET maxmemory 0", "OK")
	c.Run(v.write)
	offload()
	c.Want(v.read, v.after)
	c.Want("CONFIG SET maxmemory-policy allkeys-lru", "OK")
	process.Await(t, "the key is evicted", func() bool { return c.Run("DBSIZE") == "(integer) 0" })
}

// Redis sends its replicas a BF.ADD even if it has refused the item.
func TestReplicationPassesFullBloomFilter(t *testing.T) {
	t.Parallel()
	p, c, _ := startReplicaOf(t)
	r := p.expect("PSYNC ? -1")
	r.sendFullCopy(dump(t, "k", "1"))
	r.send(aof("BF.RESERVE full 0.001 1 NONSCALING", "BF.ADD full a", "BF.ADD full refused", "INCR k"))
	process.Await(t, "the replica has the last write", func() bool { return c.Run("GET k") == `"2"` })
	c.Want("BF.MEXISTS full a refused", "1) (integer) 1\n2) (integer) 0")
}

func TestBloomFilterAtItsSizeLimit(t *testing.T) {
	t.Parallel()
	c := startNode(t, "--proto-max-bulk-len", "1mb").dial(t)
	c.Want("BF.RESERVE k 0.000001 100 EXPANSION 32768", "OK")
	var items strings.Builder
	for i := range 101 {
		fmt.Fprint(&items, " ", i)
	}
	c.Want("BF.MADD k"+items.String(), "(error) ERR problem inserting into filter: it would be larger than proto-max-bulk-len")
	c.Want("BF.CARD k", "(integer) 0")
}
