package cluster

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/process"
)

func page(number int) string {
	value := make([]byte, 100_000)
	_, _ = rand.NewChaCha8([32]byte{byte(number), byte(number >> 8)}).Read(value) // never fails
	return string(value)
}

func segmentsOfStore(n *Node) []string {
	paths, _ := filepath.Glob(filepath.Join(n.Dir, "data", "*", "*.segment"))
	return paths
}

// A cache leaves its pages in the log. They outlive their segments, a kill, the end of the log and
// of the group, and reach a new member and a backup.
func TestPagesOutliveTheLog(t *testing.T) {
	t.Parallel()
	r := form(t, 3, "--maxmemory", "20mb", "--maxmemory-policy", "allkeys-lru", "--durability", "replicated")
	first, third := r.Nodes[0], r.Nodes[2]
	process.Await(t, "a page stays in the log", func() bool {
		r.expect(first, "OK", "SET", "churn", page(0))
		return len(segmentsOfStore(third)) > 0
	})
	oldest, c, pages := segmentsOfStore(third)[0], r.dial(first), 0
	write := func() {
		for range 10 {
			pages++
			c.MustDo(t, "SET", fmt.Sprint(pages), page(pages))
		}
	}
	check := func(n *Node) {
		t.Helper()
		for i := 1; i <= pages; i++ {
			if got, err := n.Do("GET", fmt.Sprint(i)); err != nil || got.Text != page(i) {
				t.Fatalf("%s: GET %d = %.40s, %v", n.Name, i, got, err)
			}
		}
	}
	write()
	for range 400 {
		c.MustDo(t, "SET", "churn", page(0))
	}
	process.Await(t, "the oldest segment is removed", func() bool {
		return !strings.Contains(strings.Join(segmentsOfStore(third), " "), oldest)
	})
	write()
	check(third)
	r.expect(third, "OK", "RAFT", "SNAPSHOT")
	write()
	third.Kill()
	third.MustStart(t)
	check(third)

	r.expect(first, "OK", "RAFT", "SNAPSHOT")
	joined := r.add()
	r.must(joined.Start("--join", first.Addr()))
	check(joined)
	r.must(r.SameState())
	file := filepath.Join(t.TempDir(), "backup")
	r.must(third.Backup(file))
	for _, n := range r.Nodes {
		n.Kill()
	}

	restored := r.add()
	r.must(restored.Restore(file))
	restored.MustStart(t)
	check(restored)

	r.must(r.tool("recover", "--dir", third.Dir))
	r.must(os.RemoveAll(filepath.Join(third.Dir, "raft.before-recover")))
	third.Args = nil
	third.MustStart(t)
	if len(segmentsOfStore(third)) == 0 {
		t.Error("the recovered node has no value in a segment")
	}
	check(third)
	r.expect(third, "OK", "CONFIG", "SET", "maxmemory-policy", "noeviction")
	process.Await(t, "a store keeps no segment", func() bool { return len(segmentsOfStore(third)) == 0 })
	third.Kill()
	third.MustStart(t)
	check(third)
}
