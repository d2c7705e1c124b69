package budget

import (
	"runtime/metrics"
	"sync"
	"time"
)

// cpuIntervalMin is the time over which a CPUMeter averages.
const cpuIntervalMin = 500 * time.Millisecond

// CPUMeter measures how many CPUs the process wants. That includes the time in which the kernel
// runs other processes instead. Any goroutine may use it.
type CPUMeter struct {
	mu          sync.Mutex
	measuredAt  int64
	busySeconds float64
	demand      float64
}

// Demand returns the recent number of CPUs. Go updates its counters only with each garbage
// collection, which is frequent enough under a load of writes.
func (m *CPUMeter) Demand(now int64) float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if elapsed := time.Duration(now - m.measuredAt); elapsed >= cpuIntervalMin {
		samples := []metrics.Sample{{Name: "/cpu/classes/total:cpu-seconds"}, {Name: "/cpu/classes/idle:cpu-seconds"}}
		metrics.Read(samples)
		if busy := samples[0].Value.Float64() - samples[1].Value.Float64(); busy > m.busySeconds {
			m.demand, m.busySeconds, m.measuredAt = (busy-m.busySeconds)/elapsed.Seconds(), busy, now
		}
	}
	return m.demand
}
