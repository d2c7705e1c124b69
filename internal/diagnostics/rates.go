package diagnostics

import "sync"

// rateSamples is how many samples a rate is computed from. There is one sample per second.
const rateSamples = 16

// TrafficRates computes the average traffic per second over the last samples.
type TrafficRates struct {
	mu              sync.Mutex
	samples         [rateSamples]Traffic
	nextSampleIndex int
}

// Traffic is a reading of a node's traffic counters.
type Traffic struct {
	AtNanos     int64 // monotonic nanoseconds; 0 marks an unused sample
	Commands    int64
	InputBytes  int64 // bytes
	OutputBytes int64 // bytes

	BytesFromMembers, BytesToMembers int64 // bytes
	LoopCycles, LoopNanos            int64
}

// TrafficPerSecond is the average traffic per second.
type TrafficPerSecond struct{ Commands, InputBytes, OutputBytes, BytesFromMembers, BytesToMembers, LoopCycles, LoopNanos float64 }

// Record adds a sample. The caller calls it once a second.
func (r *TrafficRates) Record(t Traffic) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.samples[r.nextSampleIndex] = t
	r.nextSampleIndex = (r.nextSampleIndex + 1) % rateSamples
}

// Now returns the current rates. They are 0 until there are two samples. They are also 0 after a
// reset of the counters, as long as the oldest sample has a higher count of commands than the
// newest.
func (r *TrafficRates) Now() TrafficPerSecond {
	r.mu.Lock()
	defer r.mu.Unlock()
	last := r.samples[(r.nextSampleIndex+rateSamples-1)%rateSamples]
	first := r.samples[r.nextSampleIndex]
	for i := range rateSamples {
		if first = r.samples[(r.nextSampleIndex+i)%rateSamples]; first.AtNanos != 0 {
			break
		}
	}
	span := float64(last.AtNanos-first.AtNanos) / 1e9
	if span <= 0 || last.Commands < first.Commands {
		return TrafficPerSecond{}
	}
	return TrafficPerSecond{
		Commands:    float64(last.Commands-first.Commands) / span,
		InputBytes:  float64(last.InputBytes-first.InputBytes) / span,
		OutputBytes: float64(last.OutputBytes-first.OutputBytes) / span,

		BytesFromMembers: float64(last.BytesFromMembers-first.BytesFromMembers) / span,
		BytesToMembers:   float64(last.BytesToMembers-first.BytesToMembers) / span,
		LoopCycles:       float64(max(0, last.LoopCycles-first.LoopCycles)) / span,
		LoopNanos:        float64(max(0, last.LoopNanos-first.LoopNanos)) / span,
	}
}
