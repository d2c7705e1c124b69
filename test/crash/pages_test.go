package crash

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	pageBytes = 100_000
	pageCount = 100 // they fill half of the cache, and have no TTL, so none is evicted
)

func page(version int) string { return strings.Repeat(fmt.Sprintf("%9d ", version), pageBytes/10) }

// A cache leaves its pages in the log, and moves those that outlive their segment. Every twentieth
// write here is of a page that does. The kills come at any step of that.
func TestKillOfCacheWithPages(t *testing.T) {
	if *server != "redoubt" {
		t.Skip("-server names another program, which has neither durability replicated nor the segments that this test checks")
	}
	rng, dir := rand.New(rand.NewPCG(*seed, 2)), t.TempDir()
	srv := process.MustStart(t, process.MustResolve(t, *server), process.MustPort(t), dir,
		"--maxmemory", "20mb", "--maxmemory-policy", "volatile-lru", "--durability", "replicated")
	acked, version := map[string]int{}, 0
	var segments []string // all that the store has had
	for round := range *rounds {
		c, err := wire.Dial(srv.Addr, replyMax)
		if err != nil {
			t.Fatal(err)
		}
		var key string
		for left := 100 + rng.IntN(300); err == nil; left-- {
			if version, key = version+1, "churn"; version%20 == 0 {
				key = fmt.Sprint(version / 20 % pageCount)
			}
			if left == 0 {
				time.AfterFunc(time.Duration(rng.Int64N(int64(50*time.Millisecond))), srv.Kill)
			}
			if _, err = c.Do("SET", key, page(version)); err == nil {
				acked[key] = version
			} else if left > 0 {
				t.Fatal(err)
			}
		}
		c.Close()
		<-srv.Done()
		srv = srv.MustRestart(t)
		if c, err = wire.Dial(srv.Addr, replyMax); err != nil {
			t.Fatal(err)
		}
		if c.MustDo(t, "GET", key).Text == page(version) { // its outcome was unknown
			acked[key] = version
		}
		for key, want := range acked {
			if got := c.MustDo(t, "GET", key).Text; got != page(want) {
				t.Fatalf("seed %d, round %d: %s is %.10q, want %.10q", *seed, round+1, key, got, page(want))
			}
		}
		c.Close()
		now, _ := filepath.Glob(filepath.Join(dir, "data", "*", "*.segment"))
		segments = slices.Compact(slices.Sorted(slices.Values(append(segments, now...))))
		if round == *rounds-1 && round >= 5 && len(now) == len(segments) {
			t.Errorf("no segment was given up; the store has %q", now)
		}
	}
}
