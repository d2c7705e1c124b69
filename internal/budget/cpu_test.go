package budget

import (
	"runtime"
	"testing"
	"time"
)

// The readings of a meter and the collections that update its counters have unrelated times.
func TestCPUDemandIgnoresTimesOfReadings(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	m := CPUMeter{CPUs: 1}
	var now int64
	for i, gap := range []time.Duration{time.Second, cpuIntervalMin, time.Minute} {
		for start := time.Now(); time.Since(start) < 50*time.Millisecond; {
			runtime.Gosched()
		}
		runtime.GC()
		now += int64(gap)
		if demand := m.Demand(now, 0); i > 0 && (demand < 0.2 || demand > 1) {
			t.Errorf("%v after the last reading, a busy process wants %.2f of its CPU", gap, demand)
		}
	}
}

func TestCPUDemandIsOfAllAllowedCPUs(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	m := CPUMeter{CPUs: 4}
	for i := range int64(2) {
		for start := time.Now(); time.Since(start) < 200*time.Millisecond; {
			runtime.Gosched()
		}
		runtime.GC()
		if demand := m.Demand((i+1)*int64(time.Second), 0); i > 0 && demand > 0.5 {
			t.Errorf("a process with one busy processor wants %.2f of four CPUs", demand)
		}
	}
}

func TestCPUDemandLeavesOutExcludedWork(t *testing.T) {
	before := cpuReading{collectedAt: time.Unix(100, 0)}
	for _, c := range []struct {
		cpus                 int
		busy, excluded, want float64 // CPUs
	}{{2, 1, 0, 0.5}, {2, 1.25, 1, 0.25}, {2, 2, 1, 1}, {1, 1, 0.75, 1}, {1, 1, 1, 1}, {1, 0.75, 0.5, 0.5}, {1, 0.5, 1, 0}, {2, 5, 0, 1}} {
		// The readings are one second apart, and their collections two.
		r := cpuReading{int64(time.Second), time.Duration(c.excluded * float64(time.Second)), time.Unix(102, 0), 2 * c.busy}
		if got := r.demandSince(before, c.cpus); got != c.want {
			t.Errorf("%+v: the demand is %v", c, got)
		}
	}
}
