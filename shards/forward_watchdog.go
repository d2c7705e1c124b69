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

// silenceWatchdog closes a connection whose member stays silent while a reply is due.
type silenceWatchdog struct {
	cluster *Cluster
	conn    *forwardingConn
	timer   *time.Timer
	state   atomic.Int32

	// memberSendsStatus is set once the member has sent a WaitStatus. It then sends one regularly,
	// so an answer to PING does not excuse silence on the connection.
	memberSendsStatus atomic.Bool
	readDeadline      time.Time // deadline of a blocking read, after which it need not wait for a silent member; or zero

	// Only check uses these.
	bytesAtLastCheck int64
	lastPingAnswerAt time.Time
	silentFor        time.Duration // counted in checks, since this process may have been frozen itself
}

// The final states of a watchdog. The state is 0 while it runs.
const (
	watchdogStopped = iota + 1
	watchdogExpired
)

func (c *Cluster) startWatchdog(u *forwardingConn, e *ForwardedRequest) *silenceWatchdog {
	w := &silenceWatchdog{cluster: c, conn: u, bytesAtLastCheck: u.receivedBytes.Load(), lastPingAnswerAt: time.Now()}
	if e.ReadOnly && e.BlockingWait != nil {
		w.readDeadline = e.BlockingWait.Deadline
	}
	w.timer = time.AfterFunc(time.Hour, w.check) // check needs the field
	w.timer.Reset(watchdogEvery)
	return w
}

// stop reports whether the watchdog has closed the connection.
func (w *silenceWatchdog) stop() (expired bool) {
	w.timer.Stop()
	return !w.state.CompareAndSwap(0, watchdogStopped)
}

func (w *silenceWatchdog) check() {
	if w.state.Load() != 0 {
		return
	}
	w.silentFor += watchdogEvery
	if n := w.conn.receivedBytes.Load(); n != w.bytesAtLastCheck {
		w.bytesAtLastCheck, w.silentFor = n, 0
	} else if !w.memberSendsStatus.Load() {
		if at := w.cluster.lastPing(w.conn.address); at.After(w.lastPingAnswerAt) {
			w.lastPingAnswerAt, w.silentFor = at, 0
		}
	}
	overdue := w.memberSendsStatus.Load() && w.silentFor > ReportEvery && !w.readDeadline.IsZero() &&
		time.Since(w.readDeadline) > watchdogEvery
	if !overdue && w.silentFor < max(w.cluster.o.Writer.Timeout(), silenceMin) {
		w.timer.Reset(watchdogEvery)
	} else if w.state.CompareAndSwap(0, watchdogExpired) {
		w.conn.close()
	}
}

// pingState is shared by all watchdogs of connections to one address.
type pingState struct {
	inFlight     bool
	lastAnswerAt time.Time
}

// lastPing returns when the member at an address last answered PING, and pings it again. It does
// not block.
func (c *Cluster) lastPing(address string) time.Time {
	c.mu.Lock()
	last := c.pingsByAddress[address]
	due := !last.inFlight && time.Since(last.lastAnswerAt) > watchdogEvery/2
	if due {
		c.pingsByAddress[address] = pingState{inFlight: true, lastAnswerAt: last.lastAnswerAt}
	}
	c.mu.Unlock()
	if due {
		c.Go(func() {
			next := pingState{lastAnswerAt: last.lastAnswerAt}
			if c.ping(address) {
				next.lastAnswerAt = time.Now()
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			c.pingsByAddress[address] = next
		})
	}
	return last.lastAnswerAt
}

// ping reports whether a node of this cluster serves at an address. Release 0.3.0 answers with an
// error.
func (c *Cluster) ping(address string) bool {
	_, sent, err := c.callAddress(address, helloTimeout, "PING", &peerRequest{})
	return err == nil || sent && client.Refused(err) && !strings.HasPrefix(err.Error(), "LOADING")
}

// countingReader adds the number of bytes that it reads to a counter.
type countingReader struct {
	io.Reader
	bytesRead *atomic.Int64
}

func (r countingReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	r.bytesRead.Add(int64(n))
	return n, err
}
