package members

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/internal/nodeid"
)

// Members tell each other which keys their clients read, so that each of them evicts the keys that
// nobody reads: see keyspace.Space.TakeReads. The samples travel in the answers to RAFT HELLO. A
// lost one only makes eviction less exact. The leader passes the samples of each local member on to
// the other local members.

const (
	// readsInterval is the least time between two samples. It limits what a member sends to about
	// 200 KB a second.
	readsInterval = 90 * time.Millisecond

	readsAgeMax = 2 * roundInterval // older samples are dropped

	// relayedReadBytesMax limits the samples that the leader passes on in one answer. It chooses
	// them at random, and the last one may exceed the limit.
	relayedReadBytesMax = 128 << 10
)

// readSampleLog holds this node's recent samples of reads. The zero value is ready for use.
type readSampleLog struct {
	mu                    sync.Mutex
	samples               []readSample     // oldest first
	lastSampledNanos      int64            // monotonic nanoseconds, of the last attempt
	sentUpToNanosByMember map[uint64]int64 // for each member, the time of the newest sample that it has got
}

type readSample struct {
	takenAtNanos int64 // monotonic nanoseconds
	encodedKeys  []byte
	sourceID     uint64 // the local member that has taken it; 0 for this node
}

// SampleReads saves the keys that were read since the last call, for the other members. One
// goroutine calls it, about ten times a second.
func (g *Group) SampleReads() {
	now := g.Clock.Mono()
	if now-g.readSamples.lastSampledNanos < int64(readsInterval) {
		return
	}
	g.readSamples.lastSampledNanos = now
	var reads []byte
	if len(g.machine.Members()) > 1 {
		if g.machine.RLock() {
			reads = g.machine.Space().TakeReads(g.Clock.Estimate())
		}
		g.machine.RUnlock()
	}
	g.readSamples.add(now, reads)
}

func (l *readSampleLog) add(now int64, reads []byte) { l.addFrom(0, now, reads) }

func (l *readSampleLog) addFrom(source uint64, now int64, reads []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.samples = slices.DeleteFunc(l.samples, func(s readSample) bool { return now-s.takenAtNanos > int64(readsAgeMax) })
	if n := len(l.samples); n > 0 {
		now = max(now, l.samples[n-1].takenAtNanos+1)
	}
	if len(reads) > 0 {
		l.samples = append(l.samples, readSample{now, reads, source})
	}
}

// unsent returns the samples that a member has not got yet.
func (l *readSampleLog) unsent(node uint64) (reads []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sentUpToNanosByMember == nil {
		l.sentUpToNanosByMember = map[uint64]int64{}
	}
	var relayed [][]byte
	for _, s := range l.samples {
		if s.takenAtNanos <= l.sentUpToNanosByMember[node] {
			continue
		}
		if l.sentUpToNanosByMember[node] = s.takenAtNanos; s.sourceID == 0 {
			reads = append(reads, s.encodedKeys...)
		} else if nodeid.IsLocal(node) && s.sourceID != node {
			relayed = append(relayed, s.encodedKeys)
		}
	}
	ownBytes := len(reads)
	for _, i := range rand.Perm(len(relayed)) {
		if len(reads)-ownBytes < relayedReadBytesMax {
			reads = append(reads, relayed[i]...)
		}
	}
	return reads
}

func (l *readSampleLog) forget(node uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.sentUpToNanosByMember, node)
}

// applyReads counts the reads in another member's answer as accesses on this node.
func (g *Group) applyReads(h *HelloReply) {
	reads := h.SampledReadKeys
	h.SampledReadKeys = ""
	if reads == "" { // the answer is kept, but its reads are not needed again
		return
	}
	defer g.machine.RUnlock()
	if g.machine.RLock() {
		g.machine.Space().ApplyReads([]byte(reads), g.Clock.Estimate())
	}
}
