package shards

import (
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
)

// A fixed deadline for forwarded commands would abort large and blocking commands, which may take
// any time. A running member bounds all other commands with its own write-timeout. So the deadline
// applies to the member's silence: it must send bytes on the connection, or answer PING on another
// one.

const (
	watchdogEvery = 500 * time.Millisecond
	silenceMin    = 3 * ReportEvery // the limit of silence if write-timeout is shorter
)

// watchdog closes a connection whose member stays silent while a reply is due.
type watchdog struct {
	c     *Cluster
	u     *upstream
	timer *time.Timer
	state atomic.Int32

	// sendsReports is set once the member has sent a WaitStatus. It then sends one regularly, so an
	// answer to PING does not excuse silence on the connection.
	sendsReports atomic.Bool
	timeout      time.Time // deadline of a blocking read, after which it need not wait for a silent member; or zero

	// Only check uses these.
	received int64
	answered time.Time
	silence  time.Duration // counted in checks, since this process may have been frozen itself
}

// The final states of a watchdog. The state is 0 while it runs.
const (
	watchdogStopped = iota + 1
	watchdogExpired
)

func (c *Cluster) startWatchdog(u *upstream, e *ForwardedRequest) *watchdog {
	w := &watchdog{c: c, u: u, received: u.received.Load(), answered: time.Now()}
	if e.ReadOnly && e.Wait != nil {
		w.timeout = e.Wait.Deadline
	}
	w.timer = time.AfterFunc(time.Hour, w.check) // check needs the field
	w.timer.Reset(watchdogEvery)
	return w
}

// stop reports whether the watchdog has closed the connection.
func (w *watchdog) stop() (expired bool) {
	w.timer.Stop()
	return !w.state.CompareAndSwap(0, watchdogStopped)
}

func (w *watchdog) check() {
	if w.state.Load() != 0 {
		return
	}
	w.silence += watchdogEvery
	if n := w.u.received.Load(); n != w.received {
		w.received, w.silence = n, 0
	} else if !w.sendsReports.Load() {
		if at := w.c.lastPing(w.u.address); at.After(w.answered) {
			w.answered, w.silence = at, 0
		}
	}
	overdue := w.sendsReports.Load() && w.silence > ReportEvery && !w.timeout.IsZero() && time.Since(w.timeout) > watchdogEvery
	if !overdue && w.silence < max(w.c.o.Writer.Timeout(), silenceMin) {
		w.timer.Reset(watchdogEvery)
	} else if w.state.CompareAndSwap(0, watchdogExpired) {
		w.u.close()
	}
}

// pingState is shared by all watchdogs of connections to one address.
type pingState struct {
	inFlight bool
	answered time.Time
}

// lastPing returns when the member at an address last answered PING, and pings it again. It does
// not block.
func (c *Cluster) lastPing(address string) time.Time {
	c.mu.Lock()
	last := c.pings[address]
	due := !last.inFlight && time.Since(last.answered) > watchdogEvery/2
	if due {
		c.pings[address] = pingState{inFlight: true, answered: last.answered}
	}
	c.mu.Unlock()
	if due {
		c.Go(func() {
			next := pingState{answered: last.answered}
			if c.ping(address) {
				next.answered = time.Now()
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			c.pings[address] = next
		})
	}
	return last.answered
}

// ping reports whether a node of this cluster serves at an address. Release 0.3.0 answers with an
// error.
func (c *Cluster) ping(address string) bool {
	_, sent, err := c.callAddress(address, helloTimeout, "PING", &request{})
	return err == nil || sent && client.Refused(err) && !strings.HasPrefix(err.Error(), "LOADING")
}

// countingReader adds the number of bytes that it reads to a counter.
type countingReader struct {
	io.Reader
	count *atomic.Int64
}

func (r countingReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	r.count.Add(int64(n))
	return n, err
}
