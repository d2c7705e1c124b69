package links

import (
	"bytes"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/mux"
	"github.com/redoubt-db/redoubt/internal/interruption"
)

const (
	readBytesMax  = 64 << 10
	bufferKeepMax = 1 << 20 // the largest output buffer that is used again
	// quietAfter is the time without input after which a member is tested before it gets a write.
	quietAfter = 100 * time.Millisecond
)

// Link is the opening end of a link. The credit of its streams bounds what it buffers.
type Link struct {
	mux.Link
	shard       uint64
	address     string
	isConnected bool
	conn        net.Conn
	closeConn   func()
	silence     time.Duration // counted in heartbeats, since this process may have been frozen itself
	createdAt   time.Time
	lastInputAt time.Time
	returnedAt  time.Time // the end of its last silence of half a second
	waiters     []func()

	backlogLimit backlogLimit

	// These describe the current silence, so any input clears them.
	isReplaced          bool // the shard has a leader at another address
	hasAbandonedCommand bool // a client no longer waits for a command in flight

	fences     []fence // that hold back this link's output, oldest first
	fencedLink *Link   // whose fences may wait for this link; or nil

	mu        sync.Mutex // innermost; guards unsent
	unsent    []byte
	hasUnsent chan struct{}
}

// Address returns that of the member, or "" if the other end is on the same loop.
func (l *Link) Address() string { return l.address }

// IsSuspect reports whether the member has missed several heartbeats.
func (l *Link) IsSuspect() bool { return l.silence > suspectAfter }

// IsHealthy reports whether the link is connected, and not suspect.
func (l *Link) IsHealthy() bool { return l.isConnected && !l.IsSuspect() }

// IsCongested reports whether a new writer has to wait.
func (l *Link) IsCongested() bool { return l.Backlog() >= l.backlogLimit.bytes() }

// IsQuiet reports whether the member has sent nothing lately. It may have failed, and a write would
// then have an unknown outcome.
func (l *Link) IsQuiet() bool { return time.Since(l.lastInputAt) > quietAfter }

// WasSilentSince reports whether the member is out of reach, or has been since some time.
func (l *Link) WasSilentSince(t time.Time) bool { return !l.IsHealthy() || l.returnedAt.After(t) }

// Await calls resume after the earlier waiters, when the member has answered and the link has
// capacity, or when it has failed. The link must be healthy.
func (l *Link) Await(resume func()) {
	l.waiters = append(l.waiters, resume)
	l.measure()
}

func (l *Link) resumeWaiters() {
	for len(l.waiters) > 0 && (!l.IsCongested() || !l.IsHealthy()) {
		resume := l.waiters[0]
		l.waiters[0], l.waiters = nil, l.waiters[1:]
		resume()
	}
	if len(l.waiters) > 0 {
		l.measure()
	}
}

// Loopback returns a link whose other end is on the same loop.
func Loopback(accept func(*mux.Stream) mux.Handler, scheduleFlush func(func())) *Link {
	near, far := &Link{isConnected: true}, &mux.Link{Accept: accept}
	join := func(from, to *mux.Link) {
		feed := func(b []byte) {
			if err := to.Feed(b); err != nil {
				panic(fmt.Sprintf("links: %v", err))
			}
		}
		flush := func() { from.Flush(feed) }
		from.OnOutput = func() { scheduleFlush(flush) }
	}
	join(&near.Link, far)
	join(far, &near.Link)
	return near
}

func (p *Pool) connect(shard uint64, address string, notBefore time.Time) *Link {
	l := &Link{shard: shard, address: address, createdAt: time.Now(), hasUnsent: make(chan struct{}, 1)}
	flush := func() { l.Flush(l.sendAfterFences) }
	l.OnOutput = func() { p.o.ScheduleFlush(flush) }
	p.o.Go(func() {
		time.Sleep(time.Until(notBefore))
		err := p.run(l)
		p.o.Post(func() { p.close(l, err) })
	})
	return l
}

// run connects, and reads until the connection ends.
func (p *Pool) run(l *Link) error {
	conn, closeConn, err := p.o.Dial(l.address)
	if err != nil {
		return fmt.Errorf("%w: %v", mux.ErrNotAccepted, err)
	}
	defer closeConn()
	done := make(chan struct{})
	defer close(done)
	p.o.Post(func() { l.isConnected, l.conn, l.closeConn, l.lastInputAt = true, conn, closeConn, time.Now() })
	p.o.Go(func() { l.writeLoop(conn, done) })
	for buf := make([]byte, readBytesMax); err == nil; {
		var n int
		n, err = conn.Read(buf)
		input := bytes.Clone(buf[:n])
		p.o.Post(func() {
			now := time.Now()
			if now.Sub(l.lastInputAt) >= interruption.StandstillMin {
				l.returnedAt = now
			}
			l.silence, l.lastInputAt = 0, now
			l.isReplaced, l.hasAbandonedCommand = false, false
			if err := l.Feed(input); err != nil {
				p.close(l, err)
			}
			l.finishMeasuring()
			l.liftFences()
			l.resumeWaiters()
		})
	}
	return err
}

// wrappedConn is a connection such as tls.Conn.
type wrappedConn interface{ NetConn() net.Conn }

// endOutput half-closes the socket. Unlike closeConn, it never blocks.
func (l *Link) endOutput() {
	conn := l.conn
	if wrapped, ok := conn.(wrappedConn); ok {
		conn = wrapped.NetConn()
	}
	if socket, ok := conn.(*net.TCPConn); ok {
		_ = socket.CloseWrite() // fails if the connection has ended already
	}
}

func (l *Link) send(b []byte) {
	l.mu.Lock()
	l.unsent = append(l.unsent, b...)
	l.mu.Unlock()
	select {
	case l.hasUnsent <- struct{}{}:
	default:
	}
}

// writeLoop does not close the connection after an error, since there may be replies left to read.
func (l *Link) writeLoop(conn net.Conn, done <-chan struct{}) {
	var output []byte
	for {
		select {
		case <-l.hasUnsent:
		case <-done:
			return
		}
		l.mu.Lock()
		output, l.unsent = l.unsent, output[:0]
		l.mu.Unlock()
		if _, err := conn.Write(output); err != nil {
			return
		}
		if cap(output) > bufferKeepMax {
			output = nil
		}
	}
}
