package procs

import (
	"os"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// TestLongTimeSlices: every thread has the requested slice, and its old nice value.
func TestLongTimeSlices(t *testing.T) {
	nice, err := unix.SchedGetAttr(0, 0)
	if err != nil {
		t.Skipf("the kernel, or what confines this process, does not tell: %v", err)
	}
	if err := UseLongTimeSlices(); err != nil {
		t.Skipf("the kernel, or what confines this process, does not allow it: %v", err)
	}
	defer func() {
		if err := setTimeSlices(3 * time.Millisecond); err != nil {
			t.Error(err)
		}
	}()
	tasks, err := os.ReadDir("/proc/self/task")
	if err != nil {
		t.Fatal(err)
	}
	for _, task := range tasks {
		tid, err := strconv.Atoi(task.Name())
		if err != nil {
			t.Fatal(err)
		}
		attr, err := unix.SchedGetAttr(tid, 0)
		if err != nil {
			continue // the thread has exited
		}
		if attr.Runtime == 0 {
			t.Skip("a kernel before 6.12 has no slices")
		}
		if attr.Runtime != uint64(longSlice) || attr.Policy != unix.SCHED_NORMAL || attr.Nice != nice.Nice {
			t.Errorf("thread %d: %+v", tid, *attr)
		}
	}
}

func TestIdleMemberGetsShortTimeSlices(t *testing.T) {
	hasSlice := func(slice time.Duration) bool {
		attr, err := unix.SchedGetAttr(0, 0)
		return err == nil && attr.Runtime == uint64(slice)
	}
	if err := UseLongTimeSlices(); err != nil || !hasSlice(longSlice) {
		t.Skipf("the kernel grants no slices: %v", err)
	}
	go TuneTimeSlices(func() int64 { return time.Now().UnixNano() }, t.Context().Done())
	process.Await(t, "the slices are short", func() bool { return hasSlice(shortSlice) })
}
