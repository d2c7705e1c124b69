// Package fdlimit lets a test run out of file descriptors.
package fdlimit

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

// Sweep calls open with a rising limit on descriptors until it succeeds, so that each of its system
// calls fails in turn. A failure must be EMFILE, and must leave no descriptor open. The limit
// applies to the whole process, so nothing may run in parallel.
func Sweep(t *testing.T, open func() error) {
	t.Helper()
	var usual syscall.Rlimit
	check(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &usual))
	r, w, err := os.Pipe() // starts Go's poller, which needs descriptors too
	check(t, errors.Join(err, r.Close(), w.Close()))
	for limit := (syscall.Rlimit{Max: usual.Max}); limit.Cur < usual.Cur; limit.Cur++ {
		before := countOpen(t)
		check(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit))
		err = open()
		check(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &usual))
		if err == nil {
			return
		}
		if leaked := countOpen(t) - before; !errors.Is(err, syscall.EMFILE) || leaked > 0 {
			t.Fatalf("with a limit of %d: %v, and %d descriptors stay open", limit.Cur, err, leaked)
		}
	}
	t.Fatal(err)
}

func countOpen(t *testing.T) int {
	list, err := os.ReadDir("/dev/fd")
	check(t, err)
	return len(list)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
