// Package need handles tests that depend on something installed. Such a test is skipped on a
// machine that lacks it. In CI it fails instead, since a skipped test would pass unnoticed there.
package need

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// strictVariable is set by .ci/run, which installs everything.
const strictVariable = "REDOUBT_TEST_STRICT"

// Program returns the path of an installed program, or ends the test with [Missing].
func Program(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, "%s is not installed", name)
	}
	return path
}

// Missing ends a test for which a program, library or file is not installed.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	reason := fmt.Sprintf(format, args...)
	if os.Getenv(strictVariable) != "" {
		t.Fatalf("%s, and %s forbids skipping the test", reason, strictVariable)
	}
	t.Skip(reason)
}
