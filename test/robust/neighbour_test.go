package robust

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

const (
	// stallMax is how long another client may wait for a PING meanwhile. Time in which the machine
	// was busy with something else does not count.
	stallMax = 500 * time.Millisecond

	pingPause = 2 * time.Millisecond
)

// neighbour sends PINGs on its own connection meanwhile. stop returns the longest time of a reply.
func neighbour(t *testing.T, srv *process.Server) (stop func() time.Duration) {
	t.Helper()
	c := talk.Dial(t, srv.Addr)
	quit, done := make(chan struct{}), make(chan time.Duration)
	go func() {
		var worst time.Duration
		tick := time.NewTicker(pingPause)
		defer tick.Stop()
		for {
			select {
			case <-quit:
				done <- worst
				return
			case <-tick.C:
			}
			server, client := queueing(srv.Pid), queueing(os.Getpid())
			began := time.Now()
			if r, err := c.Do("PING"); err != nil || r.Text != "PONG" {
				t.Errorf("a neighbour's PING = %s, %v", r, err)
				<-quit
				done <- worst
				return
			}
			took := time.Since(began)
			if took > stallMax {
				took -= server.since() + client.since()
			}
			worst = max(worst, took)
		}
	}()
	return func() time.Duration {
		close(quit)
		return <-done
	}
}

// queues has, for each thread of a process, how long it was runnable without a free CPU. It is
// empty if the system does not report that.
type queues struct {
	pid     int
	threads map[string]time.Duration
}

func queueing(pid int) queues {
	q := queues{pid, map[string]time.Duration{}}
	names, _ := filepath.Glob("/proc/" + strconv.Itoa(pid) + "/task/*/schedstat")
	for _, name := range names {
		var ran, waited time.Duration
		if text, err := os.ReadFile(name); err == nil {
			fmt.Sscan(string(text), &ran, &waited)
		}
		q.threads[name] = waited
	}
	return q
}

// since returns the longest time for which one thread has waited for a processor after q was read.
func (q queues) since() (longest time.Duration) {
	for name, waited := range queueing(q.pid).threads {
		longest = max(longest, waited-q.threads[name])
	}
	return longest
}
