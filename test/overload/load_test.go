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

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// requestKind is what the pipeline of a request does with the parts of a page.
type requestKind uint8

const (
	storesPage       requestKind = iota
	storesWithExpire             // each SET is followed by an EXPIRE
	storesOrDeletes              // every fifth request deletes its page
	// storesAndCounts puts the page between two counters, which show whether an acknowledged write
	// was lost, or a write has passed an earlier one. A cache may not drop such a request.
	storesAndCounts
)

const (
	partBytes   = 10_000
	serialBytes = 10 // a part begins with the number of its request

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
	kind      requestKind
	pageCount int
	parts     [][]byte // encoded, and random, so that they do not compress

	nextAddress, errorReplies, sent atomic.Int64

	mu              sync.Mutex
	idle            []*connection // the last one is used next
	open, openPeak  int
	acknowledged    map[int64]bool // the values of the last counter
	duplicateCounts int
	writesByPage    map[int][]pageWrite
	pageBySerial    map[int64]int // also of requests that were not sent whole
}

type connection struct {
	net.Conn
	replies *bufio.Reader
	server  int // index of its address
}

// pageWrite is a request that was sent whole.
type pageWrite struct {
	serial             int64
	sendStart, sendEnd time.Time
	acknowledgedAt     time.Time // zero after an error or a timeout
}

func newApplication(addresses []string, config *tls.Config, s scenario) *application {
	a := &application{addresses: addresses, tls: config, kind: s.kind, pageCount: s.pageCount(), acknowledged: map[int64]bool{},
		writesByPage: map[int][]pageWrite{}, pageBySerial: map[int64]int{}}
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, partBytes-serialBytes)
	for range 1000 {
		_, _ = random.Read(value)
		a.parts = append(a.parts, fmt.Appendf(nil, "%s\r\n", value))
	}
	return a
}

func (a *application) dial(server int, deadline time.Time) (net.Conn, error) {
	c, err := (&net.Dialer{Deadline: deadline, KeepAlive: -1}).Dial("tcp", a.addresses[server])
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
	server := int(a.nextAddress.Add(1)) % len(a.addresses)
	c, err := a.dial(server, deadline)
	if err != nil {
		a.release(nil)
		return nil
	}
	return &connection{c, bufio.NewReaderSize(c, 256), server}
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
	// All writes of a page go to one member, so that their order is known.
	page := rand.IntN(a.pageCount/len(a.addresses))*len(a.addresses) + c.server
	write := pageWrite{serial: a.sent.Add(1), sendStart: time.Now()}
	request, replyCount := a.encode(page, write.serial)
	a.mu.Lock()
	a.pageBySerial[write.serial] = page
	a.mu.Unlock()
	if _, err := request.WriteTo(c.Conn); err != nil {
		return false, err
	}
	write.sendEnd = time.Now()
	defer func() {
		if ok {
			write.acknowledgedAt = time.Now()
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		a.writesByPage[page] = append(a.writesByPage[page], write)
	}()
	var line []byte
	ok = true
	for range replyCount {
		if line, err = c.replies.ReadSlice('\n'); err != nil {
			return false, err
		}
		if line[0] == '-' {
			ok = false
			a.errorReplies.Add(1)
		}
	}
	if count, err := strconv.ParseInt(string(bytes.TrimSpace(line[1:])), 10, 64); err == nil && a.kind == storesAndCounts {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.acknowledged[count] {
			a.duplicateCounts++
		}
		a.acknowledged[count] = true
	}
	return ok, nil
}

func partKey(page, part int) string { return fmt.Sprintf("page:%06d:%02d", page, part) }

func (a *application) encode(page int, serial int64) (request net.Buffers, commandCount int) {
	add := func(args ...string) {
		request, commandCount = append(request, wire.AppendCommand(nil, args...)), commandCount+1
	}
	if a.kind == storesAndCounts {
		add("INCR", "begun")
	}
	for i := range *partsPerPage {
		key := partKey(page, i)
		if a.kind == storesOrDeletes && serial%5 == 0 {
			add("DEL", key)
			continue
		}
		head := fmt.Appendf(nil, "*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n%0*d", len(key), key, partBytes, serialBytes, serial)
		request, commandCount = append(request, head, a.parts[rand.IntN(len(a.parts))]), commandCount+1
		if a.kind == storesWithExpire {
			add("EXPIRE", key, "3600")
		}
	}
	if a.kind == storesAndCounts {
		add("INCR", "completed")
	}
	return request, commandCount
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
	// recoversFrom makes the phase last until recoveryMax after the last attempt of another one.
	// Clients that are short of CPU time send their retries later than planned.
	recoversFrom  *phase
	lastAttemptAt atomic.Pointer[time.Time]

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
			if p.recoversFrom != nil {
				p.length = max(p.length, p.recoversFrom.lastAttemptAt.Load().Sub(start)+recoveryMax)
			}
			end := start.Add(p.length)
			for due := int(min(time.Since(start), p.length).Seconds() * p.rate); p.offered < due; p.offered++ {
				all.Go(func() { a.request(p, end) })
			}
		}
	}
}

func (a *application) request(p *phase, phaseEnd time.Time) {
	for range attemptsMax {
		start := time.Now()
		p.lastAttemptAt.Store(&start)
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

// plainQueueRate is the usefulRate of a server with this capacity that gets the same requests,
// serves them in order of arrival, and drops none. Retries change nothing there: when the first one
// comes, the queue is already longer than the timeout, and it only grows.
func (p *phase) plainQueueRate(capacity float64) float64 {
	inTime, freeAt := 0, 0.0
	for i := range p.offered {
		arrival := float64(i) / p.rate
		if freeAt = max(freeAt, arrival) + 1/capacity; freeAt-arrival <= clientTimeout.Seconds() {
			inTime++
		}
	}
	return float64(inTime) / p.length.Seconds()
}

// latency returns a percentile of the attempts, in which a failure counts as the timeout.
func (p *phase) latency(percent int) time.Duration {
	slices.Sort(p.latencies)
	if i := (len(p.latencies) + p.failures) * percent / 100; i < len(p.latencies) {
		return p.latencies[i].Round(100 * time.Microsecond)
	}
	return clientTimeout
}
