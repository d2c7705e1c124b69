package restarts

import (
	"bufio"
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/redoubt-db/redoubt/test/need"
)

const writeInterval = 10 * time.Millisecond

// The routes by which a client finds a server.
const (
	viaHAProxy  = "haproxy"
	viaSentinel = "sentinel"
	viaCluster  = "cluster"
)

type library struct {
	name    string
	command []string // nil for the Go libraries, which run in this process
	// resendsVia are the routes on which it sends a command again if the connection closes before
	// the reply.
	resendsVia []string
}

func installLibraries(t *testing.T) []library {
	dir := t.TempDir()
	check(t, os.CopyFS(dir, os.DirFS("clients")))
	ruby, php, script := need.Program(t, "ruby"), need.Program(t, "php"), filepath.Join(dir, "client")
	if exec.Command(ruby, "-rredis", "-e", "").Run() != nil || exec.Command(php, "--ri", "redis").Run() != nil {
		need.Missing(t, "ruby-redis or php-redis is not installed")
	}
	run(t, need.Program(t, "npm"), "ci", "--prefix", dir, "--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline")
	all := []string{viaHAProxy, viaSentinel, viaCluster}
	pythonRoutes := []string{viaHAProxy, viaCluster} // with Sentinel, redis-py 7.1 retries only at the former master
	return []library{
		{"go-redis", nil, all},
		{"rueidis", nil, nil},
		{"ioredis", []string{"node", script + ".js", "ioredis"}, all},
		{"node-redis", []string{"node", script + ".js", "node-redis"}, []string{viaSentinel}},
		{"redis-py", []string{cmp.Or(*python, need.Python(t, "redis")), script + ".py"}, pythonRoutes},
		{"redis-rb", []string{ruby, script + ".rb"}, []string{viaHAProxy, viaSentinel}},
		{"phpredis", []string{php, script + ".php"}, nil},
	}
}

// client is a library that writes by one route until the end of the test.
type client struct {
	library
	route string

	mu     sync.Mutex
	writes []write // by the number that was written
}

type write struct {
	endedAt time.Time
	result  string // "ok", or the error
}

func (c *client) key() string { return c.name + "/" + c.route }

func (c *client) record(result string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writes = append(c.writes, write{time.Now(), result})
}

func (c *client) history() []write {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.writes
}

func (c *client) start(t *testing.T, addresses []string) {
	var done sync.WaitGroup
	t.Cleanup(done.Wait)
	if c.command == nil {
		run := c.runGoRedis
		if c.name == "rueidis" {
			run = c.runRueidis
		}
		done.Go(func() { run(t, addresses) })
		return
	}
	cmd := exec.CommandContext(t.Context(), c.command[0], slices.Concat(c.command[1:], []string{c.route, c.key()}, addresses)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	done.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			c.record(lines.Text())
		}
		if err := cmd.Wait(); t.Context().Err() == nil {
			t.Errorf("%s has exited: %v", c.key(), err)
		}
	})
}

func (c *client) runGoRedis(t *testing.T, addresses []string) {
	var db redis.UniversalClient
	switch c.route {
	case viaHAProxy:
		db = redis.NewClient(&redis.Options{Addr: addresses[0]})
	case viaSentinel:
		db = redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: addresses, DialerRetries: 1})
	case viaCluster:
		cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addresses, DialerRetries: 1})
		go func() {
			for tick := time.Tick(time.Second); t.Context().Err() == nil; <-tick {
				cluster.ReloadState(t.Context())
			}
		}()
		db = cluster
	}
	defer db.Close()
	c.writeNumbers(t, func(n int) error {
		if n%2 == 0 {
			return db.RPush(t.Context(), c.key(), n).Err()
		}
		pipeline := db.Pipeline()
		pipeline.RPush(t.Context(), c.key(), n)
		for range 9 {
			pipeline.LLen(t.Context(), c.key())
		}
		_, err := pipeline.Exec(t.Context())
		return err
	})
}

func (c *client) runRueidis(t *testing.T, addresses []string) {
	o := rueidis.ClientOption{InitAddress: slices.Clone(addresses)}
	switch c.route {
	case viaSentinel:
		o.Sentinel.MasterSet = "mymaster"
	case viaCluster:
		o.ClusterOption.ShardsRefreshInterval = time.Second
	}
	db, err := rueidis.NewClient(o)
	if err != nil {
		t.Errorf("%s cannot connect: %v", c.key(), err)
		return
	}
	defer db.Close()
	c.writeNumbers(t, func(n int) (err error) {
		commands := rueidis.Commands{db.B().Rpush().Key(c.key()).Element(strconv.Itoa(n)).Build()}
		for range n % 2 * 9 {
			commands = append(commands, db.B().Llen().Key(c.key()).Build())
		}
		for _, reply := range db.DoMulti(t.Context(), commands...) {
			err = cmp.Or(err, reply.Error())
		}
		return err
	})
}

func (c *client) writeNumbers(t *testing.T, push func(n int) error) {
	for n := 0; ; n++ {
		if err := push(n); err != nil {
			c.record(err.Error())
		} else {
			c.record("ok")
		}
		select {
		case <-time.After(writeInterval):
		case <-t.Context().Done():
			return
		}
	}
}

// outcome is what a client has noticed in a period.
type outcome struct {
	writes, errors, doubled, lost int
	longestPause                  time.Duration // without an acknowledged write
	firstError                    string
}

// outcomeOf compares the writes of a period with the list that the server has afterwards.
func outcomeOf(history []write, from, to time.Time, stored []string) (o outcome) {
	copies := map[string]int{}
	for _, number := range stored {
		copies[number]++
	}
	lastOK := from
	for n, w := range history {
		if w.endedAt.Before(from) || w.endedAt.After(to) {
			continue
		}
		o.writes++
		count := copies[strconv.Itoa(n)]
		o.doubled += max(0, count-1)
		if w.result != "ok" {
			if o.errors++; o.errors == 1 {
				o.firstError = w.result
			}
			continue
		}
		if count == 0 {
			o.lost++
		}
		o.longestPause, lastOK = max(o.longestPause, w.endedAt.Sub(lastOK)), w.endedAt
	}
	o.longestPause = max(o.longestPause, to.Sub(lastOK))
	return o
}

func TestOutcome(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	history := []write{{at(0), "early"}, {at(2), "ok"}, {at(3), "closed"}, {at(6), "ok"}, {at(7), "ok"}, {at(9), "ok"}}
	want := outcome{writes: 4, errors: 1, doubled: 1, lost: 1, longestPause: 4 * time.Second, firstError: "closed"}
	if got := outcomeOf(history, at(1), at(8), []string{"1", "1", "2", "4"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
