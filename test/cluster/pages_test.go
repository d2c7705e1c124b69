package cluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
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

// All stores have some pages only in a segment, and that of one member is damaged.
func TestMemberWithDamagedSegmentIsRepaired(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, autoRepair string
		damage           func(path string) error
	}{
		{"missing", "no", os.Remove},
		{"truncated", "yes", func(path string) error { return os.Truncate(path, 1<<20) }},
		{"overwritten", "yes", func(path string) error { return os.WriteFile(path, make([]byte, 32<<20), 0o600) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := form(t, 3, "--maxmemory", "20mb", "--maxmemory-policy", "allkeys-lru", "--durability", "replicated",
				"--auto-repair", c.autoRepair).makeRepairable()
			conn, n := r.dial(r.Nodes[0]), r.Nodes[2]
			process.Await(t, "a page stays in the log", func() bool {
				conn.MustDo(t, "SET", "churn", page(0)[:2000])
				return len(segmentsOfStore(n)) > 0
			})
			const pages = 30
			for i := range pages {
				conn.MustDo(t, "SET", fmt.Sprint(i), page(i))
			}
			r.must(r.SameState())
			id := r.nodeID(n)
			r.must(n.Stop(r.Timeout))
			path := segmentsOfStore(n)[0]
			content, err := os.ReadFile(path)
			r.must(errors.Join(err, os.Remove(path), os.WriteFile(path, content, 0o600))) // no longer a link, so the log stays intact
			r.must(c.damage(path))
			if c.autoRepair == "no" {
				if err := n.Start(); err == nil || !strings.Contains(n.Srv.Tail(), "run redoubt repair") {
					t.Fatalf("the startup returns %v, and logs %s", err, n.Srv.Tail())
				}
				r.must(n.Repair())
			}
			r.must(n.Launch())
			for i := range pages {
				process.Eventually(t, func() error {
					got, err := n.Do("GET", fmt.Sprint(i))
					if err == nil && got.Text != page(i) {
						t.Fatalf("GET %d = %.40s", i, got)
					}
					return err
				})
			}
			r.expectRepaired(n, id)
			r.must(r.SameState())
		})
	}
}
