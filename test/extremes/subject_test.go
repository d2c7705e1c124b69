package extremes

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/process"
	"github.com/redoubt-db/redoubt/test/wire"
)

// make extremes allows two seconds. The default is for a run beside all other tests, where shared caches make the same work take longer.
var within = flag.Duration("within", 5*time.Second, "time that the node may take for a request")

const (
	wide      = 100_000 // bytes of a long element
	lookEvery = 20 * time.Millisecond
	lastWord  = "the end of the request"
)

// subject is the node that gets random requests.
type subject struct {
	*process.Server
	t      *testing.T
	line   string // that starts it
	filled string // the directory of which each node gets a copy
	copied string
	table  []syntax

	since, tried int // its first round, and how many it has had
}

func newSubject(t *testing.T) *subject {
	if runtime.GOOS != "linux" {
		t.Skip("the node's processor time and memory are read from /proc")
	}
	n := start(t)
	n.fill()
	n.fillMore()
	docs, err := n.c.Do("COMMAND", "DOCS")
	if err := errors.Join(err, n.s.Stop(startIn)); err != nil {
		t.Fatal(err)
	}
	s := &subject{Server: n.s, t: t, line: n.line, filled: n.s.Dir, copied: filepath.Join(t.TempDir(), "copy"), table: commandsOf(docs)}
	t.Cleanup(func() { s.Kill() })
	return s
}

// fillMore adds the other types, many small keys, and keys with long elements.
func (n *node) fillMore() {
	const program = `
		for i = 1, 10000 do
			redis.call('xadd', 'stream', i, 'f', i)
			redis.call('sadd', 'small' .. i, 'm' .. i)
			redis.call('geoadd', 'geo', 13 + i / 1e4, 38, 'm' .. i)
		end
		for i = 1, 20 do
			local long = ARGV[1] .. i
			redis.call('rpush', 'widelist', long, '')
			redis.call('sadd', 'wideset', long)
			redis.call('zadd', 'widezset', 0, long)
			redis.call('hset', 'widehash', 'm' .. i, long, long, i)
			redis.call('xadd', 'widestream', i, 'f', long)
		end
		for i = 1, 1000 do redis.call('pfadd', 'sparse', i) redis.call('pfadd', 'dense', i, -i, i .. 'a') end
		for _, key in ipairs{'stream', 'widestream'} do
			redis.call('xgroup', 'create', key, 'g', 0)
			redis.call('xreadgroup', 'group', 'g', 'c', 'count', 9000, 'streams', key, '>')
		end
		return redis.call('mset', 'text', ARGV[1]:sub(1, 10000), ARGV[1], 1)`
	if said := n.do([]string{"EVAL", program, "0", strings.Repeat("x", wide)}); !strings.Contains(said, "OK") {
		n.t.Fatal(said)
	}
}

// renew replaces the node by one with the first keys. Their values are on disk only, until they are read.
func (s *subject) renew(round int) {
	s.Kill()
	if err := errors.Join(os.RemoveAll(s.copied), os.CopyFS(s.copied, os.DirFS(s.filled))); err != nil {
		s.t.Fatal(err)
	}
	started, err := process.Start(s.line, s.Port, s.copied, startIn, "--ballast-size", "0")
	if err != nil {
		s.t.Fatal(err)
	}
	s.Server, s.since, s.tried = started, round, 0
}

// spent reports whether the node has ended, or holds much of its memory. It has no maxmemory, so it may store more than it has room for.
func (s *subject) spent() bool {
	held, err := s.RSS()
	return err != nil || held > memory/4
}

// try sends a request, and then a write of another client. It returns the time until both were answered. On a busy machine only the
// node's processor time counts, since the rest is the fault of other programs.
func (s *subject) try(q request) (took time.Duration, err error) {
	s.tried++
	began, before, done, addr := time.Now(), s.busy(), make(chan error, 1), s.Addr
	most := *within * time.Duration(1+q.deaf/50) // many clients make many requests
	go func() { done <- q.send(addr) }()
	look := time.NewTicker(lookEvery)
	defer look.Stop()
	for answered := false; !answered; {
		select {
		case err = <-done:
			answered = true
		case <-look.C:
		case <-s.Done():
			return took, fmt.Errorf("the node ended:\n%s", s.Tail())
		}
		if peak := s.PeakRSS(); peak > memory {
			return took, fmt.Errorf("the node took %d MB", peak>>20)
		}
		if took = min(time.Since(began), s.busy()-before); took > 2*most {
			return took, fmt.Errorf("no answer after %s", took)
		}
	}
	if err == nil && took > most {
		err = fmt.Errorf("%w: %s", errSlow, took)
	}
	return took, err
}

// errSlow means that the answer came, but took up to twice the time that it may.
var errSlow = errors.New("too slow")

// tryAgain repeats a slow request up to n times, each on a new node that has got the requests before it.
func (s *subject) tryAgain(before []request, q request, n int) (took time.Duration, err error) {
	for err = errSlow; n > 0 && errors.Is(err, errSlow); n-- {
		s.renew(s.since)
		for _, earlier := range before {
			if _, err := s.try(earlier); err != nil && !errors.Is(err, errSlow) {
				return 0, fmt.Errorf("before its repetition, %s: %w", earlier.what, err)
			}
		}
		took, err = s.try(q)
	}
	return took, err
}

// busy returns the processor time that the node has taken, or 0 if it has ended.
func (s *subject) busy() (sum time.Duration) {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", s.Pid))
	if fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:])); len(fields) > 12 {
		for _, field := range fields[11:13] { // of the program and of the kernel, in hundredths of a second
			n, _ := strconv.Atoi(field)
			sum += time.Duration(n) * 10 * time.Millisecond
		}
	}
	return sum
}

func (q request) send(addr string) error {
	var out []byte
	for _, args := range q.commands {
		out = wire.AppendCommand(out, args...)
	}
	out = wire.AppendCommand(wire.AppendCommand(out, "RESET"), "ECHO", lastWord)
	for range max(q.deaf, 1) {
		c, err := net.DialTimeout("tcp", addr, replyIn)
		if err != nil {
			return err
		}
		defer c.Close()
		c.SetDeadline(time.Now().Add(replyIn))
		if q.deaf > 0 {
			c.Write(out) // the node may have closed the connection
			continue
		}
		go c.Write(out) // a server that is busy with the first replies reads no more
		if err := readToEnd(c); err != nil {
			return err
		}
	}
	return writeBeside(addr)
}

// readToEnd drops replies up to lastWord. A closed connection counts as a refusal.
func readToEnd(c net.Conn) error {
	buf := make([]byte, 256<<10)
	for kept := 0; ; {
		n, err := c.Read(buf[kept:])
		got := buf[:kept+n]
		switch {
		case bytes.Contains(got, []byte("-ERR internal")):
			return errors.New("the command panicked")
		case errors.Is(err, os.ErrDeadlineExceeded):
			return err
		case err != nil, bytes.Contains(got, []byte(lastWord)):
			return nil
		}
		kept = copy(buf, got[max(len(got)-len(lastWord), 0):])
	}
}

// writeBeside returns when a write is applied. The request before may have been answered with TIMEOUT, and still be at work.
func writeBeside(addr string) error {
	c, err := wire.Dial(addr, replyIn)
	if err != nil {
		return err
	}
	defer c.Close()
	c.Deadline(time.Now().Add(replyIn))
	for {
		if r, err := c.Do("SET", "neighbour", "1"); !strings.HasPrefix(r.Text, "TIMEOUT") {
			return err
		}
	}
}
