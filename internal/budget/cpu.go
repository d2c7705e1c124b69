package budget

import (
	"runtime/metrics"
	"sync"
	"time"
)

// cpuIntervalMin is the time between two readings of a CPUMeter.
const cpuIntervalMin = 500 * time.Millisecond

// CPUMeter measures what share of its CPUs the process wants. That includes the time in which the
// kernel runs other processes instead. Any goroutine may use it.
type CPUMeter struct {
	mu                        sync.Mutex
	measuredAt                int64
	totalSeconds, idleSeconds float64
	demand                    float64
}

// Demand returns the recent share, from 0 to 1. Go updates its counters only with each garbage
// collection, so they can be compared with each other, but not with a clock. Collections are
// frequent enough under a load of writes.
func (m *CPUMeter) Demand(now int64) float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Duration(now-m.measuredAt) >= cpuIntervalMin {
		samples := []metrics.Sample{{Name: "/cpu/classes/total:cpu-seconds"}, {Name: "/cpu/classes/idle:cpu-seconds"}}
		metrics.Read(samples)
		if total, idle := samples[0].Value.Float64(), samples[1].Value.Float64(); total > m.totalSeconds {
			m.demand = 1 - (idle-m.idleSeconds)/(total-m.totalSeconds)
			m.measuredAt, m.totalSeconds, m.idleSeconds = now, total, idle
		}
	}
	return m.demand
}
