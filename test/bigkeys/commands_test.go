package bigkeys

import (
	"bytes"
	_ "embed"
	"flag"
	"fmt"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var (
	commands = flag.String("commands", "", "a regular expression for the lines of commands.txt to run, such as COPY, @reads or @tour")
	nodes    = flag.Int("nodes", 1, "members of the group; with several, a follower has a neighbour too")
	compare  = flag.Bool("redis", true, "run the commands in redis-server too, if it is installed")
	bars     = flag.String("bars", "p99,worst", "the bars that fail the test, of p99, worst, time and memory; the others are only shown")
	tries    = flag.Int("tries", 1, "how often a command may run to meet the bars")
	worstMax = flag.Duration("worst", 50*time.Millisecond, "the longest wait of a neighbour")
)

//go:embed commands.txt
var commandsText string

const (
	// A command may take twice the time of redis-server and twice the memory of its result. Less
	// than this is within the noise.
	timeNoise   = 10 * time.Millisecond
	memoryNoise = 16 << 20

	aftermath = 100 * time.Millisecond // how long neighbours continue after the reply
	rssEvery  = 5 * time.Millisecond
)

// TestCommands prints a row for each chosen line of commands.txt.
func TestCommands(t *testing.T) {
	needsMachine(t)
	lines := chosenLines(t)
	ours, redis := newGroup(t), newRedis(t)
	const row = "%-46.46s %13s %13s | %6s %6s %6s | %6s %6s  %s\n"
	fmt.Printf(row, fmt.Sprint(*elements, " elements; ms and MB"), "neighbour", "on follower", "", "redis", "redis", "more", "", "")
	fmt.Printf(row, "", "p99  worst", "p99  worst", "time", "time", "worst", "memory", "result", "missed")
	for _, line := range lines {
		command, labels, _ := strings.Cut(line, " @")
		var o, theirs outcome
		if redis != nil && !strings.Contains(labels, "own") {
			theirs = redis.run(command)
		}
		var missed []string
		fails := true
		for try := 0; fails && try < *tries; try++ {
			o = ours.run(command)
			missed, fails = o.check(theirs)
		}
		fmt.Printf(row, command, o.waits[0], o.waits[1], ms(o.took), ms(theirs.took), ms(theirs.waits[0].worst),
			fmt.Sprint(o.memory>>20), fmt.Sprint((o.reply+o.stored)>>20), strings.Join(missed, " "))
		if fails {
			t.Fail()
		}
	}
}

// chosenLines returns the lines to run, with their labels. The first is PING, which shows the waits
// without a large command.
func chosenLines(t *testing.T) []string {
	chosen, err := regexp.Compile(*commands)
	must(t, err)
	lines, heading := []string{"PING"}, ""
	for line := range strings.SplitSeq(commandsText, "\n") {
		switch {
		case line == "" || line[0] == '#':
		case line[0] == '[':
			heading = " @" + strings.Trim(line, "[]")
		case chosen.MatchString(line + heading):
			lines = append(lines, line)
		}
	}
	if len(lines) == 1 {
		t.Fatalf("no line of commands.txt matches %q", *commands)
	}
	return lines
}

func (w waits) String() string { return fmt.Sprintf("%6s %6s", ms(w.p99), ms(w.worst)) }

func ms(d time.Duration) string {
	switch {
	case d == 0:
		return "-"
	case d < 10*time.Millisecond:
		return fmt.Sprintf("%.1f", d.Seconds()*1000)
	}
	return fmt.Sprint(d.Milliseconds())
}

// subject is a server with its neighbours.
type subject struct {
	*host
	neighbours []*neighbour
	filled     map[string]bool // fixtures
}

func newSubject(h *host) *subject {
	return &subject{h, []*neighbour{newNeighbour(h.t, h.srv.Addr)}, map[string]bool{}}
}

func newGroup(t *testing.T) *subject {
	s := newSubject(newHost(t))
	for i := 1; i < *nodes; i++ {
		follower := newHost(t, "--join", s.srv.Addr)
		must(t, process.Until(startMax, func() error {
			_, err := follower.c.Do("SET", "small", "1")
			return err
		}))
		if i == 1 {
			s.neighbours = append(s.neighbours, newNeighbour(t, follower.srv.Addr))
		}
	}
	return s
}

// newRedis returns nil if there is nothing to compare with.
func newRedis(t *testing.T) *subject {
	if !*compare {
		return nil
	}
	need.Program(t, "redis-server")
	return newSubject(serve(t, "redis", "--auto-aof-rewrite-percentage", "0"))
}

// outcome is the measurement of one line on one server.
type outcome struct {
	waits  [2]waits // on the same node, and on a follower
	took   time.Duration
	memory int64  // peak growth of the process
	reply  int64  // bytes
	stored int64  // bytes of the key "out"
	begins string // the beginning of the replies
}

// check returns the targets that were missed, and whether that fails the test. redis is zero if
// redis-server was not measured.
func (o outcome) check(redis outcome) (missed []string, fails bool) {
	for line := range strings.Lines(o.begins) {
		if line[0] == '$' { // any bytes may follow
			break
		}
		if line[0] == '-' {
			return []string{strings.TrimSpace(line)}, true
		}
	}
	first, _, _ := strings.Cut(o.begins, "\r")
	if want, _, _ := strings.Cut(redis.begins, "\r"); want != "" && want[0] != '$' && first != want { // dumps differ in length
		return []string{fmt.Sprintf("the reply begins with %s, want %s", first, want)}, true
	}
	if n := o.waits[0].refused + o.waits[1].refused; n > 0 {
		return []string{fmt.Sprintf("neighbours got %d errors", n)}, true
	}
	bar := func(name string, above bool) {
		if above {
			missed, fails = append(missed, name), fails || strings.Contains(*bars, name)
		}
	}
	bar("p99", max(o.waits[0].p99, o.waits[1].p99) > *limit)
	bar("worst", max(o.waits[0].worst, o.waits[1].worst) > *worstMax)
	bar("time", redis.took > 0 && o.took > max(2*redis.took, timeNoise))
	bar("memory", o.memory > max(2*(o.reply+o.stored), memoryNoise))
	return missed, fails
}

func (s *subject) run(line string) (o outcome) {
	requests := s.prepare(line)
	s.do("MEMORY", "PURGE") // otherwise the command would use memory that earlier ones have left
	growth := s.watchMemory()
	for _, n := range s.neighbours {
		n.toggle()
	}
	s.exchange(requests, &o)
	time.Sleep(aftermath)
	for i, n := range s.neighbours {
		o.waits[i] = n.toggle()
	}
	o.memory, o.stored = growth(), s.do("MEMORY", "USAGE", "out").Int
	return o
}

// exchange sends requests and takes their replies. It finds their end by an ECHO, since to parse
// them takes longer than to make them.
func (s *subject) exchange(requests []byte, o *outcome) {
	const mark, shown = "the end of the replies", 200
	c, err := net.Dial("tcp", s.srv.Addr)
	must(s.t, err)
	defer c.Close()
	requests = wire.AppendCommand(requests, "ECHO", mark)
	buf, began := make([]byte, 256<<10), time.Now()
	must(s.t, c.SetDeadline(began.Add(replyMax)))
	_, err = c.Write(requests)
	must(s.t, err)
	for retained := 0; !bytes.HasSuffix(buf[:retained], []byte(mark+"\r\n")); {
		n, err := c.Read(buf[retained:])
		if err != nil {
			s.t.Fatalf("%v behind %q\n%s", err, o.begins, s.srv.Tail())
		}
		o.begins += string(buf[retained:][:min(n, shown-len(o.begins))])
		o.reply += int64(n)
		retained = copy(buf, buf[max(0, retained+n-shown):retained+n])
	}
	o.took = time.Since(began)
}

// watchMemory samples the server's resident memory until growth is called.
func (s *subject) watchMemory() (growth func() int64) {
	before, err := s.srv.RSS()
	must(s.t, err)
	result := make(chan int64)
	go func() {
		for peak, tick := before, time.Tick(rssEvery); ; {
			select {
			case <-tick:
				now, _ := s.srv.RSS() // exchange reports a server that has ended
				peak = max(peak, now)
			case result <- peak - before:
				return
			case <-s.t.Context().Done():
				return
			}
		}
	}()
	return func() int64 { return <-result }
}
