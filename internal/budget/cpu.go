package budget

import (
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

// cpuIntervalMin is the time between two readings of a CPUMeter.
const cpuIntervalMin = 500 * time.Millisecond

// CPUMeter measures what share of its CPUs the process wants. That includes the time in which the
// kernel runs other processes instead. Any goroutine may use it.
type CPUMeter struct {
	// CPUs is how many the process may use. GOMAXPROCS is lower under a light load.
	CPUs int

	mu     sync.Mutex
	last   cpuReading
	demand float64
}

// cpuReading has totals since the start of the process.
type cpuReading struct {
	nowNanos int64
	excluded time.Duration // until nowNanos

	// Go updates its counters only with each garbage collection. Collections are frequent enough
	// under a load of writes.
	collectedAt time.Time
	busySeconds float64 // until collectedAt
}

// Demand returns the recent share, from 0 to 1. excluded is the total time of some work that counts
// neither as wanted nor as available.
func (m *CPUMeter) Demand(now int64, excluded time.Duration) float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Duration(now-m.last.nowNanos) >= cpuIntervalMin {
		if r := readCPU(now, excluded); r.collectedAt.After(m.last.collectedAt) {
			m.last, m.demand = r, r.demandSince(m.last, m.CPUs)
		}
	}
	return m.demand
}

func readCPU(now int64, excluded time.Duration) cpuReading {
	// The collector uses idle processors if there are any, but does not need them.
	samples := []metrics.Sample{{Name: "/cpu/classes/total:cpu-seconds"}, {Name: "/cpu/classes/idle:cpu-seconds"},
		{Name: "/cpu/classes/gc/mark/idle:cpu-seconds"}}
	var collections debug.GCStats
	metrics.Read(samples)
	debug.ReadGCStats(&collections)
	busySeconds := samples[0].Value.Float64() - samples[1].Value.Float64() - samples[2].Value.Float64()
	return cpuReading{now, excluded, collections.LastGC, busySeconds}
}

func (r cpuReading) demandSince(before cpuReading, cpus int) float64 {
	busy := (r.busySeconds - before.busySeconds) / r.collectedAt.Sub(before.collectedAt).Seconds()
	excluded := float64(r.excluded-before.excluded) / float64(r.nowNanos-before.nowNanos)
	if busy >= float64(cpus) {
		return 1
	}
	excluded = min(excluded, busy)
	return (busy - excluded) / (float64(cpus) - excluded)
}
