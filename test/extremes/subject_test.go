package extremes

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var (
	within = flag.Duration("within", 5*time.Second, "time for which the node may leave a read unanswered")
	// With the default of 28 seconds, a campaign would send few requests.
	requestTime = flag.String("request-time", "1s", "request-time-max of most nodes")
)

// In a long run, about one node in defaultTimeEvery has the default request-time-max.
const defaultTimeEvery = 40

const (
	wide      = 100_000 // bytes of a long element
	lookEvery = 20 * time.Millisecond
	endMarker = "the end of the request"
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
	refused      int // requests of all nodes that have exceeded a limit
}

func newSubject(t *testing.T) *subject {
	if runtime.GOOS != "linux" {
		t.Skip("the node's processor time and memory are read from /proc")
	}
	n := start(t)
	n.fill()
	n.fillMore()
	n.fillIndexes()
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
			redis.call('vadd', 'vectors', 'values', 2, i, 100, 'm' .. i, 'setattr', '{"n":' .. i .. '}')
		end
		for i = 1, 20 do
			local long = ARGV[1] .. i
			redis.call('rpush', 'widelist', long, '')
			redis.call('sadd', 'wideset', long)
			redis.call('zadd', 'widezset', 0, long)
			redis.call('hset', 'widehash', 'm' .. i, long, long, i)
			redis.call('xadd', 'widestream', i, 'f', long)
			redis.call('vadd', 'widevectors', 'fp32', ('abcd'):rep(65536), 'm' .. i, 'setattr', '{"s":"' .. long .. '"}')
		end
		for i = 1, 1000 do redis.call('pfadd', 'sparse', i) redis.call('pfadd', 'dense', i, -i, i .. 'a') end
		for _, key in ipairs{'stream', 'widestream'} do
			redis.call('xgroup', 'create', key, 'g', 0)
			redis.call('xreadgroup', 'group', 'g', 'c', 'count', 9000, 'streams', key, '>')
		end
		redis.call('json.set', 'json', '$', '{"s":"' .. ARGV[1] .. '","a":[' .. ('1,'):rep(100000) .. '1]}')
		redis.call('json.set', 'deepjson', '$', ('['):rep(127) .. '"' .. ARGV[1] .. '"' .. (']'):rep(127))
		redis.call('bf.reserve', 'bloom', 0.01, 10000000)
		return redis.call('mset', 'text', ARGV[1]:sub(1, 10000), ARGV[1], 1)`
	if said := n.do([]string{"EVAL", program, "0", strings.Repeat("x", wide)}); !strings.Contains(said, "OK") {
		n.t.Fatal(said)
	}
}

// renew replaces the node by one with the first keys. Their values are on disk only, until they are
// read.
func (s *subject) renew(round int) {
	s.Kill()
	if err := errors.Join(os.RemoveAll(s.copied), os.CopyFS(s.copied, os.DirFS(s.filled))); err != nil {
		s.t.Fatal(err)
	}
	limit := *requestTime
	if *long && round/roundsPerNode%defaultTimeEvery == defaultTimeEvery/8 {
		limit = "0"
	}
	started, err := process.Start(s.line, s.Port, s.copied, startIn, "--ballast-size", "0", "--request-time-max", limit)
	if err != nil {
		s.t.Fatal(err)
	}
	s.Server, s.since, s.tried = started, round, 0
}

// exhausted reports whether the node has exited, or uses much of its memory. It has no maxmemory,
// so it may store more than fits.
func (s *subject) exhausted() bool {
	rss, err := s.RSS()
	return err != nil || rss > memory/4
}

// try sends a request, and then a write of another client. Meanwhile a third client reads. try
// returns the longest wait of that reader. On a busy machine only the node's CPU time counts for
// it, since the rest is the fault of other programs.
func (s *subject) try(q request) (wait time.Duration, err error) {
	s.tried++
	done, addr := make(chan error, 1), s.Addr
	reads, stopReading := readConcurrently(addr)
	defer stopReading()
	go func() {
		for _, args := range q.setup {
			if reply, err := ask(addr, args); err != nil && reply.Err() == nil { // it may be refused
				done <- err
				return
			}
		}
		busyAtStart := s.cpuTime()
		refused, err := q.send(addr)
		if refused != "" {
			s.refused++
		}
		done <- errors.Join(err, s.checkTimeLimit(refused, busyAtStart), s.checkRetained(addr))
	}()
	limit := *within * time.Duration(1+q.nonReadingClients/50) // many clients make many requests
	lastRead, busyThen := time.Now(), s.cpuTime()
	look := time.NewTicker(lookEvery)
	defer look.Stop()
	for answered := false; !answered; {
		wait = max(wait, min(time.Since(lastRead), s.cpuTime()-busyThen))
		select {
		case err = <-done:
			answered = true
		case <-reads:
			lastRead, busyThen = time.Now(), s.cpuTime()
		case <-look.C:
		case <-s.Done():
			return wait, fmt.Errorf("the node ended:\n%s", s.Tail())
		}
		if peak := s.PeakRSS(); peak > memory {
			return wait, fmt.Errorf("the node took %d MB", peak>>20)
		}
		if wait > 2*limit {
			return wait, fmt.Errorf("no read was answered for %s", wait)
		}
	}
	if err == nil && wait > limit {
		err = fmt.Errorf("%w: a read waited for %s", errSlow, wait)
	}
	return wait, err
}

// checkTimeLimit returns an error if a request was stopped by request-time-max, but far too late.
func (s *subject) checkTimeLimit(refusal string, busyAtStart time.Duration) error {
	var millis time.Duration
	if _, text, ok := strings.Cut(refusal, "the request took more than "); ok {
		fmt.Sscan(text, &millis)
	}
	// The collector and the indexes may keep a second core busy.
	if took := s.cpuTime() - busyAtStart; millis > 0 && took > 2*(millis*time.Millisecond+2**within) {
		return fmt.Errorf("it ran for %s with a limit of %s", took, millis*time.Millisecond)
	}
	return nil
}

// retainedMax is how much a node may keep in addition to its data: 128 MB of cursors, and some
// caches and buffers.
const retainedMax = memory / 4

// checkRetained returns an error if much memory stays in use that is neither garbage nor data.
func (s *subject) checkRetained(addr string) error {
	if rss, _ := s.RSS(); rss <= retainedMax {
		return nil
	}
	var retained int64
	for range 3 { // the background may be busy with an index, or with a closed connection
		info, err := memoryInfo(addr, []string{"MEMORY", "PURGE"})
		retained = min(info["used_memory_go_heap"], info["used_memory_rss"]) - info["data_size"] + info["data_size_cold"]
		if err != nil || retained <= retainedMax {
			return err
		}
	}
	return fmt.Errorf("%d MB stay in use afterwards", retained>>20)
}

// memoryInfo sends some commands, and then returns the numbers of INFO memory.
func memoryInfo(addr string, before ...[]string) (map[string]int64, error) {
	info, err := ask(addr, append(before, []string{"INFO", "memory"})...)
	numbers := map[string]int64{}
	for line := range strings.FieldsSeq(info.Text) {
		name, value, _ := strings.Cut(line, ":")
		numbers[name], _ = strconv.ParseInt(value, 10, 64)
	}
	return numbers, err
}

// readConcurrently reads a key again and again, and reports each answer. It connects again if a
// request has closed its connection.
func readConcurrently(addr string) (answers <-chan struct{}, stop func()) {
	ctx, stop := context.WithCancel(context.Background())
	answered := make(chan struct{})
	go func() {
		var c *wire.Conn
		for tick := time.Tick(lookEvery); ctx.Err() == nil; <-tick {
			if c == nil {
				if c, _ = wire.Dial(addr, replyIn); c == nil {
					continue
				}
				opened := c
				context.AfterFunc(ctx, func() { opened.Close() })
			}
			if _, err := c.Do("EXISTS", "neighbour"); err != nil {
				c = nil
				continue
			}
			select {
			case answered <- struct{}{}:
			case <-ctx.Done():
			}
		}
	}()
	return answered, stop
}

// errSlow means that a read was answered, but took up to twice the time that it may.
var errSlow = errors.New("too slow")

// tryAgain repeats a slow request up to n times, each on a new node that has got the requests
// before it.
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

// cpuTime returns the CPU time that the node has used, or 0 if it has exited.
func (s *subject) cpuTime() (sum time.Duration) {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", s.Pid))
	if fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:])); len(fields) > 12 {
		for _, field := range fields[11:13] { // user and system time, in hundredths of a second
			n, _ := strconv.Atoi(field)
			sum += time.Duration(n) * 10 * time.Millisecond
		}
	}
	return sum
}

// send returns the error reply if the request has exceeded a limit. Then it must have changed
// nothing.
func (q request) send(addr string) (refused string, err error) {
	var out []byte
	for _, args := range q.commands {
		out = wire.AppendCommand(out, args...)
	}
	out = wire.AppendCommand(wire.AppendCommand(out, "RESET"), "ECHO", endMarker)
	before, err := ask(addr, []string{"REVISION"})
	if err != nil {
		return "", err
	}
	limits := []string{"request-steps-max", "request-time-max", "script-steps-max", "script-memory-max", "max-result-size", "EXECABORT",
		"needs more memory"}
	if len(q.commands) > 1 { // a single write stays though its reply is too long
		limits = append(limits, "the reply is larger")
	}
	for range max(q.nonReadingClients, 1) {
		c, err := net.DialTimeout("tcp", addr, replyIn)
		if err != nil {
			return "", err
		}
		defer c.Close()
		c.SetDeadline(time.Now().Add(requestIn))
		if q.nonReadingClients > 0 {
			c.Write(out) // the node may have closed the connection
			continue
		}
		go c.Write(out) // a server that is busy with the first replies reads no more
		if refused, err = readToEnd(c, limits); err != nil {
			return "", err
		}
	}
	if refused != "" {
		err = changedNothing(addr, before.Int)
	}
	return refused, errors.Join(err, writeConcurrently(addr))
}

// requestIn is how long a request may take on a busy machine, with the time for its reply.
const requestIn = 3 * time.Minute

// errorMax is more than the length of an error that names a limit.
const errorMax = 300

// readToEnd drops replies up to endMarker, and returns the first error among them that names one of
// the limits. A closed connection counts as an answer.
func readToEnd(c net.Conn, limits []string) (refused string, _ error) {
	buf := make([]byte, 256<<10)
	for carried := 0; ; {
		n, err := c.Read(buf[carried:])
		got := buf[:carried+n]
		for rest, found := got, true; found && refused == ""; {
			if _, rest, found = bytes.Cut(rest, []byte("-E")); found {
				text, _, _ := strings.Cut("E"+string(rest[:min(len(rest), errorMax)]), "\r")
				if slices.ContainsFunc(limits, func(name string) bool { return strings.Contains(text, name) }) {
					refused = text
				}
			}
		}
		switch {
		case bytes.Contains(got, []byte("-ERR internal")):
			return refused, errors.New("the command panicked")
		case errors.Is(err, os.ErrDeadlineExceeded):
			return refused, err
		case err != nil, bytes.Contains(got, []byte(endMarker)):
			return refused, nil
		}
		carried = copy(buf, got[max(len(got)-errorMax, 0):])
	}
}

// changedNothing returns an error if the change feed has a change after a revision, other than an
// expiry.
func changedNothing(addr string, revision int64) error {
	changes, err := ask(addr, []string{"XRANGE", "__changes+keys__", fmt.Sprint(revision + 1), "+", "COUNT", "20"})
	for _, change := range changes.Elems {
		fields := change.Elems[1].Fields()
		last, _ := ask(addr, []string{"SELECT", fields["db"]}, []string{"HISTORY", fields["key"], "REV", "COUNT", "1", "WHO"})
		if !strings.Contains(last.String(), "server: expiry") {
			return fmt.Errorf("it was refused, and has left the change %.200s", change)
		}
	}
	return err
}

// ask sends commands on a connection of their own, and returns the last reply.
func ask(addr string, commands ...[]string) (r wire.Reply, err error) {
	c, err := wire.Dial(addr, replyIn)
	if err != nil {
		return r, err
	}
	defer c.Close()
	c.Deadline(time.Now().Add(replyIn))
	for i := 0; i < len(commands) && err == nil; i++ {
		r, err = c.Do(commands[i]...)
	}
	return r, err
}

// writeConcurrently returns when a write is applied. The request before may have been answered with
// TIMEOUT, and still be at work.
func writeConcurrently(addr string) error {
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
