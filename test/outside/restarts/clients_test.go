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

	"github.com/redoubt-db/redoubt/test/lib/need"
)

// The routes by which a client finds a server.
const (
	viaHAProxy  = "haproxy"
	viaNginx    = "nginx"
	viaService  = "service" // address translation, as in Kubernetes
	viaSentinel = "sentinel"
	viaCluster  = "cluster"
	viaLocal    = "local" // a local member
	viaShard    = "shard" // a node of another shard, which forwards
)

var (
	balancedRoutes = []string{viaHAProxy, viaNginx, viaService}
	allRoutes      = append([]string{viaSentinel, viaCluster}, balancedRoutes...)
)

// The roles of a client.
const (
	writer     = "writer"
	subscriber = "subscriber"
	worker     = "worker"
)

type library struct {
	name    string
	command []string // nil for the Go libraries, which run in this process
	connect func(c *client, addresses []string) (goClient, error)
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
	python := []string{cmp.Or(*python, need.Python(t, "redis")), script + ".py"}
	return append(goLibraries(),
		library{name: "ioredis", command: []string{"node", script + ".js", "ioredis"}, resendsVia: allRoutes},
		library{name: "node-redis", command: []string{"node", script + ".js", "node-redis"}, resendsVia: []string{viaSentinel}},
		// With Sentinel, redis-py 7.1 retries only at the former master.
		library{name: "redis-py", command: python, resendsVia: append([]string{viaCluster}, balancedRoutes...)},
		library{name: "redis-rb", command: []string{ruby, script + ".rb"}, resendsVia: append([]string{viaSentinel}, balancedRoutes...)},
		library{name: "phpredis", command: []string{php, script + ".php"}})
}

// client is a library that plays one role by one route until the end of the test.
type client struct {
	library
	role, route string

	mu     sync.Mutex
	writes []write // of a writer, by the number that was written
}

type write struct {
	endedAt time.Time
	result  string // "ok", or the error
}

func (c *client) key() string { return c.name + "/" + c.route + "/" + c.role }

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
		done.Go(func() { c.runInProcess(t, addresses) })
		return
	}
	args := []string{c.role, c.route, c.key(), strconv.FormatInt(writeInterval.Milliseconds(), 10)}
	cmd := exec.CommandContext(t.Context(), c.command[0], slices.Concat(c.command[1:], args, addresses)...)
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

// isServed reports whether the client has had only successes for half a second, after since.
func (c *client) isServed(since time.Time) bool {
	history := c.history()
	for _, w := range slices.Backward(history) {
		if w.result != "ok" || w.endedAt.Before(since) {
			break
		}
		if history[len(history)-1].endedAt.Sub(w.endedAt) >= 500*time.Millisecond {
			return true
		}
	}
	return false
}

// outcome is what a client has noticed in a period.
type outcome struct {
	writes, errors, doubled, lost int
	longestPause                  time.Duration // without an acknowledged write, a message or a job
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
