package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/manual"
)

// With the recipe of docs/cache.md, one team's pages outlast another that writes without end and a
// queue that overflows, at all members at once, and after a failover and a restart.
func TestSharedCache(t *testing.T) {
	t.Parallel()
	const limit = 2 << 20
	shipped, _ := filepath.Abs("../../dist/cache.conf")
	file := filepath.Join(t.TempDir(), "redoubt.conf")
	r := newRig(t, "--include", shipped, "--include", file, "--shutdown-delay", "0", "--sentinel-port", "0", "--metrics-port", "0")
	recipe := manual.Example(t, "cache.md", "maxmemory 1gb", "1gb", "7mb", "400mb", "2mb", "300mb", "2mb", "200mb", "2mb")
	r.must(os.WriteFile(file, []byte(recipe), 0o600))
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
	login := func(n *Node, team string, db int) *talk.Client {
		c := r.dial(n)
		c.Match("AUTH "+team+" "+strings.ToUpper(team)+"-PASSWORD", "OK", "SELECT "+strconv.Itoa(db), "OK")
		return c
	}
	value, shop := strings.Repeat("v", 10_000), login(leader, "shop", 1)
	for i := range 100 {
		shop.MustDo(t, "SET", fmt.Sprint("page:", i), value)
	}
	shop.Contains("SELECT 2", "NOPERM")
	shop.Contains("FLUSHALL", "NOPERM")
	login(leader, "jobs", 3).Match("RPUSH queue first", "1")

	flood := func(nodes ...*Node) {
		var writers sync.WaitGroup
		for _, n := range nodes {
			search, jobs := login(n, "search", 2), login(n, "jobs", 3)
			writers.Go(func() { floodWith(search, "SET", "result:"+n.Name, value) })
			writers.Go(func() { floodWith(jobs, "RPUSH", "queue:"+n.Name, value) })
		}
		writers.Wait()
		for _, n := range nodes {
			process.Eventually(t, func() error {
				info, err := n.Do("INFO", "databases")
				for _, d := range health.ParseDatabases(info.Text) {
					if d.Number >= 2 && (d.Bytes < limit*85/100 || d.Bytes > limit*107/100) {
						return fmt.Errorf("%s: database %d has %d bytes", n.Name, d.Number, d.Bytes)
					}
				}
				return err
			})
			login(n, "shop", 1).Match("DBSIZE", "100", "SET page:0 new", "OK")
			jobs := login(n, "jobs", 3)
			jobs.Match("LINDEX queue 0", "first")
			jobs.Contains("RPUSH queue more", "in database 3.")
			jobs.Contains(`EVAL "redis.call('RPUSH', 'queue', 'more')" 0`, "in database 3.")
		}
	}
	flood(r.Nodes...)
	leader.Kill()
	survivor, err := r.Leader()
	r.must(err)
	flood(survivor)
	leader.MustStart(t)
	flood(leader)
	r.must(r.SameState())
}

// floodWith sends one pipeline that writes a value to 500 keys.
func floodWith(c *talk.Client, command, prefix, value string) {
	const count = 500
	for i := range count {
		c.Append(command, prefix+strconv.Itoa(i), value)
	}
	err := c.Flush()
	for i := 0; i < count && err == nil; i++ {
		_, err = c.Read()
	}
	if err != nil {
		c.T.Error(err)
	}
}
