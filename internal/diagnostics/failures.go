package diagnostics

import (
	"bytes"
	"fmt"
	"strings"
	"sync/atomic"
	"time"
)

// Failure is a reason for which a client was not served, and which is not the client's mistake.
type Failure int

// The failures. failureKinds describes them.
const (
	OutOfMemory Failure = iota
	OutOfSpace
	NoQuorum
	UnknownOutcome
	Overloaded
	BusyScript
	ShardDown
	SlotsMoving
	Loading
	TooManyClients
	NoDescriptor
	ClientEvicted
	ClientGaveUp
	failureCount
)

type failureKind struct {
	// replyPrefixes are longer than the error code, since scripts reply with codes such as BUSY for
	// their own purposes.
	replyPrefixes []string
	description   string // follows a count
}

var failureKinds = [failureCount]failureKind{
	OutOfMemory: {[]string{"OOM command not allowed", "OOM allow-oom"}, "requests got OOM: delete keys, raise maxmemory, or choose a " +
		"maxmemory-policy that can evict them (the volatile ones need keys with a TTL)"},
	OutOfSpace: {[]string{"NOSPACE a member's", "NOSPACE the members", "NOSPACE free disk", "NOSPACE command not"},
		"requests got NOSPACE: delete and compact, or add space"},
	NoQuorum:       {[]string{"NOQUORUM no quorum"}, "requests got NOQUORUM: check the members' disks and links"},
	UnknownOutcome: {[]string{"TIMEOUT outcome unknown"}, "writes got TIMEOUT: check the members' disks and links"},
	Overloaded:     {[]string{"BUSY this node"}, "writes got BUSY, because they arrive faster than this member applies them"},
	BusyScript:     {[]string{"BUSY Redis is busy"}, "requests got BUSY, because a script was running"},
	ShardDown:      {[]string{"CLUSTERDOWN "}, "requests got CLUSTERDOWN: see RAFT SHARD LIST"},
	SlotsMoving:    {[]string{"TRYAGAIN slots are"}, "requests got TRYAGAIN, because their slots were moving"},
	Loading:        {[]string{"LOADING Redoubt"}, "requests got LOADING, because this member was copying the data"},
	TooManyClients: {nil, "connections were refused: raise maxclients, or look for leaked connections in CLIENT LIST"},
	NoDescriptor:   {nil, "connections could not be accepted: check the limits on open files"},
	ClientEvicted:  {nil, "clients were disconnected, because all clients together use too much memory: see maxmemory-clients"},
	ClientGaveUp:   {nil, "clients disconnected after waiting in vain for their reply: see LATENCY DOCTOR and SLOWLOG"},
}

// Failures of one kind are persistent if they occur in failureSamplesMin samples, over at least
// failureSpanMin. So neither a failover nor a burst counts. They have ended when there was none for
// twice the longest gap between them, within the bounds below: soon for busy clients, later for a
// client that tries every ten seconds.
const (
	failureSamplesMin = 5
	failureSpanMin    = 10 * time.Second
	failureGapMin     = 3 * time.Second
	failureGapMax     = 15 * time.Second // above the default write-timeout
)

// Failures counts failures where replies and connections leave the node. The zero value is ready.
// Any goroutine may count, and one calls Sample and Discard.
type Failures struct {
	unsampled [failureCount]atomic.Int64
	series    [failureCount]failureSeries
}

// failureSeries is a run of samples with failures of one kind.
type failureSeries struct {
	first, last, longestGap time.Duration
	samples                 int
	count                   int64
}

// Count counts one failure.
func (f *Failures) Count(kind Failure) { f.unsampled[kind].Add(1) }

// CountReply counts an error reply, without its "-", if it reports a failure.
func (f *Failures) CountReply(text []byte) {
	text = bytes.TrimPrefix(text, []byte("EXECABORT Transaction discarded because of: "))
	if bytes.Contains(text, []byte("'database-maxmemory'")) { // one database is full, and the node is well
		return
	}
	for kind := range failureCount {
		for _, prefix := range failureKinds[kind].replyPrefixes {
			if len(text) >= len(prefix) && string(text[:len(prefix)]) == prefix {
				f.Count(kind)
				return
			}
		}
	}
}

// Discard forgets the failures since the last sample.
func (f *Failures) Discard() {
	for kind := range failureCount {
		f.unsampled[kind].Store(0)
	}
}

// Sample is called once a second, with monotonic time. It describes the persistent failures, or
// returns "" if there are none.
func (f *Failures) Sample(now time.Duration) string {
	var reasons []string
	for kind := range failureCount {
		s := &f.series[kind]
		if s.add(f.unsampled[kind].Swap(0), now); s.isPersistent(now) {
			reasons = append(reasons, fmt.Sprintf("in the last %s, %d %s",
				(now-s.first).Round(time.Second), s.count, failureKinds[kind].description))
		}
	}
	return strings.Join(reasons, "; ")
}

func (s *failureSeries) add(count int64, now time.Duration) {
	if count == 0 {
		return
	}
	if s.samples == 0 || now-s.last > failureGapMax {
		*s = failureSeries{first: now, last: now}
	}
	s.longestGap, s.last = max(s.longestGap, now-s.last), now
	s.samples++
	s.count += count
}

func (s *failureSeries) isPersistent(now time.Duration) bool {
	return s.samples >= failureSamplesMin && s.last-s.first >= failureSpanMin &&
		now-s.last <= min(max(2*s.longestGap, failureGapMin), failureGapMax)
}
