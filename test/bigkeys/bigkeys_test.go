package bigkeys

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var (
	measure  = flag.Bool("measure", false, "measure latencies, which wants the machine for itself")
	program  = flag.String("server", "redoubt", "the command line of another build, with {port} and {dir}")
	elements = flag.Int("elements", 30_000, "of each big key")
	limit    = flag.Duration("limit", 5*time.Millisecond, "what the 99th percentile of a neighbour's commands may take")
)

const (
	quiet     = "quiet"
	startMax  = 2 * time.Minute
	replyMax  = 5 * time.Minute
	quietTime = 2 * time.Second
	perFill   = 100 // elements added by one command
	pipeline  = 16  // commands in a pipeline
	emptyMax  = 30 * time.Minute

	cleanLooks = 10 // how many times in a row there must be almost no garbage
)

// kinds are the fixtures that fill builds.
var kinds = []string{"list", "set", "hash", "zset"}

// needsMachine skips a latency test unless it was requested. If it ran concurrently with other
// tests, it would measure their load.
func needsMachine(t *testing.T) {
	t.Helper()
	if !*measure {
		t.Skip("measures latencies on a machine of its own: use -measure")
	}
}

// host is a server with the connections to it.
type host struct {
	t     *testing.T
	srv   *process.Server
	c     *wire.Conn
	quiet time.Duration // 99th percentile of the latencies without other work

	slowSteps []string // those in which measureDuring found a p99 above the limit
}

func newHost(t *testing.T, more ...string) *host {
	t.Helper()
	return serve(t, *program, more...)
}

func serve(t *testing.T, name string, more ...string) *host {
	t.Helper()
	srv := process.MustServe(t, name, more...)
	h := &host{t: t, srv: srv}
	h.c = h.dial()
	return h
}

func (h *host) dial() *wire.Conn {
	h.t.Helper()
	c := wire.MustDial(h.t, h.srv.Addr)
	c.Deadline(time.Now().Add(time.Hour))
	h.t.Cleanup(func() { c.Close() })
	return c
}

func (h *host) do(args ...string) wire.Reply {
	h.t.Helper()
	r, err := h.c.Do(args...)
	if err != nil {
		h.t.Fatalf("%v: %v\n%s", args, err, h.srv.Tail())
	}
	return r
}

// fill builds one big key of each type, with a prefix.
func (h *host) fill(prefix string) {
	for _, kind := range kinds {
		h.fillKey(prefix+kind, kind)
	}
}

// measureDuring measures the waits of a neighbour while work runs, and records for [checkSteps]
// whether they exceed the limit.
func (h *host) measureDuring(what string, work func()) {
	h.t.Helper()
	n := newNeighbour(h.t, h.srv.Addr)
	n.toggle()
	began := time.Now()
	work()
	w := n.toggle()
	h.t.Logf("%-28s %6s ms; p99 and worst wait: %s ms", what, ms(time.Since(began)), w)
	if w.refused > 0 {
		h.t.Errorf("%s: the neighbour got %d errors", what, w.refused)
	}
	p99 := w.p99
	switch {
	case what == quiet:
		h.quiet = max(h.quiet, p99)
	case p99 > max(*limit, 3*h.quiet):
		h.measureQuiet() // other programs may use the machine by now
	}
	if p99 > max(*limit, 3*h.quiet) {
		h.t.Logf("%s: the neighbour's p99 is %s; at most %s, or three times the quiet %s", what, p99, *limit, h.quiet)
		h.slowSteps = append(h.slowSteps, what)
	}
}

// latencies are in ascending order.
type latencies []time.Duration

func (l latencies) at(q float64) time.Duration {
	if len(l) == 0 {
		return 0
	}
	return l[min(int(q*float64(len(l))), len(l)-1)]
}

// repeatForMeasurement repeats the step until the other client was measured for long enough.
func repeatForMeasurement(step func()) func() {
	return func() {
		for end := time.Now().Add(quietTime); time.Now().Before(end); {
			step()
		}
	}
}

func (h *host) measureQuiet() {
	h.t.Helper()
	h.measureDuring(quiet, func() {
		tick := time.NewTimer(quietTime)
		<-tick.C
	})
}

// checkSteps runs steps, which call measureDuring, on a new server. A virtual machine can lose its
// CPUs for a while, so a step fails the test only if it is slow in every try.
func checkSteps(t *testing.T, steps func(*host)) {
	t.Helper()
	needsMachine(t)
	run := func() []string {
		h := newHost(t, "--history-max-age", "300ms", "--history-max-changes", "1000")
		defer h.srv.Kill()
		h.do("SET", "neighbour:0", "value")
		h.measureQuiet()
		steps(h)
		return h.slowSteps
	}
	slow := run()
	for try := 1; len(slow) > 0 && try < *tries; try++ {
		again := run()
		slow = slices.DeleteFunc(slow, func(step string) bool { return !slices.Contains(again, step) })
	}
	if len(slow) > 0 {
		t.Errorf("these steps delayed the neighbour in each of %d tries: %q", *tries, slow)
	}
}

// TestChangesOfBigKeys: deleting or moving a big key is quick, and its memory is freed in steps.
func TestChangesOfBigKeys(t *testing.T) { checkSteps(t, changeBigKeys) }

func changeBigKeys(h *host) {
	h.fill("a:")
	h.fill("b:")
	h.settle("compaction behind the fill")
	h.measureDuring("RENAME", repeatForMeasurement(func() {
		for _, k := range kinds {
			h.do("RENAME", "a:"+k, "x")
			h.do("RENAME", "x", "a:"+k)
		}
	}))
	h.measureDuring("MOVE", repeatForMeasurement(func() {
		for _, k := range kinds {
			h.do("MOVE", "a:"+k, "1")
			h.do("SELECT", "1")
			h.do("MOVE", "a:"+k, "0")
			h.do("SELECT", "0")
		}
	}))
	h.measureDuring("SWAPDB", repeatForMeasurement(func() { h.do("SWAPDB", "0", "1") }))
	if h.do("EXISTS", "a:list").Int == 0 {
		h.do("SWAPDB", "0", "1")
	}
	h.settle("compaction behind those")
	h.measureDuring("DEL, UNLINK", func() {
		h.do("DEL", "a:list", "a:hash")
		h.do("UNLINK", "a:set", "a:zset")
		h.waitCompacted()
	})
	h.measureDuring("PEXPIRE", func() {
		for _, k := range kinds {
			h.do("PEXPIRE", "b:"+k, "1")
		}
		h.waitCompacted()
	})
	h.fill("c:")
	h.settle("compaction behind the refill")
	h.measureDuring("FLUSHALL", func() {
		h.do("FLUSHALL")
		h.waitCompacted()
	})
}

func (h *host) settle(what string) {
	h.t.Helper()
	h.measureDuring(what, h.waitCompacted)
}

// waitCompacted returns when the current history has been compacted and freed.
func (h *host) waitCompacted() {
	h.t.Helper()
	c := h.dial()
	target, err := c.Do("REVISION")
	if err != nil {
		h.t.Error(err)
		return
	}
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	clean := 0
	for end := time.Now().Add(emptyMax); time.Now().Before(end); <-tick.C {
		info, err := c.Do("INFO", "everything")
		if err != nil {
			h.t.Error(err)
			return
		}
		if field(info.Text, "revision_compacted") <= target.Int || field(info.Text, "revision_garbage") >= int64(*elements)/10 {
			clean = 0
		} else if clean++; clean == cleanLooks {
			return
		}
	}
	h.t.Errorf("garbage is left after %s", emptyMax)
}

func field(info, name string) int64 {
	for line := range strings.Lines(info) {
		if n, ok := strings.CutPrefix(line, name+":"); ok {
			v, _ := strconv.ParseInt(strings.TrimSpace(n), 10, 64)
			return v
		}
	}
	return -1
}

// TestStartWithBigKeys measures startup with big keys, after a clean shutdown and after a kill.
func TestStartWithBigKeys(t *testing.T) {
	dir := t.TempDir()
	command, err := process.Resolve("redoubt", dir)
	if err != nil {
		t.Fatal(err)
	}
	port := process.MustPort(t)
	data := dir + "/data"
	if err := os.Mkdir(data, 0o755); err != nil {
		t.Fatal(err)
	}
	begin := func(what string) *host {
		began := time.Now()
		srv := process.MustStart(t, command, port, data)
		t.Logf("%-28s ready after %s", what, time.Since(began).Round(time.Millisecond))
		h := &host{t: t, srv: srv}
		h.c = h.dial()
		return h
	}
	h := begin("empty")
	h.fill("a:")
	check := func() {
		t.Helper()
		for key, ask := range map[string]string{"a:list": "LLEN", "a:set": "SCARD", "a:hash": "HLEN", "a:zset": "ZCARD"} {
			if got := h.do(ask, key); got.Int != int64(*elements) {
				t.Errorf("%s %s = %v, want %d", ask, key, got, *elements)
			}
		}
	}
	check()
	h.srv.Kill()
	h = begin(fmt.Sprintf("4 keys of %d, after kill -9", *elements))
	check()
	if err := h.srv.Stop(startMax); err != nil {
		t.Fatal(err)
	}
	h = begin("after a clean end")
	check()
}
