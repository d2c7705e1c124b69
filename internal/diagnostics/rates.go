package diagnostics

import "sync"

// rateSamples is how many samples a rate is computed from. There is one sample per second.
const rateSamples = 16

// Rates computes the average traffic per second over the last samples.
type Rates struct {
	mu      sync.Mutex
	samples [rateSamples]Traffic
	next    int
}

// Traffic is a reading of a node's traffic counters.
type Traffic struct {
	At       int64 // monotonic nanoseconds; 0 marks an unused sample
	Commands int64
	Input    int64 // bytes
	Output   int64 // bytes

	FromMembers, ToMembers int64 // bytes
}

// PerSecond is the average traffic per second. All but Commands are in bytes.
type PerSecond struct{ Commands, Input, Output, FromMembers, ToMembers float64 }

// Record adds a sample. The caller calls it once a second.
func (r *Rates) Record(t Traffic) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.samples[r.next] = t
	r.next = (r.next + 1) % rateSamples
}

// Now returns the current rates. They are 0 until there are two samples. They are also 0 after a
// reset of the counters, as long as the oldest sample has a higher count of commands than the
// newest.
func (r *Rates) Now() PerSecond {
	r.mu.Lock()
	defer r.mu.Unlock()
	last := r.samples[(r.next+rateSamples-1)%rateSamples]
	first := r.samples[r.next]
	for i := range rateSamples {
		if first = r.samples[(r.next+i)%rateSamples]; first.At != 0 {
			break
		}
	}
	span := float64(last.At-first.At) / 1e9
	if span <= 0 || last.Commands < first.Commands {
		return PerSecond{}
	}
	return PerSecond{
		Commands: float64(last.Commands-first.Commands) / span,
		Input:    float64(last.Input-first.Input) / span,
		Output:   float64(last.Output-first.Output) / span,

		FromMembers: float64(last.FromMembers-first.FromMembers) / span,
		ToMembers:   float64(last.ToMembers-first.ToMembers) / span,
	}
}
