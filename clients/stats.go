package clients

import (
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/budget"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// recordCommand counts one run of a command that took nanos, and adds it to the slow log if it was
// slow.
func (svc *Service) recordCommand(s *Session, e *commandEntry, args [][]byte, nanos int64, failed bool) {
	svc.countRuns(e, nanos, 1)
	if failed {
		e.stats.FailedCalls.Add(1)
	}
	if svc.wantsSample(&svc.stats.SlowLog, int(nanos)) {
		s.noteTime(e, args, nanos)
	}
}

// countRuns adds runs of a command that took nanos each.
func (svc *Service) countRuns(e *commandEntry, nanos, runs int64) {
	svc.stats.TotalCommands.Add(runs)
	e.stats.Calls.Add(runs)
	e.stats.TotalNanos.Add(nanos * runs)
	if svc.latencyTrackingOn.Load() {
		e.stats.Latency.Record(nanos, runs)
	}
	if svc.stats.LatencyEvents.Wants(nanos) {
		name := "command"
		if e.Flags&command.Fast != 0 {
			name = "fast-command" // Redis' names of the events
		}
		svc.stats.LatencyEvents.Observe(name, nanos)
	}
}

// commandStatsTally adds up successive quick writes of the same command while a loop delivers the
// replies of a batch. Then one call of countRuns serves them all, with their mean duration.
type commandStatsTally struct {
	spec        *command.Spec
	cmd         *commandEntry
	totalNanos  int64 // of all runs
	runCount    int64
	failedCount int64
}

// talliedNanosMax is the duration from which a write is counted by itself, so that it stands out in
// the percentiles.
const talliedNanosMax = int64(20 * time.Microsecond)

// recordWrite counts one write of an applied batch. endTally must be called after the last one.
func (l *loop) recordWrite(s *Session, op *sm.LocalOp, failed bool) {
	t := &l.writeTally
	if op.Spec != t.spec {
		l.endTally()
		t.spec, t.cmd = op.Spec, l.svc.commandsBySpec[op.Spec]
	}
	if failed {
		t.failedCount++
	}
	if op.RunNanos < talliedNanosMax {
		t.runCount, t.totalNanos = t.runCount+1, t.totalNanos+op.RunNanos
	} else {
		l.svc.countRuns(t.cmd, op.RunNanos, 1)
	}
	if !op.InSlowLog && l.svc.wantsSample(&l.svc.stats.SlowLog, int(op.RunNanos)) {
		s.noteTime(t.cmd, op.Args, op.RunNanos)
	}
}

// endTally adds the tally to the counters, and empties it.
func (l *loop) endTally() {
	t := &l.writeTally
	if t.runCount > 0 {
		l.svc.countRuns(t.cmd, t.totalNanos/t.runCount, t.runCount)
	}
	if t.failedCount > 0 {
		t.cmd.stats.FailedCalls.Add(t.failedCount)
	}
	l.writeTally = commandStatsTally{}
}

func secondsOf(n int64) time.Duration { return time.Duration(n) * time.Second }

// ClientStats describes the clients of a node at one moment.
type ClientStats struct {
	ConnectedClients, BlockedClients, PausedClients, TrackingClients int // clients
	BlockedWithTimeout                                               int
	PubSubChannels, PubSubPatterns, ShardChannels                    int   // names that have subscribers
	MemoryBytes                                                      int64 // memory of all clients
	LargeRequestsInBackground, LargeRequestsInApply                  int64 // large requests so far
	Admission                                                        budget.Stats

	// These take longer, so they are computed on demand.
	LargestBuffers      func() (input, output int64)       // bytes in the largest buffers
	TrackingTableSizes  func() (keys, items, prefixes int) // what clients have in their caches
	DescribeSizeClasses func() []byte                      // the reply of DEBUG CLIENT-EVICTION

	SubscribersAndWatchers func() (subscribers, watchers, watchedKeys int)
	BlockingKeys           func() (all, withGroups int)
}

// Count returns the current counts. Any goroutine may call it.
func (svc *Service) Count() ClientStats {
	return ClientStats{
		ConnectedClients: svc.clients.len(), BlockedClients: int(svc.blockedClients.blockedCount.Load()),
		PausedClients:   svc.pause.parkedCount(),
		TrackingClients: int(svc.pubSub.clientCaches.Len()),
		PubSubChannels:  svc.pubSub.len(byChannel), PubSubPatterns: svc.pubSub.len(byPattern), ShardChannels: svc.pubSub.len(byShard),
		Admission:                 svc.admission.stats(),
		MemoryBytes:               svc.clientMemory.bytes(),
		LargeRequestsInBackground: svc.largeWriteRunner.JobsRunInBackground.Load(),
		LargeRequestsInApply:      svc.largeWriteRunner.JobsRunInApply.Load(),
		LargestBuffers:            svc.clients.largestBuffers, TrackingTableSizes: svc.pubSub.clientCaches.Count,
		DescribeSizeClasses: svc.clientMemory.debugText, SubscribersAndWatchers: svc.clients.subscribersAndWatchers,
		BlockingKeys: svc.blockedClients.keyCounts, BlockedWithTimeout: int(svc.blockedClients.timedCount.Load()),
	}
}

// countError counts an error reply for INFO and for the node's health; spec may be nil.
func (svc *Service) countError(spec *command.Spec, text []byte) {
	svc.stats.Failures.CountReply(text)
	svc.countErrorCode(spec, text)
}

// countErrorCode counts an error reply by its code. A text without a code counts as ERR. Scripts
// invent their own codes, so for them any first word is one, as in Redis.
func (svc *Service) countErrorCode(spec *command.Spec, text []byte) {
	code := resp.ErrorCode(string(text))
	if code == "" || code == "EOF" { // "EOF while parsing" is about a JSON text
		code = "ERR"
	}
	if spec != nil && spec.ScriptSource != 0 {
		code, _, _ = strings.Cut(string(text), " ")
		code = strings.TrimRight(code, "\r\n")
	}
	svc.stats.ErrorReply(code)
}
