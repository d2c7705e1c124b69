// Package buffers recycles the memory of long requests and log entries. Fresh memory has to be
// zeroed, faulted in and collected, which costs more than the copy that fills it.
//
// # Ownership
//
// A buffer that is reused too early corrupts data silently. So each reader of a Buffer holds a
// reference, or is called by code that does. Releasing one is never required. A holder that is in
// doubt, or on a rare path, drops its reference, and the garbage collector frees the buffer. These
// are all holders that release:
//
//	holder                    from                        until
//	a batch                   its first long request      it is decided, and no proposal is left
//	a connection of a member  a long frame arrives        it reads the next frame
//	the Raft core             it appends the entry        the entry is applied, and leaves its cache
//	a log in memory           it saves a long entry       it trims or replaces the entry
//	an outgoing message       the core creates it         the transport has encrypted it
//
// A proposal and an incoming message pass their reference to the core. The log and the state
// machine read an entry only while the core waits for them. Package clients borrows plain slices,
// which it shares with nobody.
//
// With assertions, released memory is overwritten, and even short entries get buffers.
package buffers

import (
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/internal/invariants"
)

const (
	// BytesMax is the capacity of the largest buffer that is reused.
	BytesMax = 12 << 20

	bytesMin        = 4 << 10 // Go allocates less than this as quickly
	checkedBytesMin = 48      // replaces it with assertions

	freeBytesMax = 24 << 20
	freeMax      = 64          // buffers
	idleMax      = time.Second // a pool that is not used for one to two of these is emptied

	releasedByte = 0xdb
)

// Pool holds unused memory. Any goroutine may use it, and its zero value is ready.
type Pool struct {
	mu        sync.Mutex // is the innermost lock
	free      [][]byte   // the oldest first
	freeBytes int
	wasUsed   bool // since the last call of emptyIfIdle
	hasTimer  bool // emptyIfIdle will be called
}

// Spare returns an empty slice with a capacity of n to 2n bytes, or nil if the pool has none. The
// caller is its only owner.
func (p *Pool) Spare(n int) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, b := range slices.Backward(p.free) { // the newest is the most likely to be in a CPU's cache
		if n <= cap(b) && cap(b) <= 2*n {
			p.remove(i)
			return b
		}
	}
	return nil
}

// Take is Spare, but allocates the slice if necessary.
func (p *Pool) Take(n int) []byte {
	if b := p.Spare(n); b != nil {
		return b
	}
	if n <= BytesMax { // four sizes to each doubling, so that it serves similar lengths later
		step := 1 << max(0, bits.Len(uint(n))-3)
		n = (n + step - 1) / step * step
	}
	return make([]byte, 0, n)
}

// Put takes a slice from its only owner. Nothing may refer to its array any more.
func (p *Pool) Put(b []byte) {
	if invariants.Enabled {
		overwrite(b[:cap(b)])
	}
	if cap(b) > BytesMax {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free, p.freeBytes = append(p.free, b[:0]), p.freeBytes+cap(b)
	for len(p.free) > freeMax || p.freeBytes > freeBytesMax {
		p.remove(0)
	}
	if p.wasUsed = true; !p.hasTimer {
		p.hasTimer = true
		time.AfterFunc(idleMax, p.emptyIfIdle)
	}
}

func (p *Pool) remove(i int) {
	p.freeBytes -= cap(p.free[i])
	p.free = slices.Delete(p.free, i, i+1)
}

func (p *Pool) emptyIfIdle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hasTimer, p.wasUsed = p.wasUsed, false
	if p.hasTimer {
		time.AfterFunc(idleMax, p.emptyIfIdle)
	} else {
		p.free, p.freeBytes = nil, 0
	}
}

func overwrite(b []byte) {
	for n := copy(b, []byte{releasedByte}); n < len(b); n *= 2 {
		copy(b[n:], b[:n])
	}
}

// Buffer is memory of a pool that several holders share. A nil Buffer stands for ordinary memory,
// so Retain and Release do nothing with it.
type Buffer struct {
	Bytes []byte // all of it

	pool       *Pool
	references atomic.Int32 // never rises from 0: reused memory gets a new Buffer
}

// IsWorthwhile reports whether n bytes should get a Buffer.
func IsWorthwhile(n int) bool { return n >= bytesMin || invariants.Enabled && n >= checkedBytesMin }

// Get returns a buffer with one reference and at least n bytes, whose content is undefined. It
// returns nil if p is nil, or if n is not worthwhile.
func (p *Pool) Get(n int) *Buffer {
	if p == nil || !IsWorthwhile(n) {
		return nil
	}
	memory := p.Take(n)
	b := &Buffer{Bytes: memory[:cap(memory)], pool: p}
	b.references.Store(1)
	return b
}

// Suits reports whether an entry of n bytes may keep the buffer. Raft's limits count only those
// bytes, so the rest must stay in proportion.
func (b *Buffer) Suits(n int) bool { return b != nil && 3*n >= len(b.Bytes) }

// Retain adds a reference, and returns b. The caller holds one already.
func (b *Buffer) Retain() *Buffer {
	if b != nil && b.references.Add(1) <= 1 {
		panic("buffers: a released buffer is retained")
	}
	return b
}

// Release ends one reference. After the last one, the memory is reused.
func (b *Buffer) Release() {
	if b == nil {
		return
	}
	switch left := b.references.Add(-1); {
	case left == 0:
		b.pool.Put(b.Bytes)
	case left < 0:
		panic("buffers: a buffer is released twice")
	}
}
