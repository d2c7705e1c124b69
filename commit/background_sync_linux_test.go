package commit

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// TestStartWithoutAsynchronousIO refuses io_setup on the test's thread, as some containers do.
func TestStartWithoutAsynchronousIO(t *testing.T) {
	t.Setenv("REDOUBT_SECCOMP_RETURNS_ERRORS", "1")
	runtime.LockOSThread() // never unlocked, so the thread and its filter end with the test
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_IO_SETUP, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program))); errno != 0 {
		t.Skipf("this kernel has no seccomp filters: %v", errno)
	}
	w := &Writer{log: slog.New(slog.DiscardHandler)}
	if err := w.StartBackgroundSync(func(int) error { return errors.New("a syncer was created") }); err != nil || w.syncer != nil {
		t.Errorf("StartBackgroundSync = %v with the syncer %v, want neither", err, w.syncer)
	}
}

// The kernel maps a ring into the process for each syncer.
func TestSyncerIsClosed(t *testing.T) {
	rings := func() int {
		maps, _ := os.ReadFile("/proc/self/maps")
		return bytes.Count(maps, []byte("[aio]"))
	}
	for _, watchErr := range []error{nil, errors.New("cannot watch")} {
		before := rings()
		t.Run(fmt.Sprint(watchErr), func(t *testing.T) {
			w := startWriter(t, "")
			if err := w.StartBackgroundSync(func(int) error { return watchErr }); err == nil && w.syncer == nil {
				t.Skip("this system has no asynchronous I/O")
			}
			w.StopBackgroundSync()
		})
		process.Await(t, "the rings are unmapped", func() bool { return rings() <= before })
	}
}
