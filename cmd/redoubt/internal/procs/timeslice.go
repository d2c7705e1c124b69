package procs

import "time"

// A thread that wakes up immediately preempts a thread with longer time slices; otherwise it may
// wait for milliseconds. Its share of the CPU stays the same. The default slices are 0.7 to 3 ms.
//
// Long slices save CPU time: the threads of a busy server do not preempt each other, and a kernel
// worker that completes a write preempts them. But next to a busy application, each message from
// another member would wait for the CPU, and the writes of all machines with it. So a member of a
// group has short slices for as long as it needs little CPU time.
const (
	longSlice  = 10 * time.Millisecond
	shortSlice = 500 * time.Microsecond

	// Fractions of one CPU. Between the two, the slices stay as they are.
	shortSliceUsageMax = 0.2
	longSliceUsageMin  = 0.3

	sliceCheckInterval = time.Second
)

// UseLongTimeSlices requests long time slices for all current and future threads of this process.
func UseLongTimeSlices() error { return setTimeSlices(longSlice) }

// TuneTimeSlices follows UseLongTimeSlices. It adjusts the slices to the load until stop is closed,
// or the kernel refuses. messages counts the messages from other members.
func TuneTimeSlices(messages func() int64, stop <-chan struct{}) {
	for current := longSlice; ; {
		began, cpuBefore, messagesBefore := time.Now(), processCPUTime(), messages()
		// At a multiple of the interval, so that an idle process wakes once for all its timers.
		checkAt := began.Round(sliceCheckInterval).Add(sliceCheckInterval)
		select {
		case <-time.After(checkAt.Sub(began)):
		case <-stop:
			return
		}
		usage := float64(processCPUTime()-cpuBefore) / float64(time.Since(began))
		next := chooseSlice(current, usage, messages() > messagesBefore)
		if next == current {
			continue
		}
		if err := setTimeSlices(next); err != nil {
			return
		}
		current = next
	}
}

func chooseSlice(current time.Duration, usage float64, isInGroup bool) time.Duration {
	switch {
	case !isInGroup || usage >= longSliceUsageMin:
		return longSlice
	case usage <= shortSliceUsageMax:
		return shortSlice
	}
	return current
}
