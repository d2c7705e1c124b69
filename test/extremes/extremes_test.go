package extremes

import (
	"flag"
	"fmt"
	"os"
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
	long    = flag.Bool("long", false, "also what takes minutes on a busy machine")
	program = flag.String("program", "", "absolute path of the program to test; by default it is built")
)

const (
	memory  = 1 << 30 // bytes that the node may take
	startIn = time.Minute
	replyIn = time.Minute
)

// node is a server with little memory and some large keys.
type node struct {
	t *testing.T
	s *process.Server
	c *wire.Conn

	line string // that started it
}

func start(t *testing.T, directives ...string) *node {
	t.Setenv("GOMEMLIMIT", strconv.Itoa(memory))
	line := process.Command(*program)
	if *program == "" {
		line = process.MustResolve(t, "redoubt")
	}
	s := process.MustServe(t, line, append(directives, "--ballast-size", "0")...)
	n := &node{t: t, s: s, line: line}
	n.dial()
	t.Cleanup(func() { n.c.Close() })
	return n
}

func (n *node) dial() {
	n.t.Helper()
	c, err := wire.Dial(n.s.Addr, startIn)
	if err != nil {
		n.t.Fatalf("the node does not answer any more: %v", err)
	}
	n.c = c
}

// do sends commands at once and reads all replies. A closed connection counts as an answer, since a
// hard limit closes it.
func (n *node) do(commands ...[]string) (last string) {
	n.c.Deadline(time.Now().Add(replyIn))
	sent := make(chan struct{})
	defer func() { <-sent }() // the next call uses the same buffer
	go func(c *wire.Conn) {   // a server that is busy with the first replies reads no more
		defer close(sent)
		for _, args := range commands {
			c.Append(args...)
		}
		c.Flush()
	}(n.c)
	for range commands {
		r, err := n.c.Read()
		if err != nil && r.Err() == nil {
			n.c.Close()
			n.dial()
			return err.Error()
		}
		last = brief(r)
	}
	return last
}

// brief returns the beginning of a reply.
func brief(r wire.Reply) string {
	if len(r.Elems) > 0 {
		return fmt.Sprintf("%d values: %s ... %s", len(r.Elems), brief(r.Elems[0]), brief(r.Elems[len(r.Elems)-1]))
	}
	r.Text = r.Text[:min(len(r.Text), 60)]
	return r.String()
}

// checkAlive checks that the node answers, and how much memory it has taken.
func (n *node) checkAlive(what string) {
	n.t.Helper()
	n.c.Deadline(time.Now().Add(replyIn))
	if _, err := n.c.Do("PING"); err != nil {
		n.c.Close()
		n.dial()
		if r, err := n.c.Do("PING"); err != nil {
			n.t.Fatalf("behind %.300s: %v, %v", what, r, err)
		}
	}
	if peak := n.peak(); peak > memory {
		n.t.Fatalf("%.300s took the node to %d MB", what, peak>>20)
	}
}

// peak returns the largest resident memory so far in bytes, or 0 if the system does not report it.
func (n *node) peak() int64 {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.s.Pid))
	if err != nil {
		return 0
	}
	_, line, _ := strings.Cut(string(b), "VmHWM:")
	kb, err := strconv.ParseInt(strings.Fields(line)[0], 10, 64)
	if err != nil {
		n.t.Fatal(err)
	}
	return kb << 10
}

// fill makes large keys with short commands.
func (n *node) fill() {
	const elements, at = 50_000, 1000
	for from := 0; from < elements; from += at {
		args := map[string][]string{"SADD": {"set"}, "RPUSH": {"list"}, "ZADD": {"zset"}, "HSET": {"hash"}}
		for i := range at {
			name := strconv.Itoa(from + i)
			args["SADD"], args["RPUSH"] = append(args["SADD"], "m"+name), append(args["RPUSH"], name)
			args["ZADD"], args["HSET"] = append(args["ZADD"], name, "m"+name), append(args["HSET"], "m"+name, name)
		}
		for name, list := range args {
			n.do(append([]string{name}, list...))
		}
	}
	n.do([]string{"SET", "string", strings.Repeat("x", 4<<20)}, []string{"SETBIT", "bitmap", "4294967295", "1"}, []string{
		"GEOADD", "geo", "13", "38", "a", "14", "38", "b",
	})
}

func times(n int, words ...string) (list []string) {
	for range n {
		list = append(list, words...)
	}
	return list
}

func multi(n int, line func(i int) string) [][]string {
	list := [][]string{{"MULTI"}}
	for i := range n {
		list = append(list, strings.Fields(line(i)))
	}
	return append(list, []string{"EXEC"})
}

// TestFarBit: a bitmap with one far bit takes little memory, also when it is read from disk.
func TestFarBit(t *testing.T) {
	n := start(t)
	n.do([]string{"SETBIT", "b", "4294967295", "1"})
	err := n.s.Stop(startIn)
	if err == nil {
		n.s, err = process.Start(n.line, n.s.Port, n.s.Dir, startIn, "--ballast-size", "0")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.s.Kill)
	n.c.Close()
	n.dial()
	for _, c := range [][2]string{
		{"GETBIT b 4294967295", "(integer) 1"}, {"GETRANGE b -1 -1", `x01`}, {"SETBIT b 7 1", "(integer) 0"}, {"BITCOUNT b", "(integer) 2"},
		{"AT 1 GETBIT b 7", "(integer) 0"}, {"HISTORY b", "reply is larger"}, {"GETDEL b", "request-steps-max"},
	} {
		if got := n.do(strings.Fields(c[0])); !strings.Contains(got, c[1]) || n.peak() > memory/8 {
			t.Errorf("%s = %s with %d MB, want %s", c[0], got, n.peak()>>20, c[1])
		}
	}
}

// TestScriptReadsBitmapOnce: a script that uses a cold bitmap repeatedly reads it once, even after
// another value.
func TestScriptReadsBitmapOnce(t *testing.T) {
	s := newSubject(t)
	s.renew(0)
	loop := []string{"EVAL", "redis.call('getrange','string',0,0) for i=1,100000 do redis.call('getbit','bitmap',i) end", "0"}
	if _, err := s.try(request{commands: [][]string{loop}}); err != nil {
		t.Error(err)
	}
}

// TestManyNamesOfChanges: a read of the change feed under many names is answered or refused, and
// does not read the feed once for each name.
func TestManyNamesOfChanges(t *testing.T) {
	n := start(t)
	n.fill()
	for names, want := range map[int]string{100: "nil", 20_000: "request-steps-max"} {
		began, args := time.Now(), slices.Concat([]string{"XREAD", "STREAMS"}, times(names, fmt.Sprint("__changes+keys__:none", names)),
			times(names, "0"))
		if got := n.do(args); !strings.Contains(got, want) || time.Since(began) > need.Latency(replyIn/4) {
			t.Errorf("%d names: %s after %s, want %s", names, got, time.Since(began), want)
		}
	}
}

// TestLongReplyRollsBackTransaction: the reads of a short transaction return more than a reply may
// take.
func TestLongReplyRollsBackTransaction(t *testing.T) {
	n := start(t)
	for i := range 20 {
		n.do([]string{"HSET", "hash", strings.Repeat("x", wide) + strconv.Itoa(i), "v"})
	}
	for _, read := range []string{"HKEYS hash", "HRANDFIELD hash 20"} {
		said := n.do(multi(200, func(i int) string {
			if i == 0 {
				return "SET written 1"
			}
			return read
		})...)
		if left := n.do([]string{"EXISTS", "written"}); !strings.Contains(said, "EXECABORT") || !strings.HasSuffix(left, "0") {
			t.Errorf("%s: EXEC = %.100s, and EXISTS = %s", read, said, left)
		}
	}
}

// TestLongBitOpIsAborted: each source is quick, and all together take minutes.
func TestLongBitOpIsAborted(t *testing.T) {
	n := start(t)
	n.do([]string{"SETBIT", "bitmap", "4294967295", "1"}, []string{"CONFIG", "SET", "request-time-max", "1000"})
	if said := n.do(append([]string{"BITOP", "XOR", "d"}, times(1000, "bitmap")...)); !strings.Contains(said, "took more than") {
		t.Errorf("BITOP = %s", said)
	}
}

// TestLargeResults: commands and MULTI blocks whose result or reply is far larger than the request
// are answered or refused.
func TestLargeResults(t *testing.T) {
	n := start(t)
	n.fill()
	list := [][][]string{
		{{"SETBIT", "b", "4294967295", "1"}},
		{{"SETRANGE", "b", "536870911", "x"}},
		{{"BITFIELD", "c", "SET", "u8", "4294967280", "1"}},
		{{"BITOP", "NOT", "d", "bitmap"}},
		{append([]string{"BITOP", "ONE", "d"}, times(20, "string")...)},
		{{"GET", "bitmap"}},
		{append([]string{"MGET"}, times(10_000, "string")...)},
		{{"COPY", "bitmap", "d"}},
		{append(strings.Fields("SORT list BY nosort"), append(times(10_000, "GET", "string"), "STORE", "d")...)},
		{slices.Concat(strings.Fields("SORT zset BY nosort"), times(1000, "GET", "none"), []string{"STORE", "d"})},
		{append(strings.Fields("SORT_RO list BY nosort"), times(10_000, "GET", "#")...)},
		{append([]string{"ZUNIONSTORE", "d", "10000"}, times(10_000, "zset")...)},
		{append([]string{"ZUNION", "10000"}, times(10_000, "zset")...)},
		{{"APPEND", "bitmap", strings.Repeat("x", 1<<20)}},
		multi(1000, func(i int) string { return fmt.Sprint("COPY set d", i) }),
		multi(1000, func(i int) string { return fmt.Sprint("SETBIT b", i, " 4294967295 1") }),
	}
	if *long {
		list = append(list,
			multi(1000, func(int) string { return "GET string" }),
			multi(3000, func(int) string { return "LRANGE list 0 -1" }),
			multi(100, func(int) string { return "APPEND grows " + strings.Repeat("x", 500<<10) }))
	} else {
		n.do([]string{"CONFIG", "SET", "request-time-max", "3000"})
	}
	for _, commands := range list {
		what := strings.Join(commands[len(commands)/2], " ")
		begun := time.Now()
		said := n.do(commands...)
		n.checkAlive(what)
		t.Logf("%6s %4d MB  %.60s: %.100q", time.Since(begun).Round(time.Millisecond), n.peak()>>20, what, said)
	}
}
