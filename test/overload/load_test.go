package overload

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/test/wire"
)

// A request is a pipeline that stores the parts of a page, between two counters. The counters show
// whether an acknowledged write was lost, or a write has passed an earlier one.
const (
	partBytes = 10_000

	clientTimeout = time.Second
	attemptsMax   = 2
	// connectionsMax is the size of the clients' pools together. A request that finds them used up
	// fails.
	connectionsMax = 6000
)

// application is the clients of one address. A new connection goes to the next server, as behind a
// load balancer.
type application struct {
	addresses []string
	tls       *tls.Config // nil without TLS
	pageCount int
	parts     [][]byte // encoded, and random, so that they do not compress

	nextAddress, errorReplies, sent atomic.Int64

	mu              sync.Mutex
	idle            []*connection // the last one is used next
	open, openPeak  int
	acknowledged    map[int64]bool // the values of the last counter
	duplicateCounts int
}

type connection struct {
	net.Conn
	replies *bufio.Reader
}

func newApplication(addresses []string, config *tls.Config, pageCount int) *application {
	a := &application{addresses: addresses, tls: config, pageCount: pageCount, acknowledged: map[int64]bool{}}
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, partBytes)
	for range 1000 {
		_, _ = random.Read(value)
		a.parts = append(a.parts, fmt.Appendf(nil, "$%d\r\n%s\r\n", partBytes, value))
	}
	return a
}

func (a *application) dial(deadline time.Time) (net.Conn, error) {
	address := a.addresses[int(a.nextAddress.Add(1))%len(a.addresses)]
	c, err := (&net.Dialer{Deadline: deadline, KeepAlive: -1}).Dial("tcp", address)
	if err == nil && a.tls != nil {
		c = tls.Client(c, a.tls)
	}
	return c, err
}

// acquire returns nil if there is no connection in time.
func (a *application) acquire(deadline time.Time) *connection {
	a.mu.Lock()
	if last := len(a.idle) - 1; last >= 0 || a.open == connectionsMax {
		defer a.mu.Unlock()
		if last < 0 {
			return nil
		}
		c := a.idle[last]
		a.idle = a.idle[:last]
		return c
	}
	a.open++
	a.openPeak = max(a.openPeak, a.open)
	a.mu.Unlock()
	c, err := a.dial(deadline)
	if err != nil {
		a.release(nil)
		return nil
	}
	return &connection{c, bufio.NewReaderSize(c, 256)}
}

// release takes nil for a connection that has ended.
func (a *application) release(c *connection) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if c == nil {
		a.open--
	} else {
		a.idle = append(a.idle, c)
	}
}

func (a *application) closeIdle() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range a.idle {
		c.Close()
	}
	a.open, a.idle = a.open-len(a.idle), nil
}

// attempt reports whether all replies have come by the deadline, without an error.
func (a *application) attempt(deadline time.Time) bool {
	c := a.acquire(deadline)
	if c == nil {
		return false
	}
	_ = c.SetDeadline(deadline)
	ok, err := a.exchange(c)
	if err != nil {
		_ = c.SetDeadline(time.Now().Add(time.Millisecond)) // for the alert of TLS
		c.Close()
		c = nil
	}
	a.release(c)
	return ok
}

func (a *application) exchange(c *connection) (ok bool, err error) {
	if secure, isTLS := c.Conn.(*tls.Conn); isTLS {
		if err := secure.Handshake(); err != nil {
			return false, err
		}
	}
	request, page := net.Buffers{wire.AppendCommand(nil, "INCR", "begun")}, rand.IntN(a.pageCount)
	for i := range *partsPerPage {
		request = append(request, fmt.Appendf(nil, "*3\r\n$3\r\nSET\r\n$14\r\npage:%06d:%02d\r\n", page, i),
			a.parts[rand.IntN(len(a.parts))])
	}
	request = append(request, wire.AppendCommand(nil, "INCR", "completed"))
	a.sent.Add(1)
	if _, err := request.WriteTo(c.Conn); err != nil {
		return false, err
	}
	var line []byte
	ok = true
	for range *partsPerPage + 2 {
		if line, err = c.replies.ReadSlice('\n'); err != nil {
			return false, err
		}
		if line[0] == '-' {
			ok = false
			a.errorReplies.Add(1)
		}
	}
	if count, err := strconv.ParseInt(string(bytes.TrimSpace(line[1:])), 10, 64); err == nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.acknowledged[count] {
			a.duplicateCounts++
		}
		a.acknowledged[count] = true
	}
	return ok, nil
}

// capacity returns the requests per second that clients get who each wait for their reply.
func (a *application) capacity(length time.Duration) float64 {
	const clients = 150
	var served atomic.Int64
	var all sync.WaitGroup
	end := time.Now().Add(length)
	for range clients {
		all.Go(func() {
			for time.Now().Before(end) {
				if a.attempt(time.Now().Add(10*clientTimeout)) && time.Now().Before(end) {
					served.Add(1)
				}
			}
		})
	}
	all.Wait()
	return float64(served.Load()) / length.Seconds()
}

// phase is a time with a fixed rate of requests, which begin however many others are waiting.
type phase struct {
	rate   float64
	length time.Duration

	mu        sync.Mutex
	offered   int
	latencies []time.Duration // of the attempts that were answered in time, and within the phase or just after
	failures  int             // attempts
}

// offer runs phases one after the other, and returns when their last request has ended.
func (a *application) offer(phases ...*phase) {
	var all sync.WaitGroup
	defer all.Wait()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for _, p := range phases {
		for start := time.Now(); time.Since(start) < p.length; <-tick.C {
			for due := int(min(time.Since(start), p.length).Seconds() * p.rate); p.offered < due; p.offered++ {
				all.Go(func() { a.request(p, start.Add(p.length)) })
			}
		}
	}
}

func (a *application) request(p *phase, phaseEnd time.Time) {
	for range attemptsMax {
		start := time.Now()
		ok := a.attempt(start.Add(clientTimeout))
		p.mu.Lock()
		if !ok {
			p.failures++
		} else if start.Before(phaseEnd) {
			p.latencies = append(p.latencies, time.Since(start))
		}
		if p.mu.Unlock(); ok {
			return
		}
	}
}

func (p *phase) usefulRate() float64 { return float64(len(p.latencies)) / p.length.Seconds() }

// latency returns a percentile of the attempts, in which a failure counts as the timeout.
func (p *phase) latency(percent int) time.Duration {
	slices.Sort(p.latencies)
	if i := (len(p.latencies) + p.failures) * percent / 100; i < len(p.latencies) {
		return p.latencies[i].Round(100 * time.Microsecond)
	}
	return clientTimeout
}
