package server

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

func TestWritesNeedTheirReplicas(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--min-replicas-to-write", "1")
	c := n.dial(t)
	for _, write := range []string{"SET k v", "DEL k", "FLUSHALL", "BLPOP l 1", `EVAL "return redis.call('SET', 'k', 1)" 0`} {
		c.Contains(write, "NOREPLICAS")
	}
	const read, publishAndWrite = `"return redis.call('EXISTS', 'k')" 0`, `"redis.call('PUBLISH', 'c', 1) redis.call('DEL', 'k')" 0`
	c.Match("EVAL "+read, "0", "EVAL "+publishAndWrite, "NOREPLICAS.*", `EVAL "#!lua flags=allow-oom\nreturn 1" 0`, "NOREPLICAS.*",
		"MULTI", "OK", "EVAL "+read, "QUEUED", "EVAL "+publishAndWrite, "QUEUED", "EXEC", "<0 NOREPLICAS.*>")
	c.Match("GET k", "nil", `EVAL_RO "return 1" 0`, ".?1", "CONFIG SET min-replicas-max-lag 0", "OK", "MULTI", "OK", "SET k v", "QUEUED")
	n.do(t, "CONFIG SET min-replicas-max-lag 10")
	c.Contains("EXEC", "EXECABORT", "NOREPLICAS")

	startNode(t, "--join", n.addr(), "--join-as", "learner")
	process.Await(t, "a learner counts", func() bool { return c.Run("SET k v") == "OK" })
	c.Want("CONFIG SET min-replicas-to-write 2", "OK")
	c.Contains("SET k v", "NOREPLICAS")
	startNode(t).dial(t).Want("REPLICAOF "+strings.Replace(n.addr(), ":", " ", 1), "OK")
	process.Await(t, "a replica group counts", func() bool { return c.Run("SET k v") == "OK" })
}

func TestReplicaRefusesStaleData(t *testing.T) {
	t.Parallel()
	p := newPrimary(t)
	host, port, _ := net.SplitHostPort(p.Addr().String())
	c := startNode(t, "--replicaof", host, port, "--replica-serve-stale-data", "no").dial(t)
	c.Contains("GET k", "MASTERDOWN")
	r := p.expect("PSYNC ? -1")
	r.sendFullCopy(dump(t, "k", "v"))
	process.Await(t, "the copy", func() bool { return c.Run("GET k") == `"v"` })
	r.Close()
	process.Await(t, "the refusal", func() bool { return strings.Contains(c.Run("GET k"), "MASTERDOWN") })
	for _, script := range []string{"EVAL", "EVAL_RO"} {
		c.Contains(script+` "return redis.call('GET', 'k')" 0`, "MASTERDOWN")
	}
	c.Contains("INFO replication", "master_link_status:down")
	c.Want("REPLICAOF NO ONE", "OK")
	c.Want("GET k", `"v"`)
}

func TestFirstStartRefusesPartialData(t *testing.T) {
	t.Parallel()
	const nodes = "a h:1@2 myself,master - 0 0 1 connected 0-9\nb h:3@4 master - 0 0 2 connected 10-16383\n"
	for _, c := range []struct{ file, content, options, want string }{
		{"dump.rdb", string(largeVectorFile(t, true)), "", "redoubt import --from"},
		{"appendonly.aof", aof("SET k v") + "*3\r\n$3\r\nSET", "--aof-load-truncated no", "aof-load-truncated no"},
		{"nodes.conf", nodes, "--cluster-enabled yes", "RAFT SHARD FOLLOW"},
	} {
		n := newGroupNode(t)
		path, options := filepath.Join(n.dir, c.file), strings.Fields(c.options)
		if err := os.WriteFile(path, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		for range 2 { // a supervisor starts it again
			if err := n.openAs(t, sm.NewestSemantics, options...); !strings.Contains(fmt.Sprint(err), c.want) {
				t.Fatalf("%s: %v, want %q", c.file, err, c.want)
			}
		}
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		if err := n.openAs(t, sm.NewestSemantics, options...); err != nil {
			t.Fatalf("without %s: %v", c.file, err)
		}
		n.dial(t).Want("DBSIZE", "(integer) 0")
		n.Close()
	}
}
