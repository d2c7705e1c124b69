package procs

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/internal/seccomp"
)

// setTimeSlices requests a CPU time slice for all current and future threads of this process. It
// takes effect on Linux 6.12 and later (sched_setattr(2), a runtime with SCHED_OTHER), and needs no
// privilege. Threads with another policy are not changed.
func setTimeSlices(slice time.Duration) error {
	if seccomp.MayKill() {
		return errors.New("a seccomp filter may kill the process for sched_setattr")
	}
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
