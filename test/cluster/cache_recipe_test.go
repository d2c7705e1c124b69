package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/manual"
)

// With the recipe of docs/cache.md, sessions and jobs outlast a cache that is replaced several
// times, and the death of the leader.
func TestCacheWithSessionsAndJobs(t *testing.T) {
	t.Parallel()
	shipped, _ := filepath.Abs("../../dist/cache.conf")
	file := filepath.Join(t.TempDir(), "redoubt.conf")
	r := newRig(t, "--include", shipped, "--include", file, "--maxmemory", "4mb", "--shutdown-delay", "0", "--sentinel-port", "0",
		"--metrics-port", "0")
	r.must(os.WriteFile(file, []byte(manual.Example(t, "cache.md", "evict-databases")), 0o600))
	for i := range 3 {
		n := r.add()
		if i > 0 {
			n.Args = []string{"--join", r.Nodes[0].Addr()}
		}
		n.MustStart(t)
	}
	r.must(r.AwaitVoters(3))
	leader, err := r.Leader()
	r.must(err)
	r.dial(leader).Match("SELECT 1", "OK", "SET session:4f2a user=7 EX 86400", "OK",
		"SELECT 2", "OK", "SET lock:report token NX EX 600", "OK", "RPUSH queue:mail job-1", "1")
	flood := func(n *Node) {
		for i := range 100 {
			r.expect(n, "OK", "SET", fmt.Sprint("page:", n.Name, i), strings.Repeat("p", 100_000), "EX", "3600")
		}
	}
	flood(leader)
	leader.Kill()
	survivor, err := r.Leader()
	r.must(err)
	flood(survivor)
	r.dial(survivor).Match("SELECT 1", "OK", "GET session:4f2a", "user=7",
		"SELECT 2", "OK", "SET lock:report other NX", "nil", "LPOP queue:mail", "job-1")
	if keys, err := survivor.Do("DBSIZE"); err != nil || keys.Int > 50 {
		t.Errorf("the cache has %d of 200 pages: %v", keys.Int, err)
	}
}
