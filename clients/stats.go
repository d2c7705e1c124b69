package clients

import (
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/sm"
)

// recordCommand counts one run of a command that took nanos, and adds it to the slow log if it was
// slow.
func (svc *Service) recordCommand(s *Session, e *entry, args [][]byte, nanos int64, failed bool) {
	svc.countRuns(e, nanos, 1)
	if failed {
		e.stats.Failed.Add(1)
	}
	if svc.wantsSample(&svc.stats.Slow, int(nanos)) {
		s.noteTime(e, args, nanos)
	}
}

// countRuns adds runs of a command that took nanos each.
func (svc *Service) countRuns(e *entry, nanos, runs int64) {
	svc.stats.Commands.Add(runs)
	e.stats.Calls.Add(runs)
	e.stats.Nanos.Add(nanos * runs)
	if svc.histograms.Load() {
		e.stats.Latency.Record(nanos, runs)
	}
	if svc.latency.Wants(nanos) {
		name := "command"
		if e.Flags&command.Fast != 0 {
			name = "fast-command" // Redis' names of the events
		}
		svc.latency.Record(name, diagnostics.LatencySample{At: time.Now().Unix(), Millis: nanos / int64(time.Millisecond)})
	}
}

// tally adds up successive quick writes of the same command while a loop delivers the replies of a
// batch. Then one call of countRuns serves them all, with their mean duration.
type tally struct {
	spec   *command.Spec
	entry  *entry // nil if the server has no entry for spec
	nanos  int64  // of all runs
	runs   int64
	failed int64
}

// talliedNanosMax is the duration from which a write is counted by itself, so that it stands out in
// the percentiles.
const talliedNanosMax = int64(20 * time.Microsecond)

// recordWrite counts one write of an applied batch. endTally must be called after the last one.
func (l *loop) recordWrite(s *Session, op *sm.LocalOp, failed bool) {
	t := &l.tally
	if op.Spec != t.spec {
		l.endTally()
		t.spec, t.entry = op.Spec, l.svc.bySpec[op.Spec]
	}
	if t.entry == nil {
		return
	}
	if failed {
		t.failed++
	}
	if op.Nanos < talliedNanosMax {
		t.runs, t.nanos = t.runs+1, t.nanos+op.Nanos
	} else {
		l.svc.countRuns(t.entry, op.Nanos, 1)
	}
	if !op.InSlowLog && l.svc.wantsSample(&l.svc.stats.Slow, int(op.Nanos)) {
		s.noteTime(t.entry, op.Args, op.Nanos)
	}
}

// endTally adds the tally to the counters, and empties it.
func (l *loop) endTally() {
	t := &l.tally
	if t.runs > 0 {
		l.svc.countRuns(t.entry, t.nanos/t.runs, t.runs)
	}
	if t.failed > 0 {
		t.entry.stats.Failed.Add(t.failed)
	}
	l.tally = tally{}
}

func secondsOf(n int64) time.Duration { return time.Duration(n) * time.Second }

// Counts describes the clients of a node at one moment.
type Counts struct {
	Connected, Blocked, Paused, Tracking int   // clients
	Channels, Patterns, ShardChannels    int   // names that have subscribers
	Bytes                                int64 // memory of all clients
	LargeInBackground, LargeInApply      int64 // large requests so far

	// These take longer, so they are computed on demand.
	Buffers func() (input, output int64)       // bytes in the largest buffers
	Tracked func() (keys, items, prefixes int) // what clients have in their caches
	Classes func() []byte                      // the reply of DEBUG CLIENT-EVICTION
}

// Count returns the current counts. Any goroutine may call it.
func (svc *Service) Count() Counts {
	return Counts{
		Connected: svc.clients.len(), Blocked: int(svc.waiters.blocked.Load()), Paused: svc.pause.parkedCount(),
		Tracking: int(svc.hub.caches.Len()),
		Channels: svc.hub.len(byChannel), Patterns: svc.hub.len(byPattern), ShardChannels: svc.hub.len(byShard),
		Bytes:             svc.clientMemory.bytes(),
		LargeInBackground: svc.large.InBackground.Load(), LargeInApply: svc.large.InApply.Load(),
		Buffers: svc.clients.largestBuffers, Tracked: svc.hub.caches.Count, Classes: svc.clientMemory.debugText,
	}
}
