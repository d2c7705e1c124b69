// Package clientmemory adds up the memory of all clients. While they use more than
// maxmemory-clients, it chooses the largest ones to be closed.
//
// Without maxmemory-clients a fallback limit applies, because clients that read nothing are
// harmless individually but could together exhaust the process's memory. The fallback closes only
// large clients, and always leaves one of them: a single client has its own limits.
//
// It starts no goroutine, and any may use a Total.
package clientmemory

import (
	"cmp"
	"fmt"
	"math/bits"
	"sync"
)

// largeClientBytes is more than a client uses if it has no unread replies or unfinished commands.
const largeClientBytes = 256 << 10

// A client's class is the lowest power of two above its memory, as in Redis.
const (
	clientClassFirst = 15 // below 32 KiB
	clientClassLast  = 33 // from 4 GiB on
	clientClasses    = clientClassLast - clientClassFirst + 1
)

func clientClass(bytes int64) int {
	return min(max(bits.Len64(uint64(bytes)), clientClassFirst), clientClassLast) - clientClassFirst
}

// Total adds up the memory of all clients, and chooses the clients to close. C is the type
// of a client, which this package does not look into.
type Total[C any] struct {
	mu                sync.Mutex // no other lock is taken while it is held
	limitBytes        int64      // 0 is no limit
	usesFallbackLimit bool       // limitBytes is the fallback, not maxmemory-clients
	totalBytes        int64
	overLimit         bool // above the limit, and no client is left that may be closed
	sizeClasses       [clientClasses]clientSizeClass[C]
}

// clientSizeClass lists the evictable clients of one class, in the order in which they entered the
// class.
type clientSizeClass[C any] struct {
	first, last *Use[C]
	clientCount int
	bytes       int64
}

// Use is the record of one client. Total.mu guards the unexported fields.
type Use[C any] struct {
	Client          C
	noEvict         bool
	countedBytes    int64
	sizeClassIndex  int
	inSizeClassList bool // the session is in the list of its class
	noLongerCounted bool // the session is not counted any more
	prev, next      *Use[C]
}

// Eviction says which clients to close.
type Eviction[C any] struct {
	Victims        []C  // largest class first; Total does not count them any more
	StillOverLimit bool // the remaining clients are not evictable and still exceed the limit; set only on the transition
}

// Update records a new measurement of s, and returns the clients to close as a result. isCounted
// is false if s has ended, or is among them.
func (c *Total[C]) Update(s *Use[C], bytes int64) (e Eviction[C], isCounted bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.noLongerCounted {
		return e, false
	}
	grows := bytes > s.countedBytes
	c.totalBytes += bytes - s.countedBytes
	c.unlink(s, clientClass(bytes))
	s.countedBytes = bytes
	c.link(s)
	if grows {
		e = c.selectVictims()
	}
	return e, !s.noLongerCounted
}

// unlink subtracts the bytes of s from its class. It also removes s from the class's list, unless
// class, the next class of s, is the same.
func (c *Total[C]) unlink(s *Use[C], class int) {
	if !s.inSizeClassList {
		return
	}
	bucket := &c.sizeClasses[s.sizeClassIndex]
	bucket.bytes -= s.countedBytes
	if class == s.sizeClassIndex {
		return
	}
	bucket.clientCount--
	if s.prev != nil {
		s.prev.next = s.next
	} else {
		bucket.first = s.next
	}
	if s.next != nil {
		s.next.prev = s.prev
	} else {
		bucket.last = s.prev
	}
	s.prev = nil
	s.next = nil
	s.inSizeClassList = false
}

// link adds the bytes of s to its class, and appends s to the class's list if it is in none. It
// does nothing if s is not evictable.
func (c *Total[C]) link(s *Use[C]) {
	if s.noEvict {
		return
	}
	if class := clientClass(s.countedBytes); !s.inSizeClassList {
		s.sizeClassIndex, s.inSizeClassList = class, true
		bucket := &c.sizeClasses[class]
		s.prev = bucket.last
		if s.prev != nil {
			s.prev.next = s
		} else {
			bucket.first = s
		}
		bucket.last = s
		bucket.clientCount++
	}
	c.sizeClasses[s.sizeClassIndex].bytes += s.countedBytes
}

// Remove forgets a session that has ended.
func (c *Total[C]) Remove(s *Use[C]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop(s)
}

// noClass makes unlink remove a session from whichever list it is in.
const noClass = -1

// drop stops counting s. The caller holds mu.
func (c *Total[C]) drop(s *Use[C]) {
	if !s.noLongerCounted {
		c.unlink(s, noClass)
		c.totalBytes -= s.countedBytes
		s.noLongerCounted = true
	}
}

// selectVictims chooses clients to close until the rest are below the limit, starting with the
// largest class. The caller holds mu.
func (c *Total[C]) selectVictims() (e Eviction[C]) {
	if c.limitBytes == 0 || c.totalBytes < c.limitBytes {
		c.overLimit = false
		return e
	}
	for class := clientClasses - 1; class >= 0; class-- {
		for bucket := &c.sizeClasses[class]; bucket.first != nil && c.totalBytes >= c.limitBytes &&
			(!c.usesFallbackLimit || c.countLarge() > 1); {
			e.Victims = append(e.Victims, bucket.first.Client)
			c.drop(bucket.first)
		}
	}
	was := c.overLimit
	c.overLimit = c.totalBytes >= c.limitBytes
	e.StillOverLimit = c.overLimit && !was && !c.usesFallbackLimit
	return e
}

// countLarge returns how many evictable clients use largeClientBytes or more. The caller holds mu.
func (c *Total[C]) countLarge() (n int) {
	for _, bucket := range c.sizeClasses[clientClass(largeClientBytes):] {
		n += bucket.clientCount
	}
	return n
}

// SetLimit sets the limit, and returns the clients to close as a result. If limit is 0, fallback
// applies; if both are 0, there is no limit.
func (c *Total[C]) SetLimit(limit, fallback int64) Eviction[C] {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limitBytes, c.usesFallbackLimit = cmp.Or(limit, fallback), limit == 0
	return c.selectVictims()
}

// SetNoEvict implements CLIENT NO-EVICT: while it is on, s may not be closed for its memory.
func (c *Total[C]) SetNoEvict(s *Use[C], on bool) (e Eviction[C]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.noLongerCounted {
		return e
	}
	c.unlink(s, noClass)
	s.noEvict = on
	c.link(s)
	return c.selectVictims()
}

// Bytes returns the memory of all clients.
func (c *Total[C]) Bytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.totalBytes
}

// DebugText returns the reply of DEBUG CLIENT-EVICTION.
func (c *Total[C]) DebugText() (b []byte) {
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
