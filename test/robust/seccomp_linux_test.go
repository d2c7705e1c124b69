package robust

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// filterCalls answers system calls with an action, in the servers that the test starts afterward.
func filterCalls(t *testing.T, action uint32, calls ...uint32) {
	t.Helper()
	runtime.LockOSThread()                                                       // never unlocked: the thread ends with its filter
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // the number of the call
	for _, call := range calls {
		filter = append(filter, unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ, K: call, Jf: 1})
		filter = append(filter, unix.SockFilter{Code: unix.BPF_RET, K: action})
	}
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW})
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program))); errno != 0 {
		need.Missing(t, "this kernel has no seccomp filters: %v", errno)
	}
}

// Debian's unit for Redis kills a process for most of these calls, and one with ~@aio for the rest.
func TestFilterThatKills(t *testing.T) {
	filterCalls(t, unix.SECCOMP_RET_KILL_PROCESS, unix.SYS_SCHED_SETATTR, unix.SYS_SCHED_SETAFFINITY, unix.SYS_SCHED_SETSCHEDULER,
		unix.SYS_SETPRIORITY, unix.SYS_IOPRIO_SET, unix.SYS_MBIND, unix.SYS_FCHOWN, unix.SYS_FCHOWNAT, unix.SYS_QUOTACTL,
		unix.SYS_IO_SETUP, unix.SYS_IO_DESTROY, unix.SYS_IO_SUBMIT, unix.SYS_IO_URING_SETUP, unix.SYS_IO_URING_ENTER)
	dir := t.TempDir()
	srv := start(t, dir, "--keep-redis-files", "yes")
	c, dump := talk.Dial(t, srv.Addr), filepath.Join(dir, "dump.rdb")
	c.Want("SET k 1", "OK")
	c.Want("SAVE", "OK")
	if err := os.Chmod(dump, 0o640); err != nil {
		t.Fatal(err)
	}
	c.Want("SET k 2", "OK")
	c.Want("SAVE", "OK")
	if info, err := os.Stat(dump); err != nil || info.Mode().Perm() != 0o640 {
		t.Errorf("the group of the dump has lost its access: %v, %v", info, err)
	}
	if err := srv.Stop(startMax); err != nil {
		t.Error(err)
	}
}

// The filter stands for a quota that is used up, and that statfs does not show.
func TestStartAtHiddenQuota(t *testing.T) {
	dir := t.TempDir()
	hasBallast := func() bool {
		info, err := os.Stat(filepath.Join(dir, "ballast"))
		return err == nil && info.Size() == 1<<20
	}
	run := func(t *testing.T, use func(*talk.Client)) {
		srv := start(t, dir, "--ballast-size", "1mb")
		defer srv.Kill()
		use(talk.Dial(t, srv.Addr))
	}
	withSpace := func(c *talk.Client) {
		c.Want("SET k 1", "OK")
		process.Await(t, "the ballast exists", hasBallast)
	}
	run(t, withSpace)
	run(t, withSpace)
	t.Run("at the quota", func(t *testing.T) {
		filterCalls(t, unix.SECCOMP_RET_ERRNO|uint32(unix.EDQUOT), unix.SYS_FALLOCATE)
		run(t, func(c *talk.Client) {
			if got := c.Run("SET other 1"); !strings.Contains(got, "NOSPACE") || hasBallast() {
				t.Errorf("SET = %s, and the ballast exists: %t", got, hasBallast())
			}
			c.Want("DEL k", "(integer) 1")
		})
	})
	run(t, withSpace)
}
