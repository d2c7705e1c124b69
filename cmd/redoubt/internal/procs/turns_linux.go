package procs

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// turn is longer than the default slices of other threads, which are 3 ms at most.
const turn = 10 * time.Millisecond

// LongTurns asks the kernel for long slices of processor time for all present and later threads of this process. A thread that wakes takes the
// processor at once from one with longer slices, and otherwise may wait for milliseconds. So a worker of the kernel that finishes a write, or
// a client that has its replies, can interrupt a thread that applies entries. Threads of this process do not interrupt each other. Their share
// of the processor stays the same. It takes effect on Linux 6.12 and later (sched_setattr(2), a runtime with SCHED_OTHER). Threads with
// another policy are left alone.
func LongTurns() error { return setTurns(turn) }

func setTurns(slice time.Duration) error {
	tasks, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return err
	}
	var errs []error
	for _, task := range tasks {
		tid, err := strconv.Atoi(task.Name())
		if err == nil {
			err = setTurn(tid, slice)
		}
		if err != nil && !errors.Is(err, unix.ESRCH) {
			errs = append(errs, fmt.Errorf("slices of thread %s: %w", task.Name(), err))
		}
	}
	return errors.Join(errs...)
}

func setTurn(tid int, slice time.Duration) error {
	attr, err := unix.SchedGetAttr(tid, 0)
	if err != nil || attr.Policy != unix.SCHED_NORMAL {
		return err
	}
	attr.Runtime = uint64(slice)
	return unix.SchedSetAttr(tid, attr, 0)
}

// processorTime returns how much processor time the process has used since it began, including time in the kernel.
func processorTime() time.Duration {
	var u unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &u) // cannot fail for this process
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
