package clients

import (
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// lapMax is how many reads may share one reading of the clock.
const lapMax = 16

// stopwatch times reads, and adds them to the statistics. Reading the clock and incrementing the
// counters takes a tenth as long as a GET. So consecutive reads of one fast command form a lap, and
// each gets an equal share of its time. Any other read is a lap by itself.
type stopwatch struct {
	since     int64 // monotonic nanoseconds: the end of the previous lap
	slowNanos int64 // total of all laps that took slowRead or more per read

	entry *entry // the command of the reads in the current lap
	n     int
	ops   [lapMax]*readOp
}

// begin is called before a read. e is nil if the read is not a command.
func (w *stopwatch) begin(svc *Service, e *entry) {
	if e != w.entry {
		w.lap(svc)
		w.entry = e
	}
}

// add is called after a read, with its reply.
func (w *stopwatch) add(svc *Service, op *readOp, v resp.Value) {
	if v.IsError() {
		op.entry.stats.Failed.Add(1)
	}
	w.ops[w.n] = op
	w.n++
	if stats := svc.stats.Slots.Load(); stats != nil {
		countReply(stats, op.entry.Spec, op.args, w.lap(svc), len(v.Encode(op.proto)))
	} else if w.n == lapMax || op.entry.Flags&command.Fast == 0 {
		w.lap(svc)
	}
}

// skip is called after a read that is counted elsewhere, such as one that has to run again on the
// pool.
func (w *stopwatch) skip(svc *Service) {
	if w.n > 0 {
		w.lap(svc)
		return
	}
	w.readClock(svc, 1)
}

// lap counts the reads since the previous lap, and returns the nanoseconds of each.
func (w *stopwatch) lap(svc *Service) (nanos int64) {
	if w.n == 0 {
		return 0
	}
	ops := w.ops[:w.n]
	nanos, w.n = w.readClock(svc, int64(len(ops))), 0
	svc.countRuns(w.entry, nanos, int64(len(ops)))
	if svc.wantsSample(&svc.stats.Slow, int(nanos)) {
		for _, op := range ops {
			op.s.noteTime(op.entry, op.args, nanos)
		}
	}
	clear(ops)
	return nanos
}

// readClock reads the clock after the given number of reads, and returns the nanoseconds per read.
func (w *stopwatch) readClock(svc *Service, reads int64) (nanos int64) {
	now := svc.mono()
	if nanos = (now - w.since) / reads; nanos >= slowRead {
		w.slowNanos += now - w.since
	}
	w.since = now
	return nanos
}
