package robust

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const writers = 50

// load writes numbered keys and counts on many connections until the server disconnects. acked has
// the number of acknowledged writes of each.
type load struct {
	acked [writers]atomic.Int64
	total atomic.Int64
	all   sync.WaitGroup
}

// begin returns when the first thousand writes are acknowledged.
func (l *load) begin(t *testing.T, addr string) {
	reached := make(chan struct{})
	for id := range writers {
		c := wire.MustDial(t, addr)
		c.Deadline(time.Now().Add(startMax))
		if _, err := c.Do("PING"); err != nil { // otherwise the server may end before it has accepted the connection, and answer LOADING
			t.Fatal(err)
		}
		l.all.Go(func() {
			defer c.Close()
			for l.burst(t, c, id, 1+id%8) {
				if n := l.total.Load(); n >= 1000 && n < 1000+writers*8 {
					select {
					case <-reached:
					default:
						l.once(reached)
					}
				}
			}
		})
	}
	select {
	case <-reached:
	case <-time.After(startMax):
		t.Fatal("no thousand writes in a minute")
	}
}

func (l *load) once(c chan struct{}) {
	defer func() { _ = recover() }() // another goroutine was first
	close(c)
}

func (l *load) burst(t *testing.T, c *wire.Conn, id, depth int) bool {
	n := l.acked[id].Load()
	for i := range int64(depth) {
		c.Append("SET", fmt.Sprintf("k:%d:%d", id, n+i+1), fmt.Sprint(n+i+1))
		c.Append("INCR", fmt.Sprint("n:", id))
	}
	if c.Flush() != nil {
		return false
	}
	for range depth {
		for range 2 {
			r, err := c.Read()
			if err != nil {
				return false
			}
			if r.Err() != nil {
				t.Errorf("while the server was ending: %s", r)
				return false
			}
		}
		l.acked[id].Add(1)
		l.total.Add(1)
	}
	return true
}

// check looks for all acknowledged writes, and for increments that were counted twice.
func (l *load) check(c *talk.Client) {
	for id := range writers {
		n := l.acked[id].Load()
		r, err := c.Do("GET", fmt.Sprint("n:", id))
		var count int64
		fmt.Sscan(r.Text, &count)
		if err != nil || count < n || count > n+8 {
			c.T.Errorf("connection %d: counter = %s, %v, acknowledged %d", id, r, err, n)
		}
		for k := int64(1); k <= n; k++ {
			c.Append("GET", fmt.Sprintf("k:%d:%d", id, k))
		}
		if err := c.Flush(); err != nil {
			c.T.Fatal(err)
		}
		for k := int64(1); k <= n; k++ {
			if r, err := c.Read(); err != nil || r.Text != fmt.Sprint(k) {
				c.T.Fatalf("connection %d: key %d = %s, %v", id, k, r, err)
			}
		}
	}
}

// TestStopUnderLoad: a signal ends the server within two seconds with exit code 0, under any load,
// and nothing is lost.
func TestStopUnderLoad(t *testing.T) {
	t.Parallel()
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		dir := t.TempDir()
		srv := start(t, dir)
		var l load
		l.begin(t, srv.Addr)
		began := time.Now()
		syscall.Kill(srv.Pid, sig)
		select {
		case <-srv.Done():
		case <-time.After(replyMax):
			t.Fatalf("%s: still there", sig)
		}
		took := time.Since(began)
		if err := srv.Stop(stopMax); err != nil || took > stopMax {
			t.Errorf("%s under load: %v after %s\n%s", sig, err, took, srv.Tail())
		}
		l.all.Wait()
		t.Logf("%s: ended after %s, %d writes acknowledged", sig, took, l.total.Load())
		l.check(talk.Dial(t, start(t, dir).Addr))
	}
}

// TestSecondSignal: a second signal ends the node at once.
func TestSecondSignal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	srv := start(t, dir)
	var l load
	l.begin(t, srv.Addr)
	syscall.Kill(srv.Pid, syscall.SIGTERM)
	syscall.Kill(srv.Pid, syscall.SIGINT)
	select {
	case <-srv.Done():
	case <-time.After(stopMax):
		t.Errorf("still there %s after the second signal", stopMax)
		srv.Kill()
	}
	l.all.Wait()
	l.check(talk.Dial(t, start(t, dir).Addr))
}

// TestHangup: closing the terminal does not end the server. Redis behaves the same.
func TestHangup(t *testing.T) {
	t.Parallel()
	srv := start(t, "")
	c := talk.Dial(t, srv.Addr)
	syscall.Kill(srv.Pid, syscall.SIGHUP)
	syscall.Kill(srv.Pid, syscall.SIGPIPE)
	for range 10 {
		c.Want("PING", "PONG")
		c.Want("SET a 1", "OK")
	}
	if err := srv.Stop(stopMax); err != nil {
		t.Error(err)
	}
}

// TestShutdownCommand checks that SHUTDOWN does the same as SIGTERM.
func TestShutdownCommand(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	srv := start(t, dir)
	c := talk.Dial(t, srv.Addr)
	c.Want("SET a 1", "OK")
	c.Append("SHUTDOWN")
	if err := c.Flush(); err != nil {
		t.Fatal(err)
	}
	if r, err := c.Read(); err == nil {
		t.Errorf("SHUTDOWN = %s, Redis answers nothing", r)
	}
	select {
	case <-srv.Done():
	case <-time.After(stopMax):
		t.Errorf("still there %s after SHUTDOWN", stopMax)
	}
	if err := srv.Stop(stopMax); err != nil {
		t.Errorf("SHUTDOWN ended with %v", err)
	}
	talk.Dial(t, start(t, dir).Addr).Want("GET a", `"1"`)
}

// TestReadyIsTrue: once the server has logged that it is ready, the first SET succeeds. That holds
// for a new directory and after a kill.
func TestReadyIsTrue(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for i := range 5 {
		srv := start(t, dir)
		c := talk.Dial(t, srv.Addr)
		c.MustDo(t, "SET", fmt.Sprint("k", i), "1")
		c.Want("DBSIZE", fmt.Sprintf("(integer) %d", i+1))
		srv.Kill()
	}
}

// refused starts the server, which must not become ready, and returns its output. That must not
// have a stack trace.
func refused(t *testing.T, dir string, more ...string) string {
	t.Helper()
	srv, err := process.Launch(command(), process.MustPort(t), dir, more...)
	if err != nil {
		t.Fatal(err)
	}
	defer srv.Kill()
	err = srv.WaitReady(startMax)
	if !errors.Is(err, process.ErrNotReady) {
		t.Fatalf("the server started: %v\n%s", err, srv.Tail())
	}
	said := srv.Tail()
	if strings.Contains(said, "goroutine ") || strings.Contains(said, "panic") {
		t.Errorf("a stack trace:\n%s", said)
	}
	if !strings.Contains(err.Error(), "exit status 1") {
		t.Errorf("ended with %.200v, want exit status 1", err)
	}
	return said
}

// lastLine returns the last line of a log.
func lastLine(log string) string {
	lines := strings.Split(strings.TrimSpace(log), "\n")
	return lines[len(lines)-1]
}

func remove(t *testing.T, path string) {
	t.Helper()
	if err := os.RemoveAll(path); err != nil {
		t.Fatal(err)
	}
}
