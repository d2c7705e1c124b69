package procs

import (
	"runtime/metrics"
	"time"
)

// A thread that wakes up immediately preempts a thread with longer time slices; otherwise it may
// wait for milliseconds. Its share of the CPU stays the same. The default slices are 0.7 to 3 ms.
//
// Long slices save CPU time: the threads of a busy server do not preempt each other, and a kernel
// worker that completes a write preempts them. But next to a busy application, each message from
// another member would wait for the CPU, and the writes of all machines with it. So a member of a
// group has short slices for as long as it needs little CPU time.
//
// A member that gets little CPU time may still need more, for example under a CPU limit. Its
// goroutines then wait to run, and short slices would make it fall further behind.
const (
	longSlice  = 10 * time.Millisecond
	shortSlice = 500 * time.Microsecond

	// Fractions of one CPU. Between the two, the slices stay as they are.
	shortSliceUsageMax = 0.2
	longSliceUsageMin  = 0.3

	// Seconds of sampledWaitSeconds per second. A member that keeps up stays below 0.04, even next
	// to a busy application. A saturated member has 0.15 and more.
	shortSliceWaitMax = 0.05
	longSliceWaitMin  = 0.1

	sliceCheckInterval = time.Second
)

// UseLongTimeSlices requests long time slices for all current and future threads of this process.
func UseLongTimeSlices() error { return setTimeSlices(longSlice) }

// TuneTimeSlices follows UseLongTimeSlices. It adjusts the slices to the load until stop is closed,
// or the kernel refuses. messages counts the messages from other members.
func TuneTimeSlices(messages func() int64, stop <-chan struct{}) {
	for current := longSlice; ; {
		began, cpuBefore, messagesBefore := time.Now(), processCPUTime(), messages()
		waitBefore := sampledWaitSeconds()
		// At a multiple of the interval, so that an idle process wakes once for all its timers.
		checkAt := began.Round(sliceCheckInterval).Add(sliceCheckInterval)
		select {
		case <-time.After(checkAt.Sub(began)):
		case <-stop:
			return
		}
		usage := float64(processCPUTime()-cpuBefore) / float64(time.Since(began))
		wait := (sampledWaitSeconds() - waitBefore) / time.Since(began).Seconds()
		next := chooseSlice(current, usage, wait, messages() > messagesBefore)
		if next == current {
			continue
		}
		if err := setTimeSlices(next); err != nil {
			return
		}
		current = next
	}
}

// sampledWaitSeconds returns for how long runnable goroutines have waited in all. The runtime
// measures only a sample of the waits.
func sampledWaitSeconds() (sum float64) {
	samples := []metrics.Sample{{Name: "/sched/latencies:seconds"}}
	metrics.Read(samples)
	histogram := samples[0].Value.Float64Histogram()
	for i, count := range histogram.Counts {
		sum += float64(count) * max(0, histogram.Buckets[i]) // the first bound is -Inf
	}
	return sum
}

func chooseSlice(current time.Duration, usage, wait float64, isInGroup bool) time.Duration {
	switch {
	case !isInGroup || usage >= longSliceUsageMin || wait >= longSliceWaitMin:
		return longSlice
	case usage <= shortSliceUsageMax && wait <= shortSliceWaitMax:
		return shortSlice
	}
	return current
}
