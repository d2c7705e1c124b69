package clients

import (
	"cmp"
	"fmt"
	"math/bits"
	"sync"
	"unsafe"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/sm"
)

// This file measures the memory of each client. While all clients together take more than maxmemory-clients, it closes the largest ones.
//
// Without maxmemory-clients there is a last resort, since clients that read nothing are harmless one by one and would together end the process. It
// closes only large clients, and always leaves one of them: a single client has limits of its own.
//
// A session is measured on its loop, after it has read input and after its replies were written. That adds up a few numbers that the session has
// anyway. The lock is taken only if the sum has changed.

const (
	// sessionBytes estimates the memory of an idle session, with its socket and its places in lists.
	sessionBytes = 2 << 10
	// subscriptionBytes estimates the memory of a subscription without its name, in the session, its loop and the hub.
	subscriptionBytes = 160
	// clientsMemoryMin replaces any smaller maxmemory-clients, with which no client could use the node.
	clientsMemoryMin = 128 << 10
	// lastResortShare: without maxmemory-clients, clients may take 1/lastResortShare of this node's memory.
	lastResortShare = 4
	// largeClientBytes is more than a client takes that has nothing unread or unfinished.
	largeClientBytes = 4 * bufferKeepMax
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
	mu         sync.Mutex // no other lock is taken while it is held
	limit      int64      // 0 is no limit
	lastResort bool       // limit is not that of maxmemory-clients
	total      int64
	over       bool // above the limit, and no client is left that may be closed
	classes    [clientClasses]clientLine
}

// clientLine lists the clients of one class that may be closed, in the order in which they entered the class.
type clientLine struct {
	first, last *Session
	clients     int
	bytes       int64
}

// footprint is clientMemory's record of one session. clientMemory.mu guards all fields except told.
type footprint struct {
	told       int64 // the last measure; only the session's loop uses it
	bytes      int64
	class      int
	listed     bool // the session is in the line of its class
	gone       bool // the session is not counted any more
	prev, next *Session
}

// memory returns the memory that the session takes. Writes that wait in a batch are counted with the batch instead.
func (s *Session) memory() int64 {
	n := sessionBytes + cap(s.in) + cap(s.out) + s.unsent.buffered + s.unsent.pieces + s.reader.Room()
	if s.multi != nil {
		n += s.multi.memory()
	}
	n += s.executing + s.late.bytes + s.watchedBytes + cap(s.watched)*int(unsafe.Sizeof(sm.Guard{}))
	if s.cache != nil {
		_, bytes := s.cache.Size()
		n += bytes
	}
	return int64(n + s.subs.bytes + cap(s.subs.heard))
}

// memory returns the memory of the queued commands: their bytes, and the slices that hold them.
func (m *multi) memory() int {
	return m.bytes + m.args*int(unsafe.Sizeof([]byte{})) + cap(m.ops)*int(unsafe.Sizeof(queued{}))
}

// measure updates clientMemory if the session's memory has changed. That may close s at once, and other sessions a little later on their own loops.
func (s *Session) measure() {
	if n := s.memory(); n != s.footprint.told && !s.closed {
		s.footprint.told = n
		s.svc.evictClients(s.svc.clientMemory.note(s, n), s)
	}
}

// eviction says which clients to close.
type eviction struct {
	victims   []*Session // largest class first; clientMemory does not count them any more
	exhausted bool       // the remaining clients may not be closed, and still take too much. It is set only when that begins
}

// note takes a new measure of s, and returns the clients to close for it.
func (c *clientMemory) note(s *Session, bytes int64) (e eviction) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := &s.footprint
	if f.gone {
		return e
	}
	grows := bytes > f.bytes
	c.total += bytes - f.bytes
	c.unlist(s, clientClass(bytes))
	f.bytes = bytes
	c.list(s)
	if grows {
		e = c.largest()
	}
	if !f.gone {
		s.info.memory.Store(bytes)
	}
	return e
}

// unlist subtracts the bytes of s from the line of its class. It also removes s from the line, unless class, the next class of s, is the same.
func (c *clientMemory) unlist(s *Session, class int) {
	f := &s.footprint
	if !f.listed {
		return
	}
	line := &c.classes[f.class]
	line.bytes -= f.bytes
	if class == f.class {
		return
	}
	line.clients--
	if f.prev != nil {
		f.prev.footprint.next = f.next
	} else {
		line.first = f.next
	}
	if f.next != nil {
		f.next.footprint.prev = f.prev
	} else {
		line.last = f.prev
	}
	f.prev, f.next, f.listed = nil, nil, false
}

// list adds the bytes of s to the line of its class, and puts s into the line if it is in none. It does nothing if s may not be closed.
func (c *clientMemory) list(s *Session) {
	f := &s.footprint
	if s.info.flags.Load()&flagNoEvict != 0 {
		return
	}
	if class := clientClass(f.bytes); !f.listed {
		f.class, f.listed = class, true
		line := &c.classes[class]
		if f.prev = line.last; f.prev != nil {
			f.prev.footprint.next = s
		} else {
			line.first = s
		}
		line.last = s
		line.clients++
	}
	c.classes[f.class].bytes += f.bytes
}

// remove forgets a session that has ended.
func (c *clientMemory) remove(s *Session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop(s)
}

// noClass makes unlist remove a session from any line.
const noClass = -1

// drop stops counting s. The caller holds mu.
func (c *clientMemory) drop(s *Session) {
	if f := &s.footprint; !f.gone {
		c.unlist(s, noClass)
		c.total -= f.bytes
		f.gone = true
	}
}

// largest chooses clients to close until the others are below the limit. It begins with the class of the largest. The caller holds mu.
func (c *clientMemory) largest() (e eviction) {
	if c.limit == 0 || c.total < c.limit {
		c.over = false
		return e
	}
	for class := clientClasses - 1; class >= 0; class-- {
		for line := &c.classes[class]; line.first != nil && c.total >= c.limit && (!c.lastResort || c.large() > 1); {
			e.victims = append(e.victims, line.first)
			c.drop(line.first)
		}
	}
	was := c.over
	c.over = c.total >= c.limit
	e.exhausted = c.over && !was && !c.lastResort
	return e
}

// large returns how many clients that may be closed take largeClientBytes or more. The caller holds mu.
func (c *clientMemory) large() (n int) {
	for _, line := range c.classes[clientClass(largeClientBytes):] {
		n += line.clients
	}
	return n
}

// setLimit sets the limit, and returns the clients to close for it. If limit is 0, lastResort counts; if both are, there is no limit.
func (c *clientMemory) setLimit(limit, lastResort int64) eviction {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limit, c.lastResort = cmp.Or(limit, lastResort), limit == 0
	return c.largest()
}

// spare implements CLIENT NO-EVICT: while it is on, s may not be closed for its memory.
func (c *clientMemory) spare(s *Session, on bool) (e eviction) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.footprint.gone {
		return e
	}
	c.unlist(s, noClass)
	s.setFlag(flagNoEvict, on)
	c.list(s)
	return c.largest()
}

// bytes returns the memory of all clients.
func (c *clientMemory) bytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.total
}

// text returns the reply of DEBUG CLIENT-EVICTION.
func (c *clientMemory) text() (b []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for class := range c.classes {
		line := &c.classes[class]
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
		b = fmt.Appendf(b, " tot-mem: %10d, clients: %d\n", line.bytes, line.clients)
	}
	return b
}

// evictClients closes the victims, and runs no further commands of theirs. The caller is on the loop of self, or self is nil. So self is closed at once,
// and the others on their own loops.
func (svc *Service) evictClients(e eviction, self *Session) {
	for _, s := range e.victims {
		svc.log.Info("Evicting client", "client", string((*Session)(nil).appendInfo(nil, s, nil)))
		svc.stats.EvictedClients.Add(1)
		svc.clients.remove(s)
		s.setFlag(flagKilled, true)
		if s == self {
			s.close()
		} else {
			s.loop.post(s.close)
		}
	}
	if e.exhausted {
		svc.log.Warn("Over client maxmemory after evicting all evictable clients")
	}
}

// clientsMemory returns maxmemory-clients in bytes. 0 is no limit.
func clientsMemory(view *conf.View) int64 {
	limit := view.BytesOf("maxmemory-clients", view.Bytes("maxmemory"))
	if limit == 0 {
		return 0
	}
	return max(limit, clientsMemoryMin)
}
