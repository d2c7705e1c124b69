package sm

// The node that proposed a batch measures how long each of its ops takes, for statistics and the
// slow log. It uses Options.MonotonicNanos, and stores the results only in the ops, so they cannot
// affect the state or a reply.

// startStopwatch makes the next lap begin now.
func (x *batchExecutor) startStopwatch() {
	if x.local != nil && x.machine.o.MonotonicNanos != nil {
		x.lapStartNanos = x.machine.o.MonotonicNanos()
	}
}

// lap returns the nanoseconds since the previous lap, or 0 without a clock.
func (x *batchExecutor) lap() int64 {
	start := x.lapStartNanos
	x.startStopwatch()
	return x.lapStartNanos - start
}

// SlowCommandNanos is the duration from which Options.OnSlowCommand is called.
const SlowCommandNanos = 1_000_000

// timeRequest records the duration of the request that has just run.
func (x *batchExecutor) timeRequest(op *LocalOp) {
	op.RunNanos = x.lap()
	if op.RunNanos >= SlowCommandNanos && x.requestKind == requestCommand && op.LargeState == nil && x.machine.o.OnSlowCommand != nil {
		x.machine.o.OnSlowCommand(op, x.args)
	}
}
