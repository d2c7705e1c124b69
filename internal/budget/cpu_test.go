package budget

import (
	"runtime"
	"testing"
	"time"
)

// The readings of a meter and the collections that update its counters have unrelated times.
func TestCPUDemandIgnoresTimesOfReadings(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var m CPUMeter
	var now int64
	for i, gap := range []time.Duration{time.Second, cpuIntervalMin, time.Minute} {
		for start := time.Now(); time.Since(start) < 50*time.Millisecond; {
			runtime.Gosched()
		}
		runtime.GC()
		now += int64(gap)
		if demand := m.Demand(now); i > 0 && (demand < 0.2 || demand > 1) {
			t.Errorf("%v after the last reading, a busy process wants %.2f of its CPU", gap, demand)
		}
	}
}
