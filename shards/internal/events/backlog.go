// Package events keeps a member's recent keyspace events for the nodes of other shards. It starts
// no goroutine.
package events

import (
	"sort"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/keyspace"
)

// Limits of a backlog. The events of one log entry are never divided, so it may exceed the sizes.
const (
	bytesMax     = 8 << 20          // about 80,000 events
	ageMax       = 30 * time.Second // several failovers
	pageBytesMax = 1 << 20
	textOverhead = 32 // bytes counted for each channel and payload, in addition to its length
)

// Backlog has the events of recent log entries. All members of a group raise the same events at the
// same index, so a reader can continue at any of them. Any goroutine may use it.
type Backlog struct {
	mu           sync.Mutex
	entries      []entry // in the order of the log
	bytes        int
	trimmedIndex uint64        // of the newest entry that was dropped
	appended     chan struct{} // closed by the next entry; nil if nobody waits
}

type entry struct {
	index     uint64
	appliedAt time.Duration // on the caller's monotonic clock
	texts     [][]byte
	bytes     int
}

// Page has the events of consecutive entries.
type Page struct {
	Texts     [][]byte `json:"texts,omitzero"` // channels and payloads alternate
	LastIndex uint64   `json:"last"`           // the next page begins after it
	HasGap    bool     `json:"gap,omitzero"`   // events before these were dropped unread
}

// Append copies the events among the messages of some entries.
func (b *Backlog) Append(list []keyspace.PubSubMessage, now time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.entries) > 0 && (b.bytes > bytesMax || now-b.entries[0].appliedAt > ageMax) {
		b.bytes, b.trimmedIndex = b.bytes-b.entries[0].bytes, b.entries[0].index
		b.entries[0], b.entries = entry{}, b.entries[1:]
	}
	for _, m := range list {
		if !m.IsEvent {
			continue
		}
		if n := len(b.entries); n == 0 || b.entries[n-1].index != m.EntryIndex {
			b.entries = append(b.entries, entry{index: m.EntryIndex, appliedAt: now})
		}
		e := &b.entries[len(b.entries)-1]
		both := append(append(make([]byte, 0, len(m.Channel)+len(m.Payload)), m.Channel...), m.Payload...)
		e.texts = append(e.texts, both[:len(m.Channel)], both[len(m.Channel):])
		size := len(both) + 2*textOverhead
		e.bytes, b.bytes = e.bytes+size, b.bytes+size
		if b.appended != nil {
			close(b.appended)
			b.appended = nil
		}
	}
}

// IndexBefore returns the index after which the entries follow that were applied since a time.
func (b *Backlog) IndexBefore(since time.Duration) uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := sort.Search(len(b.entries), func(i int) bool { return b.entries[i].appliedAt >= since }); i > 0 {
		return b.entries[i-1].index
	}
	return b.trimmedIndex
}

// Read returns the events after an index, and a channel that is closed when more are appended.
func (b *Backlog) Read(after uint64) (Page, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	p := Page{LastIndex: max(after, b.trimmedIndex), HasGap: after < b.trimmedIndex}
	i := sort.Search(len(b.entries), func(i int) bool { return b.entries[i].index > after })
	for size := 0; i < len(b.entries) && size < pageBytesMax; i++ {
		e := &b.entries[i]
		p.Texts, p.LastIndex, size = append(p.Texts, e.texts...), e.index, size+e.bytes
	}
	if b.appended == nil {
		b.appended = make(chan struct{})
	}
	return p, b.appended
}
