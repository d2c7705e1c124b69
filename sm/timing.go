package sm

// The node that proposed a batch measures how long each of its ops takes, for statistics and the
// slow log. It uses Options.Mono, and stores the results only in the ops, so they cannot affect the
// state or a reply.

// startStopwatch makes the next lap begin now.
func (x *execution) startStopwatch() {
	if x.local != nil && x.m.o.Mono != nil {
		x.lapStart = x.m.o.Mono()
	}
}

// lap returns the nanoseconds since the previous lap, or 0 without a clock.
func (x *execution) lap() int64 {
	start := x.lapStart
	x.startStopwatch()
	return x.lapStart - start
}

// SlowCommandNanos is the duration from which Options.OnSlowCommand is called.
const SlowCommandNanos = 1_000_000

// timeRequest records the duration of the request that has just run.
func (x *execution) timeRequest(op *LocalOp) {
	op.Nanos = x.lap()
	if op.Nanos >= SlowCommandNanos && x.kind == requestCommand && op.Large == nil && x.m.o.OnSlowCommand != nil {
		x.m.o.OnSlowCommand(op, x.args)
	}
}
