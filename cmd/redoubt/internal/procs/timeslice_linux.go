package procs

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// timeSlice is longer than the default slices of other threads, which are 3 ms at most.
const timeSlice = 10 * time.Millisecond

// UseLongTimeSlices requests long CPU time slices for all current and future threads of this
// process. A thread that wakes up immediately preempts one with longer slices; otherwise it may
// wait for milliseconds. So a kernel worker that completes a write, or a client that has received
// its replies, can preempt a thread that applies entries. Threads of this process do not preempt
// each other, and their share of the CPU stays the same. It takes effect on Linux 6.12 and later
// (sched_setattr(2), a runtime with SCHED_OTHER). Threads with another policy are not changed.
func UseLongTimeSlices() error { return setTimeSlices(timeSlice) }

func setTimeSlices(slice time.Duration) error {
	tasks, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return err
	}
	var errs []error
	for _, task := range tasks {
		tid, err := strconv.Atoi(task.Name())
		if err == nil {
			err = setTimeSlice(tid, slice)
		}
		if err != nil && !errors.Is(err, unix.ESRCH) {
			errs = append(errs, fmt.Errorf("slices of thread %s: %w", task.Name(), err))
		}
	}
	return errors.Join(errs...)
}

func setTimeSlice(tid int, slice time.Duration) error {
	attr, err := unix.SchedGetAttr(tid, 0)
	if err != nil || attr.Policy != unix.SCHED_NORMAL {
		return err
	}
	attr.Runtime = uint64(slice)
	return unix.SchedSetAttr(tid, attr, 0)
}

// processCPUTime returns the CPU time that the process has used, including time in the kernel.
func processCPUTime() time.Duration {
	var u unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &u) // cannot fail for this process
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
