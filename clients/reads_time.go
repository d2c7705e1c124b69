package clients

import (
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// lapMax is how many reads may share one reading of the clock.
const lapMax = 16

// stopwatch times reads, and counts them in the statistics. To read the clock and to raise the counters takes a tenth as long as a GET. So successive
// reads of one fast command form a lap, and each gets an equal share of its time. Any other read is a lap by itself.
type stopwatch struct {
	since int64 // monotonic nanoseconds: the end of the previous lap
	slow  int64 // nanoseconds of all laps that took slowRead or more for each read

	entry *entry // of the reads in the present lap
	n     int
	ops   [lapMax]*readOp
}

// begin is called before a read. e is nil if the read is no command.
func (w *stopwatch) begin(svc *Service, e *entry) {
	if e != w.entry {
		w.lap(svc)
		w.entry = e
	}
}

// add is called behind a read, with its reply.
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

// skip is called behind a read that is counted elsewhere, such as one that has to run again on the pool.
func (w *stopwatch) skip(svc *Service) {
	if w.n > 0 {
		w.lap(svc)
		return
	}
	w.read(svc, 1)
}

// lap counts the reads since the previous lap, and returns the nanoseconds of each.
func (w *stopwatch) lap(svc *Service) (nanos int64) {
	if w.n == 0 {
		return 0
	}
	ops := w.ops[:w.n]
	nanos, w.n = w.read(svc, int64(len(ops))), 0
	svc.count(w.entry, nanos, int64(len(ops)))
	if svc.weighs(&svc.stats.Slow, int(nanos)) {
		for _, op := range ops {
			op.s.noteTime(op.entry, op.args, nanos)
		}
	}
	clear(ops)
	return nanos
}

// read reads the clock behind so many reads, and returns the nanoseconds of each.
func (w *stopwatch) read(svc *Service, reads int64) (nanos int64) {
	now := svc.mono()
	if nanos = (now - w.since) / reads; nanos >= slowRead {
		w.slow += now - w.since
	}
	w.since = now
	return nanos
}
