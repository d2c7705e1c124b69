// Package need handles tests that depend on something installed. Such a test is skipped on a
// machine that lacks it. In CI it fails instead, since a skipped test would pass unnoticed there.
package need

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"
)

// strictVariable is set by .ci/run, which installs everything.
const strictVariable = "REDOUBT_TEST_STRICT"

func isInCI() bool { return os.Getenv(strictVariable) != "" }

// quickVariable is set by `make test`.
const quickVariable = "REDOUBT_TEST_QUICK"

// IsQuick reports whether a contributor waits for `make test`. What a test leaves out then still
// runs in CI and with a plain `go test`, unlike what it leaves out with -short.
func IsQuick() bool { return os.Getenv(quickVariable) != "" && !isInCI() }

// Time ends a slow test if [IsQuick].
func Time(t testing.TB) {
	t.Helper()
	if IsQuick() {
		t.Skip("it is too slow for `make test`: use `go test` or `make ci`")
	}
}

// Count returns how many random cases a test tries: a quarter if [IsQuick].
func Count[N int | uint64](all N) N {
	if IsQuick() {
		return (all + 3) / 4
	}
	return all
}

// idleVariable is set by `make release-check`, which runs one step at a time on an idle machine.
const idleVariable = "REDOUBT_TEST_IDLE"

// Latency returns a bar on latency if the machine is idle. A busy machine may miss any bar, so
// elsewhere it returns a limit that only a hang reaches.
func Latency(bar time.Duration) time.Duration {
	if os.Getenv(idleVariable) != "" {
		return bar
	}
	return max(bar, time.Minute)
}

// Program returns the path of an installed program, or ends the test with [Missing].
func Program(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, "%s is not installed", name)
	}
	return path
}

// Python returns the path of a Python that can import the modules, which are separated by commas.
func Python(t testing.TB, modules string) string {
	t.Helper()
	for _, python := range []string{"/usr/bin/python3", "python3"} { // only the first knows Debian's packages
		if exec.Command(python, "-c", "import "+modules).Run() == nil {
			return python
		}
	}
	Missing(t, "no Python with the modules %s is installed", modules)
	return ""
}

// Missing ends a test for which a program, library or file is not installed.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	reason := fmt.Sprintf(format, args...)
	if isInCI() {
		t.Fatalf("%s, and %s forbids skipping the test", reason, strictVariable)
	}
	t.Skip(reason)
}

// Partial is [Missing] for a test that continues without some of its checks. In CI it fails too.
func Partial(t testing.TB, format string, args ...any) {
	t.Helper()
	if isInCI() {
		Missing(t, format, args...)
	}
	t.Logf(format, args...)
}
