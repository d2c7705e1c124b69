package clients

import (
	"bytes"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/sm"
)

// This file measures how long clients wait, by stage: see docs/latency.md. The requests of one loop
// iteration share their timestamps, so the clock is read per iteration and per batch.

// recordStage counts n requests that spent nanos in a stage. Any goroutine may call it.
func (svc *Service) recordStage(stage diagnostics.LatencyStage, nanos, n int64) {
	svc.stats.StageLatencies.Record(stage, nanos, n)
	svc.stats.LatencyEvents.Observe(stage.String(), nanos)
}

// delayedSyncMin is the duration from which a sync counts in aof_delayed_fsync, as in Redis.
const delayedSyncMin = 2 * time.Second

func (svc *Service) recordSync(took time.Duration) {
	if svc.recordStage(diagnostics.StageFsync, int64(took), 1); took >= delayedSyncMin {
		svc.stats.DelayedSyncs.Add(1)
	}
}

// answeredWrites are writes of one iteration whose replies are built, and not sent yet.
type answeredWrites struct {
	stagedAtNanos     int64
	count             int64
	flushAttempted    bool   // a flush has tried to send the replies
	awaitedSyncNumber uint64 // the last sync for which that flush withheld replies; 0 if none
}

// recordBatch records the stages of this loop's writes in a completed batch.
func (l *loop) recordBatch(local *sm.LocalBatch) {
	first := len(l.unsentWriteReplies)
	for i := range local.Ops {
		op := &local.Ops[i]
		if s := sessionOf(op.ReplyReceiver); s == nil || s.loop != l || op.Kind != sm.OpRequest {
			continue
		}
		if n := len(l.unsentWriteReplies); n == first || l.unsentWriteReplies[n-1].stagedAtNanos != op.StagedAtNanos {
			l.unsentWriteReplies = append(l.unsentWriteReplies, answeredWrites{stagedAtNanos: op.StagedAtNanos})
		}
		l.unsentWriteReplies[len(l.unsentWriteReplies)-1].count++
	}
	t := local.Times
	for _, w := range l.unsentWriteReplies[first:] {
		l.svc.recordStage(diagnostics.StageQueue, max(0, t.ProposedNanos-w.stagedAtNanos), w.count)
		l.svc.recordStage(diagnostics.StageReplication, max(0, t.ApplyStartedNanos-t.ProposedNanos), w.count)
		l.svc.recordStage(diagnostics.StageApply, t.DecidedNanos-t.ApplyStartedNanos, w.count)
	}
}

// recordSentWrites records the total time of the writes whose replies have been sent. It is called
// after each flush.
func (l *loop) recordSentWrites() {
	var now int64
	sent := 0
	for i := range l.unsentWriteReplies {
		w := &l.unsentWriteReplies[i]
		if n := len(l.repliesAwaitingSync); !w.flushAttempted && n > 0 {
			w.awaitedSyncNumber = l.repliesAwaitingSync[n-1].syncNumber
		}
		w.flushAttempted = true
		if i == sent && (len(l.repliesAwaitingSync) == 0 ||
			l.repliesAwaitingSync[0].syncNumber > w.awaitedSyncNumber) {
			sent++
			if now == 0 {
				now = l.svc.mono()
			}
			l.svc.recordStage(diagnostics.StageWrite, now-w.stagedAtNanos, w.count)
		}
	}
	l.unsentWriteReplies = slices.Delete(l.unsentWriteReplies, 0, sent)
}

// onSlowCommand adds a slow write to the slow log while its arguments are still at hand, since most
// ops do not carry them. Apply calls it.
func (svc *Service) onSlowCommand(op *sm.LocalOp, args [][]byte) {
	s, e := sessionOf(op.ReplyReceiver), svc.commands.BySpec[op.Spec]
	if s == nil || e == nil || op.Args != nil || !svc.stats.SlowLog.Wants(op.RunNanos) {
		return
	}
	op.InSlowLog = true
	s.logCommand(&svc.stats.SlowLog, e, asSent(args), op.RunNanos/int64(time.Microsecond), 0)
}

// asSent undoes what asUser and dispatch have done to a command's arguments. It does not modify
// args.
func asSent(args [][]byte) [][]byte {
	if args = command.Unwrap(args); string(args[0]) == command.RevokeAs {
		return [][]byte{[]byte("LEASE"), []byte("REVOKE"), args[2]}
	}
	if name := bytes.TrimLeft(args[0], " "); len(name) < len(args[0]) {
		return append([][]byte{name}, args[1:]...)
	}
	return args
}
