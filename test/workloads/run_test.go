package workloads

import (
	"flag"
	"fmt"
	"hash"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var (
	server = flag.String("server", "redoubt", "the command line of another build, with {port} and {dir}")
	all    = flag.Bool("all", false, "all workloads, which takes minutes, instead of the short form")
)

const (
	memory  = 1 << 30 // bytes that the node may take
	startIn = time.Minute
	replyIn = 5 * time.Minute
)

type command = []string

// workload is a request that an application may send.
type workload struct {
	name    string
	short   bool             // part of the short form
	data    func() []command // may be nil
	request func() []command // sent as one pipeline
}

func TestWorkloads(t *testing.T) {
	need.Program(t, "redis-server")
	line := process.MustResolve(t, *server)
	t.Setenv("GOMEMLIMIT", strconv.Itoa(memory))
	for _, w := range slices.Concat(jobQueues(), limiters(), caches(), analytics()) {
		if !w.short && !*all {
			continue
		}
		t.Run(w.name, func(t *testing.T) {
			want := run(t, w, "redis-server --port {port} --dir {dir} --save ''")
			got := run(t, w, line+" --ballast-size 0")
			if got.replies != want.replies || got.data != want.data {
				t.Errorf("replies %s and data %s, want %s and %s", got.replies, got.data, want.replies, want.data)
			}
			if got.peak > memory {
				t.Errorf("the node took %d MB", got.peak>>20)
			}
			t.Logf("%.2f s and %d MB; redis-server %.2f s and %d MB", got.took.Seconds(), got.peak>>20, want.took.Seconds(), want.peak>>20)
		})
	}
}

// outcome is what a workload comes to on one server.
type outcome struct {
	replies, data string // digests
	took          time.Duration
	peak          int64
}

// run starts a server for a workload. No reply may be an error.
func run(t *testing.T, w workload, line string) (o outcome) {
	s, err := process.Serve(line, t.TempDir(), startIn)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Kill()
	c := wire.MustDial(t, s.Addr)
	defer c.Close()
	if w.data != nil {
		exchange(t, c, w.data(), func(int, wire.Reply) {})
	}
	request, sum, last := w.request(), fnv.New64a(), wire.Reply{}
	began := time.Now()
	exchange(t, c, request, func(_ int, r wire.Reply) {
		last = r
		digest(sum, r)
	})
	o.took, o.peak = time.Since(began), s.PeakRSS()
	if len(last.Elems) > 0 {
		last = last.Elems[len(last.Elems)-1]
	}
	o.replies, o.data = fmt.Sprintf("%x (ending with %.60s)", sum.Sum64(), last), digestData(t, c)
	return o
}

// exchange sends a pipeline, and calls fn with each reply.
func exchange(t *testing.T, c *wire.Conn, commands []command, fn func(i int, r wire.Reply)) {
	t.Helper()
	c.Deadline(time.Now().Add(replyIn))
	sent := make(chan error, 1)
	go func() {
		for _, args := range commands {
			c.Append(args...)
		}
		sent <- c.Flush()
	}()
	for i := range commands {
		r, err := c.Read()
		if err == nil {
			err = firstError(r)
		}
		if err != nil {
			t.Fatalf("%.80s: %v", strings.Join(commands[i][:min(3, len(commands[i]))], " "), err)
		}
		fn(i, r)
	}
	if err := <-sent; err != nil {
		t.Fatal(err)
	}
}

func firstError(r wire.Reply) error {
	for _, e := range r.Elems {
		if err := firstError(e); err != nil {
			return err
		}
	}
	return r.Err()
}

func digest(sum hash.Hash, r wire.Reply) {
	sum.Write([]byte{r.Kind})
	sum.Write([]byte(r.Text))
	for _, e := range r.Elems {
		digest(sum, e)
	}
}

// digestData reads all keys of database 0, with their values and whether they expire. The order of
// keys, members and fields does not count.
func digestData(t *testing.T, c *wire.Conn) string {
	var types, reads []command
	exchange(t, c, []command{{"KEYS", "*"}}, func(_ int, r wire.Reply) {
		for _, key := range r.Elems {
			types = append(types, command{"TYPE", key.Text})
		}
	})
	exchange(t, c, types, func(i int, r wire.Reply) {
		key := types[i][1]
		reads = append(reads, command{"PTTL", key}, map[string]command{
			"string": {"GET", key}, "list": {"LRANGE", key, "0", "-1"}, "set": {"SMEMBERS", key}, "hash": {"HGETALL", key},
			"zset": {"ZRANGE", key, "0", "-1", "WITHSCORES"}, "stream": {"XRANGE", key, "-", "+"},
		}[r.Text])
	})
	var total uint64
	exchange(t, c, reads, func(i int, r wire.Reply) {
		add := func(parts ...wire.Reply) {
			sum := fnv.New64a()
			digest(sum, wire.Reply{Text: reads[i][1], Elems: parts})
			total += sum.Sum64()
		}
		switch name := reads[i][0]; {
		case name == "PTTL":
			add(wire.Reply{Text: strconv.FormatBool(r.Int > 0)})
		case name == "SMEMBERS":
			for _, member := range r.Elems {
				add(member)
			}
		case name == "HGETALL":
			for pair := range slices.Chunk(r.Elems, 2) {
				add(pair...)
			}
		case strings.HasPrefix(r.Text, "HYLL"): // the cached count may differ
			add(wire.Reply{Text: r.Text[16:]})
		default:
			add(r)
		}
	})
	return fmt.Sprintf("%x (%d keys)", total, len(types))
}

// each returns the commands that a pattern makes for 0 to n-1. A # stands for that number, and a ;
// separates commands.
func each(n int, pattern string) (list []command) {
	for i := range n {
		for line := range strings.SplitSeq(strings.ReplaceAll(pattern, "#", strconv.Itoa(i)), ";") {
			list = append(list, strings.Fields(line))
		}
	}
	return list
}

// one returns a single command, whose arguments after the head are those of each.
func one(head string, n int, pattern string) []command {
	return []command{slices.Concat(append([]command{strings.Fields(head)}, each(n, pattern)...)...)}
}

// batches is one, with a thousand repetitions in each command.
func batches(head string, n int, pattern string) (list []command) {
	for some := range slices.Chunk(each(n, pattern), 1000) {
		list = append(list, slices.Concat(append([]command{strings.Fields(head)}, some...)...))
	}
	return list
}

func multi(commands ...[]command) []command {
	return slices.Concat([]command{{"MULTI"}}, slices.Concat(commands...), []command{{"EXEC"}})
}

// eval returns the call of a script. args has the number of keys, the keys and the arguments.
func eval(script, args string) []command {
	return []command{append(command{"EVAL", script}, strings.Fields(args)...)}
}

func text(bytes int) string { return strings.Repeat("x", bytes) }
