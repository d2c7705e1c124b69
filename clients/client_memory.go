package clients

import (
	"cmp"
	"fmt"
	"math/bits"
	"sync"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
)

// This file measures the memory of each client. While all clients together use more than
// maxmemory-clients, it closes the largest ones.
//
// Without maxmemory-clients a fallback limit applies, because clients that read nothing are
// harmless individually but could together exhaust the process's memory. The fallback closes only
// large clients, and always leaves one of them: a single client has its own limits.
//
// A session is measured on its loop, after it has read input and after its replies were written.
// Measuring adds up a few numbers that the session has anyway. The lock is taken only if the sum
// has changed.

const (
	// sessionBytes estimates the memory of an idle session, including its socket and its entries in
	// lists.
	sessionBytes = 2 << 10
	// subscriptionBytes estimates the memory of a subscription without its name, in the session,
	// its loop and the hub.
	subscriptionBytes = 160
	// clientsMemoryMin replaces any smaller maxmemory-clients, with which no client could use the
	// node.
	clientsMemoryMin = 128 << 10
	// largeClientBytes is more than a client uses if it has no unread replies or unfinished
	// commands.
	largeClientBytes = 256 << 10
)

// A client's class is the lowest power of two above its memory, as in Redis.
const (
	clientClassFirst = 15 // below 32 KiB
	clientClassLast  = 33 // from 4 GiB on
	clientClasses    = clientClassLast - clientClassFirst + 1
)

func clientClass(bytes int64) int {
	return min(max(bits.Len64(uint64(bytes)), clientClassFirst), clientClassLast) - clientClassFirst
}

// clientMemory adds up the memory of all clients, and chooses the clients to close.
type clientMemory struct {
	mu                sync.Mutex // no other lock is taken while it is held
	limitBytes        int64      // 0 is no limit
	usesFallbackLimit bool       // limitBytes is the fallback, not maxmemory-clients
	totalBytes        int64
	overLimit         bool // above the limit, and no client is left that may be closed
	sizeClasses       [clientClasses]clientSizeClass
}

// clientSizeClass lists the evictable clients of one class, in the order in which they entered the
// class.
type clientSizeClass struct {
	first, last *Session
	clientCount int
	bytes       int64
}

// sessionMemoryUse is clientMemory's record of one session. clientMemory.mu guards all fields
// except lastMeasuredBytes.
type sessionMemoryUse struct {
	lastMeasuredBytes int64 // the last measurement; only the session's loop uses it
	countedBytes      int64
	sizeClassIndex    int
	inSizeClassList   bool // the session is in the list of its class
	noLongerCounted   bool // the session is not counted any more
	prev, next        *Session
}

// memory returns the memory that the session takes. Writes that wait in a batch are counted with
// the batch instead.
func (s *Session) memory() int64 {
	if s.sharding.proxy != nil && s.svc.limits.Load().LimitsClients { // its replies count when they reach the client's node
		return int64(sessionBytes + cap(s.input.buf))
	}
	n := sessionBytes + cap(s.input.buf) + s.replies.BufferCapacity() + s.output.unsentBytes + s.output.waitingPieceBytes +
		s.input.reader.Room() + s.conn.MemoryBytes()
	n += s.transaction.memory() + s.pending.multiBytes + s.deferredCmd.argsBytes + s.sharding.rounds.memoryBytes()
	if s.clientCache != nil {
		_, bytes := s.clientCache.Size()
		n += bytes
	}
	return int64(n + s.subscriptions.memoryBytes + cap(s.subscriptions.deferredMessages) + s.subscriptions.unconfirmedBytes)
}

// reportMemory updates clientMemory if the session's memory has changed. That may close s at once,
// and other sessions a little later on their own loops.
func (s *Session) reportMemory() {
	if n := s.memory(); n != s.memoryUse.lastMeasuredBytes && !s.closed {
		s.memoryUse.lastMeasuredBytes = n
		s.svc.evictClients(s.svc.clientMemory.update(s, n), s)
	}
}

// clientEviction says which clients to close.
type clientEviction struct {
	victims        []*Session // largest class first; clientMemory does not count them any more
	stillOverLimit bool       // the remaining clients are not evictable and still exceed the limit; set only on the transition
}

// update records a new measurement of s, and returns the clients to close as a result.
func (c *clientMemory) update(s *Session, bytes int64) (e clientEviction) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := &s.memoryUse
	if f.noLongerCounted {
		return e
	}
	grows := bytes > f.countedBytes
	c.totalBytes += bytes - f.countedBytes
	c.unlink(s, clientClass(bytes))
	f.countedBytes = bytes
	c.link(s)
	if grows {
		e = c.selectVictims()
	}
	if !f.noLongerCounted {
		s.info.memoryBytes.Store(bytes)
	}
	return e
}

// unlink subtracts the bytes of s from its class. It also removes s from the class's list, unless
// class, the next class of s, is the same.
func (c *clientMemory) unlink(s *Session, class int) {
	f := &s.memoryUse
	if !f.inSizeClassList {
		return
	}
	bucket := &c.sizeClasses[f.sizeClassIndex]
	bucket.bytes -= f.countedBytes
	if class == f.sizeClassIndex {
		return
	}
	bucket.clientCount--
	if f.prev != nil {
		f.prev.memoryUse.next = f.next
	} else {
		bucket.first = f.next
	}
	if f.next != nil {
		f.next.memoryUse.prev = f.prev
	} else {
		bucket.last = f.prev
	}
	f.prev = nil
	f.next = nil
	f.inSizeClassList = false
}

// link adds the bytes of s to its class, and appends s to the class's list if it is in none. It
// does nothing if s is not evictable.
func (c *clientMemory) link(s *Session) {
	f := &s.memoryUse
	if s.info.flags.Load()&flagNoEvict != 0 {
		return
	}
	if class := clientClass(f.countedBytes); !f.inSizeClassList {
		f.sizeClassIndex, f.inSizeClassList = class, true
		bucket := &c.sizeClasses[class]
		f.prev = bucket.last
		if f.prev != nil {
			f.prev.memoryUse.next = s
		} else {
			bucket.first = s
		}
		bucket.last = s
		bucket.clientCount++
	}
	c.sizeClasses[f.sizeClassIndex].bytes += f.countedBytes
}

// remove forgets a session that has ended.
func (c *clientMemory) remove(s *Session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop(s)
}

// noClass makes unlink remove a session from whichever list it is in.
const noClass = -1

// drop stops counting s. The caller holds mu.
func (c *clientMemory) drop(s *Session) {
	if f := &s.memoryUse; !f.noLongerCounted {
		c.unlink(s, noClass)
		c.totalBytes -= f.countedBytes
		f.noLongerCounted = true
	}
}

// selectVictims chooses clients to close until the rest are below the limit, starting with the
// largest class. The caller holds mu.
func (c *clientMemory) selectVictims() (e clientEviction) {
	if c.limitBytes == 0 || c.totalBytes < c.limitBytes {
		c.overLimit = false
		return e
	}
	for class := clientClasses - 1; class >= 0; class-- {
		for bucket := &c.sizeClasses[class]; bucket.first != nil && c.totalBytes >= c.limitBytes &&
			(!c.usesFallbackLimit || c.countLarge() > 1); {
			e.victims = append(e.victims, bucket.first)
			c.drop(bucket.first)
		}
	}
	was := c.overLimit
	c.overLimit = c.totalBytes >= c.limitBytes
	e.stillOverLimit = c.overLimit && !was && !c.usesFallbackLimit
	return e
}

// countLarge returns how many evictable clients use largeClientBytes or more. The caller holds mu.
func (c *clientMemory) countLarge() (n int) {
	for _, bucket := range c.sizeClasses[clientClass(largeClientBytes):] {
		n += bucket.clientCount
	}
	return n
}

// setLimit sets the limit, and returns the clients to close as a result. If limit is 0, fallback
// applies; if both are 0, there is no limit.
func (c *clientMemory) setLimit(limit, fallback int64) clientEviction {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limitBytes, c.usesFallbackLimit = cmp.Or(limit, fallback), limit == 0
	return c.selectVictims()
}

// setNoEvict implements CLIENT NO-EVICT: while it is on, s may not be closed for its memory.
func (c *clientMemory) setNoEvict(s *Session, on bool) (e clientEviction) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.memoryUse.noLongerCounted {
		return e
	}
	c.unlink(s, noClass)
	s.setFlag(flagNoEvict, on)
	c.link(s)
	return c.selectVictims()
}

// bytes returns the memory of all clients.
func (c *clientMemory) bytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.totalBytes
}

// debugText returns the reply of DEBUG CLIENT-EVICTION.
func (c *clientMemory) debugText() (b []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for class := range c.sizeClasses {
		bucket := &c.sizeClasses[class]
		from, to := int64(1)<<(class+clientClassFirst-1), int64(1)<<(class+clientClassFirst)-1
		switch class {
		case 0:
			from = 0
			fallthrough
		default:
			b = fmt.Appendf(b, "bucket %10d - %10d:", from, to)
		case clientClasses - 1:
			b = fmt.Appendf(b, "bucket %10d+            :", from)
		}
		b = fmt.Appendf(b, " tot-mem: %10d, clients: %d\n", bucket.bytes, bucket.clientCount)
	}
	return b
}

// evictClients closes the victims, and runs no more of their commands. The caller is on the loop of
// self, or self is nil. self is closed at once, and the others on their own loops.
func (svc *Service) evictClients(e clientEviction, self *Session) {
	for _, s := range e.victims {
		svc.log.Info("Disconnected a client to stay within maxmemory-clients", "client", string((*Session)(nil).appendInfo(nil, s, nil)))
		svc.stats.EvictedClients.Add(1)
		svc.stats.Failures.Count(diagnostics.ClientEvicted)
		svc.clients.remove(s)
		s.setFlag(flagKilled, true)
		if s == self {
			s.close()
		} else {
			s.loop.post(s.close)
		}
	}
	if e.stillOverLimit {
		svc.log.Warn("Clients still exceed maxmemory-clients, but none of the remaining ones may be closed")
	}
}

// clientsMemoryLimit returns maxmemory-clients in bytes. 0 is no limit.
func clientsMemoryLimit(view *conf.View) int64 {
	limit := view.BytesOf("maxmemory-clients", view.Bytes("maxmemory"))
	if limit == 0 {
		return 0
	}
	return max(limit, clientsMemoryMin)
}
